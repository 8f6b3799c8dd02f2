package files

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
)

const cpLong = `Copies a file, or with -r a directory, to the cluster, from it, or within it. A path in the cluster has
the prefix "dfs:", and goes through the HTTP port of one node. That is --http, or else port 7480 of the
first node of --addr that answers. Other paths are on this machine, and may lead into a mount.

If TARGET is a directory, the copy is made in it. "DIR/." stands for the content of DIR. A copied file
appears as a whole, and so does a directory that is copied to a new name: until then it is called
.dfs-cp-NUMBER. After an interruption, run the same command again. If a file cannot be copied, the
command names it, copies the others, and fails in the end.

As with cp, a new file gets the permissions of its source, less the umask, and an existing file keeps
its owner, permissions and ACL. Within the cluster, "dfs clone" is much faster, shares the data, and
keeps owners and links. To use an account (see "dfs account"), name a file with its secret in
--token-file.`

const oldNodeWarning = "warning: this node is too old to keep permissions, so all users may be able to read new copies; " +
	"upgrade it\n"

// copier runs one invocation of cp.
type copier struct {
	from, to  side
	recursive bool
	parallel  int
	stderr    io.Writer
	content   bool // the source is typed as DIR/.
	failures  failures
}

// copiesMax bounds --parallel. A node transfers 256 files at a time, for all its clients.
const copiesMax = 128

func cpCommand(a *admin.Options) *cobra.Command {
	f, cp := &config.Files{}, &copier{}
	cmd := &cobra.Command{
		Use:     "cp SOURCE TARGET",
		Short:   "Copy files to, from and within the cluster, without a mount",
		Long:    cpLong,
		Example: "  dfs cp report.pdf dfs:/docs/\n  dfs cp -r dfs:/docs ./docs\n  tar c . | dfs cp - dfs:/backup.tar",
		Args:    cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cp.check(args[0], args[1]); err != nil {
				return err
			}
			var node remoteSide
			if paths.IsRemote(args[0]) || paths.IsRemote(args[1]) {
				c, err := remote.Open(cmd.Context(), a, cmd.Flags(), f)
				if err != nil {
					return err
				}
				defer func() { _ = c.Close() }() // errors do not matter after the last response
				if t, ok := c.HTTP.Transport.(*http.Transport); ok {
					t.MaxIdleConnsPerHost = 2 * cp.parallel
				}
				node = remoteSide{Client: c, umask: extraUmask()}
				if !slices.Contains(args, stdio) {
					node.old = &oldNodeCheck{stderr: cmd.ErrOrStderr()}
				}
			}
			pick := func(arg string) (side, string) {
				if paths.IsRemote(arg) {
					return node, paths.RemotePath(arg)
				}
				if arg == stdio {
					return stdioSide{in: cmd.InOrStdin(), out: cmd.OutOrStdout()}, arg
				}
				return localSide{}, resolveDotDot(arg)
			}
			var src, dst string
			cp.from, src = pick(args[0])
			cp.to, dst = pick(args[1])
			cp.stderr, cp.failures.stderr = cmd.ErrOrStderr(), cmd.ErrOrStderr()
			last := path.Base(strings.TrimPrefix(args[0], remote.Prefix))
			cp.content = last == "." || last == ".."
			return cp.run(cmd.Context(), src, dst, strings.HasSuffix(args[1], "/") || strings.HasSuffix(args[1], "/."))
		},
	}
	cmd.Flags().BoolVarP(&cp.recursive, "recursive", "r", false,
		"copy directories with their content; symlinks, devices and the like are skipped with a warning")
	cmd.Flags().IntVar(&cp.parallel, "parallel", 32, "how many files -r copies at the same time")
	f.Register(cmd.Flags())
	return cmd
}

// check refuses a command line that has nothing to do with the cluster.
func (c *copier) check(src, dst string) error {
	if c.parallel < 1 || c.parallel > copiesMax {
		return admin.UsageError("--parallel must be between 1 and %d", copiesMax)
	}
	if src == "" || dst == "" {
		return admin.UsageError("a path is empty")
	}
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
		return c.copyToNewDir(ctx, src, abs, path.Clean(dst))
	case (into || slash) && !(tree && c.content):
		dst = path.Join(dst, path.Base(abs))
	}
	if to, _ := filepath.Abs(dst); to == abs && c.from == c.to {
		return admin.UsageError("%s and %s are the same", c.from.show(src), c.to.show(dst))
	}
	if tree {
		err := c.copyTree(ctx, src, dst, false)
		return cmp.Or(err, c.failures.err())
	}
	p := output.NewProgress(c.stderr, c.from.show(src), -1)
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
	return c.to.write(ctx, dst, count(r, info.size), info)
}
