package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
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
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/fusefs"
)

const undeleteLong = `Bring back files or directories that were deleted from a mount.

The command finds the newest copy of the file, in the trash or in a snapshot, and copies it to its old
place, with everything below it if it is a directory. It does not replace a file that exists: give
another place with --to. Directories above the file that were deleted, too, come back with their
owners and permissions, but without their other files. "dfs trash ls" lists what was deleted.

After "rm -r", a directory comes back as it was when its removal began: after the last pause of more
than 2 s in its deletions. The command names the files that were deleted in the hour before; --all
brings them back, too. Use that if the removal was slow or interrupted.

The file or directory appears when it is complete and durable. Until then, the copy is in a directory
.undelete-NUMBER beside it. If the command fails or is interrupted, it removes that. After a crash,
remove it yourself.`

// UndeleteCommand returns the command "dfs undelete".
func UndeleteCommand(a *admin.Options) *cobra.Command {
	to, all := "", false
	cmd := &cobra.Command{
		Use:     "undelete PATH...",
		Short:   "Bring deleted files back from the trash, or from a snapshot",
		Long:    undeleteLong,
		Example: "  dfs undelete /mnt/photos/2024\n  dfs undelete --to old.txt notes.txt",
		Args:    cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if to != "" && len(args) > 1 {
				return fmt.Errorf("--to needs exactly one PATH")
			}
			ctx := cmd.Context()
			if paths.IsRemote(to) {
				to, err = paths.MountedPath(ctx, a, to)
			}
			for n := 0; n < len(args) && err == nil; n++ {
				var path string
				if path, err = deletedPath(ctx, a, args[n]); err == nil {
					err = undelete(cmd, path, to, all)
				}
			}
			return err
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "copy to this path instead of the old one")
	cmd.Flags().BoolVar(&all, "all", false, "also bring back what was deleted from a directory in the hour before its removal")
	return output.PrintsJSONLines[undeleted](cmd, "path")
}

// deletedPath returns the local path at which undelete restores a file. It usually asks
// paths.MountedPath. But NFS or an overlay may show the snapshots, too. So it keeps a path without
// "dfs:" unchanged if the directory has snapshots on this machine, if the path is relative and the
// directory exists, or if no mount shows the path.
func deletedPath(ctx context.Context, a *admin.Options, arg string) (string, error) {
	if paths.IsRemote(arg) {
		return paths.MountedPath(ctx, a, arg)
	}
	local := filepath.Dir(filepath.Clean(arg))
	if filepath.IsAbs(arg) { // such directories as / and /home exist on every machine
		local = filepath.Join(local, fs.SnapshotDir)
	}
	if _, err := os.Stat(local); errors.Is(err, iofs.ErrNotExist) {
		if path, err := paths.MountedPath(ctx, a, arg); err == nil {
			return path, nil
		}
	}
	return arg, nil
}

// undeleted is a file or directory that is back.
type undeleted struct{ Path, From string }

func undelete(cmd *cobra.Command, path, to string, all bool) error {
	ctx, errs := cmd.Context(), cmd.ErrOrStderr()
	path, err := localfs.Abs(path)
	if err != nil {
		return err
	}
	if to, err = localfs.Abs(cmp.Or(to, path)); err != nil {
		return err
	}
	switch _, err := os.Lstat(to); {
	case err == nil:
		return fmt.Errorf("%s exists. To look at an older content, copy it to another place with --to", to)
	case errors.Is(err, iofs.ErrPermission): // so it is not known to be missing
		return err
	}
	from, err := newestCopy(ctx, path, errs)
	if err != nil {
		return err
	}
	notes, err := from.chooseFiles(ctx, to, all, errs)
	if err == nil {
		err = restoreWithParents(ctx, from, path, to, errs)
	}
	if err != nil {
		return err
	}
	_, _ = io.WriteString(errs, notes) // the copy does not depend on the terminal
	if from.inTrash {                  // the trash may have given way during the copy, too
		if _, s, err := findInTrash(ctx, from.path, errs); s.Incomplete || err != nil {
			return fmt.Errorf("%s is back, but may lack files that the trash does not have; look for them in %s",
				to, filepath.Join(filepath.Dir(path), fs.SnapshotDir))
		}
	}
	return output.ShowLine(cmd, undeleted{to, from.path}, "%s is back from %s\n", to, from.path)
}

