package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/localfs"
	"dfs/fs/access"
	"dfs/fs/fusefs"
)

const undeleteLong = `Bring back files or directories that were deleted from a mount.

The command finds the newest copy of the file, in the trash or in a snapshot, and copies it to its old
place, with everything below it if it is a directory. It does not replace a file that exists: give
another place with --to. Directories above the file that were deleted, too, come back without
their other files. "dfs trash ls" lists what was deleted.

A directory comes back from the trash with exactly the files that its removal took: those that the same
process has deleted. If the trash cannot give these, the command restores nothing, and says why.

The file or directory appears when it is complete and durable. If the command fails or is killed
before, nothing is left. You can bring back the files that you own or may write. Unless you are root,
they then belong to you. If you are not in their group, their new group gains no access.`

type undeleteOptions struct {
	to, snapshot string
	all          bool
}

// UndeleteCommand returns the command "dfs undelete".
func UndeleteCommand(a *admin.Options) *cobra.Command {
	var o undeleteOptions
	cmd := &cobra.Command{
		Use:     "undelete PATH...",
		Short:   "Bring deleted files back from the trash, or from a snapshot",
		Long:    undeleteLong,
		Example: "  dfs undelete /mnt/photos/2024\n  dfs undelete --snapshot monday --to old.txt notes.txt",
		Args:    cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.to != "" && len(args) > 1 {
				return fmt.Errorf("--to needs exactly one PATH")
			}
			ctx := cmd.Context()
			o.to, err = mountedTarget(ctx, a, o.to, args[0])
			for n := 0; n < len(args) && err == nil; n++ {
				var path string
				if path, err = paths.MountedPath(ctx, a, args[n]); err == nil {
					err = o.undelete(cmd, path)
				}
			}
			return err
		},
	}
	cmd.Flags().StringVar(&o.to, "to", "", "copy to this path in the same mount, instead of the old one")
	cmd.Flags().StringVar(&o.snapshot, "snapshot", "", "take the copy in this snapshot, instead of the newest one")
	cmd.Flags().BoolVar(&o.all, "all", false,
		"take whatever the trash has of a directory: also files that were deleted before its removal, "+
			"and even if some are missing")
	return output.PrintsJSONLines[undeleted](cmd, "path")
}

// mountedTarget reads --to by the rule for paths. Beside a path in a mount, only a target with the
// prefix begins at the root of the filesystem: /tmp/f must not become dfs:/tmp/f.
func mountedTarget(ctx context.Context, a *admin.Options, to, path string) (string, error) {
	local, err := paths.Locate(path)
	if err != nil || to == "" || local != nil && !paths.IsRemote(to) {
		return to, err
	}
	return paths.MountedPath(ctx, a, to)
}

// undeleted is a file or directory that is back.
type undeleted struct{ Path, From string }

func (o *undeleteOptions) undelete(cmd *cobra.Command, path string) error {
	ctx, errs := cmd.Context(), cmd.ErrOrStderr()
	path, err := localfs.Abs(path)
	if err != nil {
		return err
	}
	to, err := localfs.Abs(cmp.Or(o.to, path))
	if err != nil {
		return err
	}
	switch _, err := os.Lstat(to); {
	case err == nil:
		return fmt.Errorf("%s exists. To look at an older content, copy it to another place with --to", to)
	case errors.Is(err, iofs.ErrPermission): // so it is not known to be missing
		return err
	}
	missing, _ := splitMissing(path)
	s := &search{snapshot: o.snapshot, all: o.all, errs: errs}
	if s.pastName, err = fusefs.PastName(filepath.Dir(missing)); err != nil {
		return err
	}
	from, err := s.newest(ctx, path)
	if err != nil {
		return err
	}
	r := fusefs.Restoration{Dir: from.dir, From: strings.Split(from.within, "/"), All: o.all}
	r.To, r.Below = splitMissing(to)
	p := output.NewProgress(errs, "files", -1)
	p.Units = output.Count
	restored, err := fusefs.Restore(ctx, r, p.ReporterAfterCounting())
	p.Clear()
	switch {
	case errors.Is(err, access.ErrInexact):
		return fmt.Errorf("%s was not restored: %w. %s", to, err, alternatives(from))
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("%s was not restored: interrupted", to)
	case errors.Is(err, unix.EXDEV):
		return fmt.Errorf("%s is not in the same mount as %s; restore to a path there, and move the copy", to, path)
	case err != nil:
		return fmt.Errorf("%s was not restored from %s: %w", to, from, err)
	}
	if restored.Earlier > 0 { // the copy does not depend on the terminal
		_ = output.Printf(errs, "note: %s has what its removal took. The trash has %d more that other programs had deleted "+
			"from it before; --all --to OTHER brings back these, too\n", to, restored.Earlier)
	}
	return output.ShowLine(cmd, undeleted{to, from.String()}, "%s is back from %s\n", to, from)
}

// alternatives says what a user can do if the trash cannot bring a directory back exactly.
func alternatives(from oldCopy) string {
	const all = "--all brings back whatever the trash has of it"
	if from.snapshot == "" {
		return all
	}
	return fmt.Sprintf("%s, and --snapshot %s brings it back as it was then", all, from.snapshot)
}

// splitMissing splits a path at its first missing component. If only /a exists, /a/b/c gives /a/b and [c].
func splitMissing(path string) (first string, below []string) {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if dir, err := os.Stat(filepath.Dir(path)); err == nil && dir.IsDir() || err != nil && !isMissing(err) {
			break
		}
		below = append(below, filepath.Base(path))
	}
	slices.Reverse(below)
	return path, below
}
