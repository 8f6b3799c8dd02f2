package fusefs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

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
		return fmt.Errorf("the mount at %s runs an older version of dfs; sync each file instead: %w", mountPoint, fs.ErrNotSupported)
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

// syncfs answers SYNCFS, which the kernel sends for sync(2) and syncfs(2) after it has written back
// the pages of shared mappings.
func (f *front) syncfs(in *fuse.InHeader) fuse.Status {
	return f.do(OpFsync, nil, in, func(r *request) error {
		// sync(2) returns no error, so it must leave a loss for the next caller.
		switch call := systemCallOf("/proc", in.Pid); {
		case !call.known:
			return cmp.Or(f.fs.Commit(r), f.losses.reportToUnknown())
		case call.number == unix.SYS_SYNC:
			return f.fs.Commit(r)
		}
		return f.fs.Sync(r)
	})
}

// syncAll commits all changes of this mount. It fails if that is not possible, or if changes were
// lost since the last call.
func (f *front) syncAll(cancel <-chan struct{}, in *fuse.InHeader) fuse.Status {
	return f.do(OpFsync, cancel, in, func(r *request) error {
		if f.can.lateWriteBack() { // syncfs(2) has only queued the WRITEs of mapped pages
			if err := f.awaitWriteBack(r); err != nil {
				return err
			}
		}
		return f.fs.Sync(r)
	})
}

// destroy is called before the answer to DESTROY, for which umount(2) waits if the type is fuseblk.
// It has no way to fail.
func (s *Server) destroy(in *fuse.InHeader) {
	if !s.leaving.Load() { // Unmount has tried already, within its caller's time limit
		s.front.do(OpFsync, nil, in, func(r *request) error { return s.cfg.FS.Commit(r) })
	}
}