// restoreWithParents is restore for a place whose directory may be missing. from is path in a snapshot.
// The missing directories that path had, too, become as they are in that snapshot. Others are new.
func restoreWithParents(ctx context.Context, from oldCopy, path, to string, errs io.Writer) error {
	var parents []parent
	for dir := filepath.Dir(to); !paths.Exists(dir); dir = filepath.Dir(dir) {
		p := parent{name: dir}
		if below, ok := strings.CutPrefix(path, dir+"/"); ok {
			p.then = filepath.Join(from.path, strings.Repeat("../", 1+strings.Count(below, "/")))
		}
		parents = append(parents, p)
	}
	return restore(ctx, from, to, parents, errs)
}

// restore copies a file or directory from a snapshot, with owners, modes, times, ACLs, attributes
// and hard links. It gets its name when it is complete, together with its missing parents, which
// are listed from the innermost one on.
func restore(ctx context.Context, from oldCopy, to string, parents []parent, errs io.Writer) error {
	top := to
	if len(parents) > 0 {
		top = parents[len(parents)-1].name
	}
	dir, err := os.MkdirTemp(filepath.Dir(top), ".undelete-")
	if err != nil {
		return err
	}
	if err := syncMountOf(dir, durable.SyncTree); err != nil { // an earlier loss must not be taken for one of the copy
		_ = output.Printf(errs, "warning: %v\n", err) // the copy does not depend on the terminal
	}
	copied := filepath.Join(dir, filepath.Base(to))
	// The trash needs no copy of what is deleted here. If this fails, it gets one.
	_ = unix.Setxattr(dir, fs.XattrTrash, []byte(fs.TrashOff), 0)
	if err = copyPast(ctx, from.path, copied, errs); err == nil {
		err = leaveOut(copied, from.earlier)
	}
	for name, i := to, 0; err == nil && i < len(parents); name, i = parents[i].name, i+1 {
		copied, err = parents[i].wrap(copied, filepath.Base(name))
	}
	if err == nil { // otherwise a crash could leave the name with empty files
		err = syncMountOf(dir, durable.SyncTree)
	}
	if err == nil {
		err = publish(copied, top)
	}
	if err == nil {
		return errors.Join(os.Remove(dir), syncMountOf(filepath.Dir(dir), durable.SyncDir))
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("%s was not restored: interrupted", to)
	}
	_ = output.Printf(errs, "removing the incomplete copy in %s\n", dir) // the terminal may be gone
	return errors.Join(err, os.RemoveAll(dir))
}

// syncMountOf commits all changes of the mount that has dir. If "dfs sync" cannot ask that mount, as
// with NFS or a bind mount of a part, it calls fallback for dir.
func syncMountOf(dir string, fallback func(dir string) error) error {
	if points, err := paths.MountPointsOf([]string{dir}); err == nil {
		if err := fusefs.Sync(points[0]); err == nil || errors.Is(err, fusefs.ErrUncommitted) {
			return err
		}
	}
	if err := fallback(dir); !errors.Is(err, iofs.ErrPermission) { // the user may add names, but not list them
		return err
	}
	return nil
}

// publish renames a copy to its final name, which must not exist.
func publish(copied, to string) error {
	rename := func() error { return unix.Renameat2(unix.AT_FDCWD, copied, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE) }
	err := rename()
	if errors.Is(err, unix.EACCES) { // only its owner's write permission allows a directory to leave its parent
		info, statErr := os.Lstat(copied)
		if statErr != nil || !info.IsDir() {
			return fmt.Errorf("rename the copy to %s: %w", to, err)
		}
		if err = os.Chmod(copied, 0o700); err == nil {
			err = rename()
		}
		if err == nil {
			err = os.Chmod(to, info.Mode())
		}
	}
	if err != nil {
		return fmt.Errorf("rename the copy to %s: %w", to, err)
	}
	return nil
}

// oldCopy is a file in a snapshot or in the trash.
type oldCopy struct {
	path      string // empty: there is none
	inTrash   bool
	unchanged bool       // it is in a snapshot, and the present file has not changed since
	earlier   []deletion // are left out
}

// newestCopy finds the newest copy of a file. Each directory knows its own snapshots and trash only. If
// it was deleted, too, and perhaps made again, those above it know. A copy that equals the present
// file is the last choice: the user wants what an upload has replaced.
func newestCopy(ctx context.Context, path string, errs io.Writer) (oldCopy, error) {
	var unchanged oldCopy
	found, err := searchUpwards(path, func(dir, within string, snapshots []string) (oldCopy, error) {
		found, err := newestCopyIn(ctx, dir, within, snapshots, errs)
		if found.unchanged && unchanged.path == "" {
			unchanged = found
		}
		if unchanged.path != "" && !found.inTrash {
			return oldCopy{}, err
		}
		return found, err
	})
	if err != nil && unchanged.path != "" {
		return unchanged, ctx.Err()
	}
	return found, err
}

