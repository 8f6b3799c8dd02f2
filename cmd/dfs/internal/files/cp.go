package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/printable"
)

const cpLong = `Copies files, or with -r directories, to the cluster, from it, or within it. A path in the cluster
has the prefix "dfs:", and goes through the HTTP port of one node. That is --http, or else port 7480
of the first node of --addr that answers. Other paths are on this machine, and may lead into a
mount.

If TARGET is a directory, the copy is made in it; with several sources, it must be one. "DIR/."
stands for the content of DIR. A copied file appears as a whole, and so does a directory that is
copied to a new name: until then it is called .dfs-cp-NUMBER. After an interruption, run the same
command again. If a file cannot be copied, the command names it, copies the others, and fails in the
end. That includes devices, pipes and sockets. Directories with the same name are merged, and the files
of the later source win. The command follows the symlinks that you name, and copies those in a tree.
It writes through no other symlink, and a symlink replaces only another symlink.

As with cp, a new file gets the permissions of its source, less the umask, and an existing file keeps
its owner, permissions and ACL. Within the cluster, "dfs clone" is much faster, shares the data, and
keeps owners and links. To use an account (see "dfs account"), name a file with its secret in
--token-file.`

const oldNodeWarning = "warning: this node is too old to keep permissions, so all users may be able to read new copies; " +
	"upgrade it\n"

// copier copies one source.
type copier struct {
	from, to  side
	recursive bool
	parallel  int
	stderr    io.Writer
	content   bool // the source is typed as DIR/.
	failures  failures
	position  string          // among several sources, for the progress
	taken     map[string]bool // the names that earlier sources have got; may be nil

	target string        // the name of the copy
	files  atomic.Uint64 // that were copied
}

// copiesMax bounds --parallel. A node transfers 256 files at a time, for all its clients.
const copiesMax = 128

// cpOptions are the flags of "dfs cp".
type cpOptions struct {
	config.Files
	recursive bool
	parallel  int
}

// copied is a source that was copied completely.
type copied struct {
	Source, Target string
	Files          uint64
}

func cpCommand(a *admin.Options) *cobra.Command {
	o := &cpOptions{}
	cmd := &cobra.Command{
		Use:     "cp SOURCE... TARGET",
		Short:   "Copy files to, from and within the cluster, without a mount",
		Long:    cpLong,
		Example: "  dfs cp *.pdf dfs:/docs/\n  dfs cp -r dfs:/docs ./docs\n  tar c . | dfs cp - dfs:/backup.tar",
		Args:    cli.Args(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			sources, target := args[:len(args)-1], args[len(args)-1]
			if err := o.check(cmd, sources, target); err != nil {
				return err
			}
			var node remoteSide
			if slices.ContainsFunc(args, paths.IsRemote) {
				c, err := remote.Open(cmd.Context(), a, cmd.Flags(), &o.Files)
				if err != nil {
					return err
				}
				defer func() { _ = c.Close() }() // errors do not matter after the last response
				if t, ok := c.HTTP.Transport.(*http.Transport); ok {
					t.MaxIdleConnsPerHost = 2 * o.parallel
				}
				node = remoteSide{Client: c, umask: extraUmask()}
				if !slices.Contains(args, stdio) {
					node.old = &oldNodeCheck{stderr: cmd.ErrOrStderr()}
				}
			}
			done, err := o.copyAll(cmd, node, sources, target)
			return errors.Join(err, output.Show(cmd, done, nil))
		},
	}
	cmd.Flags().BoolVarP(&o.recursive, "recursive", "r", false,
		"copy directories with their content; symlinks in them stay symlinks")
	cmd.Flags().IntVar(&o.parallel, "parallel", 32, "how many files -r copies at the same time")
	o.Register(cmd.Flags())
	return output.PrintsJSON[[]copied](cmd)
}

// check refuses a command line that cannot work, or has nothing to do with the cluster.
func (o *cpOptions) check(cmd *cobra.Command, sources []string, target string) error {
	switch {
	case o.parallel < 1 || o.parallel > copiesMax:
		return admin.UsageError("--parallel must be between 1 and %d", copiesMax)
	case target == "" || slices.Contains(sources, ""):
		return admin.UsageError("a path is empty")
	case len(sources) > 1 && (target == stdio || slices.Contains(sources, stdio)):
		return admin.UsageError(`"-" goes with only one SOURCE; "dfs cat" prints several files`)
	case target == stdio && output.WantsJSON(cmd):
		return admin.UsageError("standard output cannot have both the file and JSON; leave out --json")
	}
	for _, source := range sources {
		if err := requireCluster(source, target); err != nil {
			return err
		}
	}
	return nil
}

func requireCluster(src, dst string) error {
	if paths.IsRemote(src) || paths.IsRemote(dst) {
		return nil
	}
	for _, arg := range []string{src, dst} {
		if local, err := paths.Locate(arg); err != nil || local != nil {
			return err
		}
	}
	return admin.UsageError("SOURCE or TARGET must start with %q, or lead into a mount", remote.Prefix)
}

