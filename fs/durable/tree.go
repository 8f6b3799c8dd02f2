package durable

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// SyncTree writes a directory and everything below it to disk, and waits for that. On a FUSE
// filesystem, it skips files and directories that the caller has no permission to open.
func SyncTree(top string) error {
	return syncBelow(top, func(e iofs.DirEntry) bool { return e.IsDir() || e.Type().IsRegular() })
}

// SyncDirs makes the names in a directory tree durable. The caller must have synced the content of
// the files. On a FUSE filesystem, it skips directories that the caller may not open.
func SyncDirs(top string) error { return syncBelow(top, iofs.DirEntry.IsDir) }

// syncBelow syncs the filesystem of top. Most kernels do not pass syncfs(2) on to a FUSE server, so
// there it also syncs each selected entry.
func syncBelow(top string, selected func(iofs.DirEntry) bool) error {
	f, err := os.Open(top)
	if err != nil {
		return err
	}
	var stat unix.Statfs_t
	if err := errors.Join(unix.Syncfs(int(f.Fd())), unix.Fstatfs(int(f.Fd()), &stat), f.Close()); err != nil {
		return fmt.Errorf("sync %s: %w", top, err)
	}
	if stat.Type != unix.FUSE_SUPER_MAGIC {
		return nil
	}
	// The slash makes WalkDir follow a symlink.
	return filepath.WalkDir(top+"/", func(path string, e iofs.DirEntry, err error) error {
		if err == nil && selected(e) {
			err = SyncFile(path)
		}
		if errors.Is(err, iofs.ErrPermission) || errors.Is(err, iofs.ErrNotExist) || lacksFsync(err) {
			return nil
		}
		return err
	})
}

// lacksFsync reports whether err says that a filesystem has no fsync for this kind of file.
func lacksFsync(err error) bool {
	return errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported)
}
