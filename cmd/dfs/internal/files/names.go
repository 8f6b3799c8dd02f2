package files

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
)

// treesHelp is a paragraph in the help of the commands that use withSide.
const treesHelp = `If all paths lead into the same mount on this machine, the command works through that mount, as the
user who runs it. Otherwise it uses the HTTP port of a node; see "dfs help ls". A path outside the
mounts begins at the root of the filesystem. Beside a path in a mount, it needs the prefix "dfs:".`

// inOneMount reports whether all paths lead into the same mount. Beside a path in a mount, it refuses
// one that looks like a place on this machine: "dfs mv /mnt/x/f /tmp" must not move f to dfs:/tmp.
func inOneMount(args []string) (bool, error) {
	devices, mounted, outside := map[string]bool{}, 0, ""
	for _, arg := range args {
		if err := paths.CheckDir(arg); err != nil {
			return false, err
		}
		switch local, err := paths.Locate(arg); {
		case err != nil:
			return false, err
		case local != nil:
			devices[local.Mount.Device] = true
			mounted++
		case !paths.IsRemote(arg):
			outside = arg
		}
	}
	if mounted > 0 && outside != "" {
		return false, admin.UsageError("%s is not in a mount of dfs; for the path in the filesystem, write %s",
			outside, remote.Prefix+config.CleanPath(outside))
	}
	return mounted == len(args) && len(devices) == 1, nil
}

// withSide calls do with the paths that a user has typed, and the side on which they are; see treesHelp.
func withSide(a *admin.Options, cmd *cobra.Command, f *config.Files, args []string, do func(side, []string) error) error {
	mounted, err := inOneMount(args)
	if err != nil {
		return err
	}
	if mounted && f.TokenFile == "" {
		return do(localSide{}, args)
	}
	return withRemote(a, cmd, f, args, func(s remoteSide, names []string) error { return do(s, names) })
}

func withRemote(a *admin.Options, cmd *cobra.Command, f *config.Files, args []string, do func(remoteSide, []string) error) error {
	c, err := remote.Open(cmd.Context(), a, cmd.Flags(), f)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // errors do not matter after the last response
	names := slices.Clone(args)
	for i, arg := range args {
		if names[i], err = paths.FilePath(cmd.Context(), a, c, arg); err != nil {
			return err
		}
	}
	return do(remoteSide{Client: c}, names)
}

type madeDir struct{ Path string }

func mkdirCommand(a *admin.Options) *cobra.Command {
	f, parents := &config.Files{}, false
	cmd := &cobra.Command{
		Use:     "mkdir PATH...",
		Short:   "Make directories",
		Long:    "Makes directories, as mkdir(1) does.\n\n" + treesHelp,
		Example: "  dfs mkdir -p dfs:/projects/2027/data",
		Args:    cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withSide(a, cmd, f, args, func(s side, names []string) (failed error) {
				var made []madeDir
				for _, name := range names {
					err := mkdir(cmd.Context(), s, name, parents)
					if failed = errors.Join(failed, err); err == nil {
						made = append(made, madeDir{s.show(name)})
					}
				}
				return errors.Join(failed, output.Show(cmd, made, nil))
			})
		},
	}
	cmd.Flags().BoolVarP(&parents, "parents", "p", false, "also make missing parents, and accept a directory that exists")
	f.Register(cmd.Flags())
	return output.PrintsJSON[[]madeDir](cmd)
}

func mkdir(ctx context.Context, s side, name string, parents bool) error {
	node, isRemote := s.(remoteSide)
	switch {
	case !isRemote && parents:
		return os.MkdirAll(name, 0o777)
	case !isRemote:
		return os.Mkdir(name, 0o777)
	case !parents:
		_, err := node.Command(ctx, http.MethodPut, remote.Href(name), "mkdir")
		if remote.HasCode(err, "not_found") {
			return fmt.Errorf("%s does not exist; with -p, mkdir makes it too", s.show(path.Dir(path.Clean(name))))
		}
		return err
	}
	err := s.mkdir(ctx, name, dirPerm)
	if parent := path.Dir(path.Clean(name)); remote.HasCode(err, "not_found") && parent != "/" {
		if err = mkdir(ctx, s, parent, true); err == nil {
			err = s.mkdir(ctx, name, dirPerm)
		}
	}
	return err
}

const mvLong = `Renames a file or directory, or moves some into a directory, as mv(1) does. Each move is one step: it
happens completely or not at all. A file at the new name is replaced.

A directory, or a file with hard links, cannot move into or out of a directory with a quota or a policy
in one step. Use "dfs clone" and "dfs rm -r" for that.

` + treesHelp

func mvCommand(a *admin.Options) *cobra.Command {
	f := &config.Files{}
	cmd := &cobra.Command{
		Use:     "mv SOURCE... TARGET",
		Short:   "Move or rename files and directories",
		Long:    mvLong,
		Example: "  dfs mv dfs:/projects/draft dfs:/projects/final\n  dfs mv dfs:/inbox/a.csv dfs:/inbox/b.csv dfs:/archive/",
		Args:    cli.Args(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withSide(a, cmd, f, args, func(s side, names []string) error {
				last := len(names) - 1
				return move(cmd.Context(), s, names[:last], names[last], strings.HasSuffix(args[last], "/"))
			})
		},
	}
	f.Register(cmd.Flags())
	return cmd
}

// move goes on after an error, so that a second run moves what an interrupted one has left. slash says
// that the user has typed dst with a slash at its end.
func move(ctx context.Context, s side, sources []string, dst string, slash bool) (failed error) {
	into, err := isTargetDir(ctx, s, dst)
	if err != nil {
		return err
	}
	if !into && len(sources) > 1 {
		return fmt.Errorf("%s is not a directory", s.show(dst))
	}
	moved := map[string]bool{}
	for _, src := range sources {
		to := dst
		if into {
			to = strings.TrimSuffix(dst, "/") + "/" + filepath.Base(src)
		} else if slash { // only a directory may get that name
			to = strings.TrimSuffix(dst, "/") + "/"
		}
		if moved[to] {
			failed = errors.Join(failed, fmt.Errorf("%s would replace %s, which has just been moved", s.show(src), s.show(to)))
			continue
		}
		err := s.rename(ctx, src, to)
		if errors.Is(err, syscall.EXDEV) || remote.HasCode(err, "cross_device") {
			err = fmt.Errorf(`%s cannot move to another quota, policy or mount in one step: `+
				`run "dfs clone %[1]s %s", and then "dfs rm -r %[1]s"`, s.show(src), s.show(to))
		}
		moved[to], failed = err == nil, errors.Join(failed, err)
	}
	return failed
}
