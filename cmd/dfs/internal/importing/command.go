// Package importing has the command "dfs import", which copies a tree of this machine into the cluster.
// The tree may be in use. treecopy.Updater decides what to copy; this package reads the source, guards
// against deletions by mistake, and verifies a copy.
package importing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/bulk"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/mountpath"
	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
)

const long = `Copies the content of the directory SOURCE on this machine into the directory TARGET of the cluster,
which it creates if necessary. It keeps what "rsync -aHAXS --numeric-ids" keeps: owners, permissions,
times, ACLs, extended attributes, hard links, symlinks, devices and holes. Run it as root. It needs no
mount, and everything is on the nodes' disks when it ends.

SOURCE can stay in use. Run the command again to copy what has changed, or to go on after an
interruption. A file counts as unchanged if it has the same size and modification time. A changed file
replaces the one in TARGET once it is complete. Other files in TARGET stay, unless you give --delete.

The command names each file that it cannot store as it is. A hard link across the border of a quota or
a policy becomes a copy. The names .snapshots, and .dfs in the root, get the suffix .imported.

The exit code is 1 if a file could not be copied, if one has changed while it was copied, or if --verify
has found a difference.

` + paths.Help

// parallelMax bounds --parallel. Each copy has a buffer of chunkBytes.
const parallelMax = 256

type options struct {
	delete, verify bool
	force          bool
	parallel       int
	rate           config.Bytes
}

// Command returns the command "dfs import".
func Command(a *admin.Options) *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:   "import SOURCE TARGET",
		Short: "Copy a tree of this machine into the cluster, and later its changes",
		Long:  long,
		Example: `  dfs import /srv/old dfs:/data --rate 80MiB
  dfs import /srv/old dfs:/data --delete
  dfs import /srv/old dfs:/data --verify`,
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, a, args[0], args[1]) },
	}
	flags := cmd.Flags()
	flags.BoolVar(&o.delete, "delete", false, "also remove what SOURCE does not have; refuses an empty or unmounted SOURCE")
	flags.BoolVar(&o.force, "force", false, "with --delete, also empty the directories that are empty below SOURCE")
	flags.BoolVar(&o.verify, "verify", false, "change nothing; compare SOURCE with what the nodes have, byte by byte")
	flags.IntVar(&o.parallel, "parallel", 32, "how many files are read at the same time")
	flags.Var(&o.rate, "rate", "most bytes to read from SOURCE in a second (default: no limit)")
	return output.PrintsJSON[Result](cmd)
}

func (o *options) run(cmd *cobra.Command, a *admin.Options, from, to string) error {
	switch {
	case o.parallel < 1 || o.parallel > parallelMax:
		return admin.UsageError("--parallel must be between 1 and %d", parallelMax)
	case o.delete && o.verify:
		return admin.UsageError("--verify changes nothing, so it excludes --delete")
	case paths.IsRemote(from) || from == "":
		return admin.UsageError(`SOURCE must be a directory on this machine; within the cluster, use "dfs clone"`)
	}
	ctx := cmd.Context()
	target, err := paths.ClusterPath(ctx, a, to)
	if err != nil {
		return err
	}
	r := newReport(cmd.ErrOrStderr())
	s, err := openSource(from, target == "/", o.parallel, bulk.NewRate(uint64(o.rate)), r)
	if err != nil {
		return err
	}
	defer s.close()
	if inCluster, err := paths.ClusterPath(ctx, a, s.dir); s.isInMount && err == nil &&
		(mountpath.IsBelow(target, inCluster) || mountpath.IsBelow(inCluster, target)) {
		return admin.UsageError("%s and %s lie within each other", from, to)
	}
	deps := mount.Deps{ReadOnly: o.verify, NoAtime: true, NoDirAtime: true}
	err = a.WithMount(ctx, "dfs import", deps, cmd.ErrOrStderr(), func(c *mount.Client, _ *slog.Logger) error {
		if c.FS.Squash().On() || c.FS.Root() != fs.RootIno && !paths.IsRemote(to) {
			return fmt.Errorf("this machine's certificate is restricted to users, or to a directory; an import needs all "+
				"users, and below such a directory a TARGET that begins with dfs: %w", fs.ErrPermission)
		}
		s.cluster = c.FS
		return o.work(ctx, s, c.FS, target)
	})
	r.end()
	if ctx.Err() != nil {
		return errors.New("interrupted; run the command again to go on")
	}
	if err != nil {
		return err
	}
	if err := output.Show(cmd, r.Result, func(w io.Writer) error { return r.Result.write(w, o.verify) }); err != nil {
		return err
	}
	return r.Result.verdict()
}

func (o *options) work(ctx context.Context, s *source, f *vfs.FS, target string) error {
	top, err := s.top()
	if err != nil {
		return err
	}
	if o.delete {
		if err := s.checkPresent(top); err != nil {
			return fmt.Errorf("nothing was changed, because --delete would empty the target: %w", err)
		}
	}
	dir, err := openTarget(ctx, f, target, !o.verify)
	if err != nil {
		return fmt.Errorf("dfs:%s: %w", target, err)
	}
	if o.verify {
		return verify(ctx, s, top, f, dir, o.parallel)
	}
	r := s.report
	u := treecopy.Updater{From: s, To: f, Parallel: o.parallel, KeepsXattr: isOwnXattr,
		Done: r.done, Removed: r.removed, Failed: r.failed,
		Unlinked: func(e *treecopy.Entry) { r.note(e, noLinkAcrossBorder) },
		MayRemove: func(dir *treecopy.Entry) (bool, error) {
			if !o.delete {
				return false, nil
			}
			err := s.checkMounted(dir, o.force)
			return err == nil, err
		}}
	if err := u.Update(ctx, top, dir); err != nil {
		return fmt.Errorf("%w; run the command again to go on", err)
	}
	return nil
}

// openTarget returns the directory with a clean path. It follows no symlink.
func openTarget(ctx context.Context, f *vfs.FS, path string, creates bool) (fs.Ino, error) {
	dir := f.Root()
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		if name == fs.SnapshotDir || name == fs.StatusDir && dir == f.Root() {
			return 0, fmt.Errorf("the name %s is reserved: %w", name, fs.ErrInvalid)
		}
		a, err := f.Lookup(ctx, dir, name)
		if creates && errors.Is(err, fs.ErrNotExist) {
			a, err = f.Mkdir(ctx, vfs.Caller{}, dir, name, 0o755)
		}
		if err != nil {
			return 0, err
		}
		if !a.IsDir() {
			return 0, fmt.Errorf("%s: %w", name, fs.ErrNotDir)
		}
		dir = a.Ino
	}
	return dir, nil
}