// searchUpwards calls search for the directories above a path that have snapshots, until it finds a copy.
func searchUpwards(path string, search func(dir, within string, snapshots []string) (oldCopy, error)) (oldCopy, error) {
	mounted := false
	dir, within := filepath.Dir(path), filepath.Base(path)
	for ; ; dir, within = filepath.Dir(dir), filepath.Join(filepath.Base(dir), within) {
		names, err := snapshotNames(filepath.Join(dir, fs.SnapshotDir))
		if err == nil {
			mounted = true
			if found, err := search(dir, within, names); err != nil || found.path != "" {
				return found, err
			}
		} else if !isMissing(err) {
			return oldCopy{}, err
		}
		switch top := err != nil && paths.Exists(dir) && !errors.Is(err, unix.ENOTDIR) || dir == filepath.Dir(dir); {
		case top && !mounted:
			return oldCopy{}, fmt.Errorf("%s is not on a mount of dfs with snapshots; name a path in one, or dfs:/PATH", dir)
		case top:
			return oldCopy{}, fmt.Errorf("%s is neither in the trash nor in a snapshot; see \"dfs trash ls DIR\"", path)
		}
	}
}

// newestCopyIn looks for a path within a directory, in its trash and in the given snapshots of it.
func newestCopyIn(ctx context.Context, dir, within string, snapshots []string, errs io.Writer) (oldCopy, error) {
	var found oldCopy
	var then unix.Stat_t
	for _, name := range slices.Backward(snapshots) {
		copied := filepath.Join(dir, fs.SnapshotDir, name, within)
		if err := unix.Lstat(copied, &then); err == nil {
			found.path, found.unchanged = copied, isUnchanged(filepath.Join(dir, within), &then)
			break
		} else if !isMissing(err) { // an older snapshot would have an older content
			return oldCopy{}, &iofs.PathError{Op: "lstat", Path: copied, Err: err}
		}
	}
	trashed, _ := deletedBelow(trashOf(dir), within)
	switch deleted, _, err := findInTrash(ctx, trashed, errs); {
	case err != nil && !isMissing(err):
		return oldCopy{}, &iofs.PathError{Op: "read", Path: trashed, Err: err}
	case err == nil && (found.path == "" || found.unchanged || deleted.Ctim.Nano() >= then.Ctim.Nano()):
		return oldCopy{path: trashed, inTrash: true}, nil
	case err == nil && paths.Exists(filepath.Join(dir, within)): // the user may want what that file has replaced
		_ = output.Printf(errs, "note: the newest copy is in a snapshot; the trash has an earlier one, %s\n", trashed)
	}
	return found, nil
}

// isUnchanged reports whether a file is still as it was then. The times of a directory do not show that.
func isUnchanged(path string, then *unix.Stat_t) bool {
	var now unix.Stat_t
	return unix.Lstat(path, &now) == nil && now.Mode&unix.S_IFMT != unix.S_IFDIR &&
		now.Ctim == then.Ctim && now.Mtim == then.Mtim && now.Size == then.Size
}

// deletedBelow returns where a path is below a directory in the trash. Each directory on the way
// may have been removed several times; the last one that had the rest of the path counts. Other
// errors than a missing file are left to the caller's own lookup.
func deletedBelow(dir, within string) (path string, found bool) {
	first, rest, _ := strings.Cut(within, "/")
	for back := 0; ; back++ {
		path = filepath.Join(dir, fs.EarlierInTrash(first, back))
		switch _, err := os.Lstat(path); {
		case isMissing(err) || errors.Is(err, unix.ENAMETOOLONG):
			return filepath.Join(dir, within), false
		case err != nil || rest == "":
			return filepath.Join(path, rest), true
		}
		if path, found = deletedBelow(path, rest); found {
			return path, true
		}
	}
}

func isMissing(err error) bool {
	return errors.Is(err, iofs.ErrNotExist) || errors.Is(err, unix.ENOTDIR)
}

// snapshotNames lists a directory of snapshots, the oldest one first.
func snapshotNames(dir string) ([]string, error) {
	list, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer list.Close() // errors do not matter after reading
	return list.Readdirnames(-1)
}
