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
	"os"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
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
interruption. A changed file replaces the one in TARGET once it is complete. Other files in TARGET
stay, unless you give --delete.

The command replaces and removes only what an import of the same SOURCE on this machine has made, and
nobody has changed since. It names other files that differ, and keeps them unless you give --force.
Without that flag, it copies nothing into a directory of others that is more open than its source.

It leaves out the snapshots of btrfs, ZFS and file servers, and names each file that it cannot store
as it is. A hard link across the border of a quota or a policy becomes a copy. The names .snapshots,
and .dfs in the root, get the suffix .imported.

A PATTERN of --exclude can have *, ? and [...], as in the shell. It matches the end of a path, or with
a slash at its start the whole path below SOURCE. With a slash at its end it matches only directories.
--delete keeps what TARGET has under such names, as long as SOURCE has their directory.

The exit code is 1 if a file could not be copied, was kept, or has changed while it was copied, or if
--verify has found a difference.

` + paths.Help

// parallelMax bounds --parallel. Each copy has a buffer of chunkBytes.
const parallelMax = 256

type options struct {
	delete, verify bool
	force, dryRun  bool
	allowEmpty     bool
	oneFileSystem  bool
	exclude        patterns
	parallel       int
	bytesPerSecond config.Bytes
}

// Command returns the command "dfs import".
func Command(a *admin.Options) *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:   "import SOURCE TARGET",
		Short: "Copy a tree of this machine into the cluster, and later its changes",
		Long:  long,
		Example: `  dfs import /srv/old dfs:/data --rate 80MiB
  dfs import /srv/old dfs:/data --delete --exclude '*.tmp' --dry-run
  dfs import /srv/old dfs:/data --delete
  dfs import /srv/old dfs:/data --verify`,
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, a, args[0], args[1]) },
	}
	flags := cmd.Flags()
	flags.BoolVar(&o.delete, "delete", false, "also remove what SOURCE does not have; refuses an empty or unmounted SOURCE")
	flags.BoolVar(&o.force, "force", false,
		"also overwrite what others have made or changed in TARGET; with --delete, also remove that; "+
			"implies --allow-empty")
	flags.BoolVar(&o.allowEmpty, "allow-empty", false,
		"with --delete, also empty the directories that are empty below SOURCE")
	flags.BoolVarP(&o.dryRun, "dry-run", "n", false, "change nothing; list what the command would add, replace and remove")
	flags.Var(&o.exclude, "exclude", "leave out the files and directories that match `PATTERN`; can be repeated")
	flags.BoolVarP(&o.oneFileSystem, "one-file-system", "x", false,
		"leave out the filesystems and subvolumes that are mounted below SOURCE")
	flags.BoolVar(&o.verify, "verify", false, "change nothing; compare SOURCE with what the nodes have, byte by byte")
	flags.IntVar(&o.parallel, "parallel", 32, "how many files are read at the same time")
	flags.Var(&o.bytesPerSecond, "rate", "most bytes to read from SOURCE in a second (default: no limit)")
	return output.PrintsJSON[Result](cmd)
}

func (o *options) run(cmd *cobra.Command, a *admin.Options, from, to string) error {
	switch {
	case o.parallel < 1 || o.parallel > parallelMax:
		return admin.UsageError("--parallel must be between 1 and %d", parallelMax)
	case o.verify && (o.delete || o.dryRun):
		return admin.UsageError("--verify changes nothing, so it excludes --delete and --dry-run")
	case paths.IsRemote(from) || from == "":
		return admin.UsageError(`SOURCE must be a directory on this machine; within the cluster, use "dfs clone"`)
	}
	ctx := cmd.Context()
	target, err := paths.ClusterPath(ctx, a, to)
	if err != nil {
		return err
	}
	r := newReport(cmd.ErrOrStderr(), target)
	if o.dryRun {
		r.plan = output.Prose(cmd)
	}
	s, err := openSource(from, target == "/", o, r)
	if err != nil {
		return err
	}
	defer s.close()
	if inCluster, err := paths.ClusterPath(ctx, a, s.dir); s.isInMount && err == nil &&
		(mountpath.IsBelow(target, inCluster) || mountpath.IsBelow(inCluster, target)) {
		return admin.UsageError("%s and %s lie within each other", from, to)
	}
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	signature := signatureOf(host, s.dir, target)
	deps := mount.Deps{ReadOnly: o.verify || o.dryRun, NoAtime: true, NoDirAtime: true, Now: signature.Now}
	err = a.WithMount(ctx, "dfs import", deps, cmd.ErrOrStderr(), func(c *mount.Client, _ *slog.Logger) error {
		if c.FS.Squash().On() || c.FS.Root() != fs.RootIno && !paths.IsRemote(to) {
			return fmt.Errorf("this machine's certificate is restricted to users, or to a directory; an import needs all "+
				"users, and below such a directory a TARGET that begins with dfs: %w", fs.ErrPermission)
		}
		s.cluster = c.FS
		return o.work(ctx, s, target, signature)
	})
	r.end()
	if ctx.Err() != nil {
		return errors.New("interrupted; run the command again to go on")
	}
	if err != nil {
		return err
	}
	if err := output.Show(cmd, r.Result, func(w io.Writer) error { return r.Result.write(w, o) }); err != nil {
		return err
	}
	return r.Result.verdict()
}

// signatureOf names an import by its machine and its two clean paths, without the names at the end
// that both have. So the import of a part of a tree to its usual place is the same import. Later
// runs must get the same result, also in later versions.
func signatureOf(host, source, target string) treecopy.Signature {
	for source != "/" && path.Base(source) == path.Base(target) {
		source, target = path.Dir(source), path.Dir(target)
	}
	return treecopy.SignatureOf(host + "\x00" + source + "\x00" + target)
}

func (o *options) work(ctx context.Context, s *source, target string, signature treecopy.Signature) error {
	f := s.cluster
	top, err := s.top()
	if err != nil {
		return err
	}
	if o.delete {
		if err := s.checkPresent(top); err != nil {
			return fmt.Errorf("nothing was changed, because --delete would empty the target: %w", err)
		}
	}
	dir, err := openTarget(ctx, f, target, !o.verify && !o.dryRun)
	if err != nil && !(o.dryRun && errors.Is(err, fs.ErrNotExist)) {
		return fmt.Errorf("dfs:%s: %w", target, err)
	}
	if o.verify {
		return verify(ctx, s, top, f, dir, o.parallel)
	}
	r := s.report
	u := treecopy.Updater{From: s, To: f, Signature: signature, Parallel: o.parallel, Force: o.force, DryRun: o.dryRun,
		KeepsName: s.isExcluded, KeepsXattr: isOwnXattr, HasContent: s.hasContent,
		Would: r.would, Done: r.done, Removed: r.removed, Failed: r.failed,
		Unlinked: func(e *treecopy.Entry) { r.note(e, noLinkAcrossBorder) },
		MayRemove: func(dir *treecopy.Entry) (bool, error) {
			if !o.delete {
				return false, nil
			}
			err := s.checkMounted(dir, o.allowEmpty || o.force)
			return err == nil, err
		}}
	if o.delete && !o.force && dir != 0 {
		isStrange, err := u.IsStrange(ctx, dir)
		if err != nil {
			return fmt.Errorf("%s: %w", r.target, err)
		}
		if isStrange {
			return fmt.Errorf("nothing was changed: %s has files, but no record of an import of %s from this machine. "+
				"Check TARGET. If it is right, see what --force --dry-run would do, and then give --force", r.target, s.dir)
		}
	}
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