// sideOf returns where an argument is, and its path there.
func sideOf(cmd *cobra.Command, node remoteSide, arg string) (side, string) {
	if paths.IsRemote(arg) {
		return node, paths.RemotePath(arg)
	}
	if arg == stdio {
		return stdioSide{in: cmd.InOrStdin(), out: cmd.OutOrStdout()}, arg
	}
	return localSide{}, resolveDotDot(arg)
}

// copyAll goes on after a source that fails, unless the next ones would fail in the same way.
func (o *cpOptions) copyAll(cmd *cobra.Command, node remoteSide, sources []string, target string) (done []copied, failed error) {
	ctx, stderr, taken := cmd.Context(), cmd.ErrOrStderr(), map[string]bool{}
	to, dst := sideOf(cmd, node, target)
	if len(sources) > 1 {
		if into, err := isTargetDir(ctx, to, dst); err != nil || !into {
			return nil, cmp.Or(err, fmt.Errorf("%s is not a directory; with several sources, TARGET must be one", to.show(dst)))
		}
	}
	for i, source := range sources {
		from, src := sideOf(cmd, node, source)
		last := path.Base(strings.TrimPrefix(source, remote.Prefix))
		c := &copier{from: from, to: to, recursive: o.recursive, parallel: o.parallel, stderr: stderr,
			content: last == "." || last == "..", failures: failures{stderr: stderr}, taken: taken}
		if len(sources) > 1 {
			c.position = fmt.Sprintf("(%d of %d) ", i+1, len(sources))
		}
		err := c.run(ctx, src, dst, strings.HasSuffix(target, "/") || strings.HasSuffix(target, "/."))
		if len(sources) > 1 && errors.Is(err, config.ErrUsage) { // its exit code would say that nothing was copied
			err = errors.New(strings.TrimPrefix(err.Error(), config.ErrUsage.Error()+": "))
		}
		if failed = errors.Join(failed, err); err == nil {
			done, taken[c.target] = append(done, copied{from.show(src), to.show(c.target), c.files.Load()}), true
		} else if left := len(sources) - i - 1; left > 0 && (ctx.Err() != nil || isTemporary(err) || c.failures.temporary) {
			stopped := fmt.Errorf("stopped before %s; run the command again", printable.Plural(left, "more source"))
			return done, errors.Join(failed, stopped)
		}
	}
	return done, failed
}

// run copies src. slash says that the user has typed dst with a slash at its end.
func (c *copier) run(ctx context.Context, src, dst string, slash bool) error {
	tree, err := c.from.isDir(ctx, src)
	if err != nil {
		return err
	}
	abs, into := src, false
	if src != stdio {
		if abs, err = filepath.Abs(src); err != nil {
			return err
		}
		if into, err = isTargetDir(ctx, c.to, dst); err != nil {
			return err
		}
	}
	switch {
	case tree && !c.recursive:
		return admin.UsageError("%s is a directory: use -r", c.from.show(src))
	case tree && dst == stdio:
		return admin.UsageError("a directory cannot be copied to standard output")
	case src == stdio && slash:
		return admin.UsageError("%s is a directory: give the file a name", c.to.show(dst))
	case tree && !into:
		c.target = path.Clean(dst)
		return c.copyToNewDir(ctx, src, abs, c.target)
	}
	isAppended := (into || slash) && !(tree && c.content)
	if isAppended {
		dst = path.Join(dst, path.Base(abs))
	}
	if to, _ := filepath.Abs(dst); to == abs && c.from == c.to {
		return admin.UsageError("%s and %s are the same", c.from.show(src), c.to.show(dst))
	}
	if c.target = dst; c.taken[dst] && !tree {
		return fmt.Errorf("%s would replace %s, which has just been copied", c.from.show(src), c.to.show(dst))
	}
	if isAppended { // the user has not typed this name
		if err := c.checkNoLink(ctx, dst); err != nil {
			return err
		}
	}
	if tree {
		err := c.copyTree(ctx, src, dst, false)
		return cmp.Or(err, c.failures.err())
	}
	p := output.NewProgress(c.stderr, c.position+c.from.show(src), -1)
	defer p.End()
	return c.copyFile(ctx, src, dst, func(r io.Reader, size int64) io.Reader {
		p.Total = size
		return p.Reader(r)
	})
}

// copyFile copies one file. count wraps its content, which has size bytes, or -1 if that is unknown.
func (c *copier) copyFile(ctx context.Context, src, dst string, count func(r io.Reader, size int64) io.Reader) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	r, info, err := c.from.open(ctx, src)
	if err != nil {
		return err
	}
	defer r.Close() // errors do not matter after reading
	if f, ok := r.(*os.File); ok {
		defer context.AfterFunc(ctx, func() { _ = f.Close() })() // ends the reading
	}
	if err = c.to.write(ctx, dst, count(r, info.size), info); err == nil {
		c.files.Add(1)
	}
	return err
}
