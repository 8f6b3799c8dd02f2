package fusefs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs/internal/mountpoint"
)

// The functions in this file are for programs that use a mount which another process serves.

// SyncFile is the status file whose fsync(2) commits all changes of the mount, on every kernel.
const SyncFile = "sync"

// ErrUncommitted means that a mount could not commit all changes, or has lost some.
var ErrUncommitted = errors.New("changes are lost or not committed")

// Sync commits all changes of the dfs mount at mountPoint, which another process serves. It returns
// ErrUncommitted if that fails, or if changes were lost since the last sync. Other errors mean that
// the mount could not be asked.
func Sync(mountPoint string) error {
	dir := filepath.Join(mountPoint, fs.StatusDir)
	file, err := os.Open(filepath.Join(dir, SyncFile))
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("the mount at %s runs an older version of dfs; sync each file instead: %w",
			mountPoint, fs.ErrNotSupported)
	}
	if err != nil {
		return err
	}
	defer file.Close() // it has no data
	// Only syncfs(2) writes back the pages of shared mappings.
	if err = unix.Syncfs(int(file.Fd())); err == nil {
		err = file.Sync()
	}
	if err != nil {
		return fmt.Errorf("%s: %w, see %s: %w", mountPoint, ErrUncommitted, filepath.Join(dir, "status"), err)
	}
	return nil
}

// Mounted describes the topmost mount on a directory.
type Mounted struct {
	Device string // major:minor, which is different for each mounted filesystem
	Dead   bool   // the process that served the mount has ended: all calls fail
}

// MountedAt returns the topmost mount on dir, an absolute path without symlinks. found is false if
// there is none. ErrBusy: the process that serves the mount does not reply.
func MountedAt(dir string) (m Mounted, found bool, err error) {
	top, found, err := mountpoint.Topmost(dir)
	if err != nil || !found {
		return Mounted{}, false, err
	}
	dead, err := mountpoint.Probe(dir)
	return Mounted{Device: top.Device(), Dead: dead}, true, err
}

// OwnerOf returns the user and the group that have mounted the FUSE filesystem on dir. Without
// allow_other, not even root may use it.
func OwnerOf(dir string) (uid, gid uint32, err error) {
	top, _, err := mountpoint.Topmost(dir)
	if err != nil {
		return 0, 0, err
	}
	if uid, gid, err = top.Owner(); err != nil {
		return 0, 0, fmt.Errorf("no FUSE filesystem is mounted on %s: %w", dir, fs.ErrNotExist)
	}
	return uid, gid, nil
}
