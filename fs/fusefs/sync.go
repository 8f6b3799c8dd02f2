package fusefs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"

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
func (f *handler) syncfs(in *fuse.InHeader) fuse.Status {
	return f.Do(OpFsync, nil, in, func(r *protocol.Request) error {
		// sync(2) returns no error, so it must leave a loss for the next caller.
		switch call := procfs.SystemCallOf("/proc", in.Pid); {
		case !call.Known:
			return cmp.Or(f.FS.Commit(r), f.losses.reportToUnknown())
		case call.Number == unix.SYS_SYNC:
			return f.FS.Commit(r)
		}
		return f.FS.Sync(r)
	})
}

// syncAll commits all changes of this mount. It fails if that is not possible, or if changes were
// lost since the last call.
func (s *Server) syncAll(r *protocol.Request) error {
	if s.handler.Can.LateWriteBack() { // syncfs(2) has only queued the WRITEs of mapped pages
		if err := s.fuse.AwaitWriteBack(r); err != nil {
			return err
		}
	}
	return s.cfg.FS.Sync(r)
}

// destroy is called before the answer to DESTROY, for which umount(2) waits if the type is fuseblk.
// It has no way to fail.
func (s *Server) destroy(in *fuse.InHeader) {
	if !s.leaving.Load() { // Unmount has tried already, within its caller's time limit
		s.handler.Do(OpFsync, nil, in, func(r *protocol.Request) error { return s.cfg.FS.Commit(r) })
	}
}
