// Package durable changes files and directories so that the changes survive a power cut. It also has
// the other system calls on local files that several packages need.
package durable

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// WriteFile creates or replaces a small file. After a power cut the file has either its old or its
// new content. When WriteFile returns nil, the new content is on disk. Only one goroutine may write
// to a path at a time, because all use the same temporary file beside it.
func WriteFile(path string, data []byte, mode os.FileMode) error {
	temp, err := WriteTemp(path, data, mode)
	if err != nil {
		return err
	}
	return Rename(temp, path)
}

// WriteTemp is the first half of WriteFile: it writes the new content to a temporary file, and
// returns that file's path for Rename. It refuses a symlink there, because root may write in the
// directory of another user.
func WriteTemp(path string, data []byte, mode os.FileMode) (temp string, err error) {
	temp = path + ".tmp"
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY|syscall.O_NOFOLLOW, mode)
	if err != nil {
		return "", err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Chmod(mode) // the file may remain from an interrupted call, and the umask does not apply
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(fmt.Errorf("write %s: %w", temp, err), os.Remove(temp))
	}
	return temp, nil
}

// Rename renames a file, and returns when the change is on disk. An existing file at the new path is
// replaced.
func Rename(old, path string) error {
	if err := os.Rename(old, path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir returns when the names in a directory are on disk: files that were created, renamed or
// removed.
func SyncDir(dir string) error { return SyncFile(dir) }

// SyncFile returns when all that was written to a file is on disk, also through memory maps.
func SyncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Lock locks a file against other processes, and creates it if necessary. A directory can be locked,
// too. Unlock releases the lock. The error is fs.ErrBusy if another process has the lock.
func Lock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if errors.Is(err, unix.EISDIR) {
		f, err = os.Open(path)
	}
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // nothing was written
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = fs.ErrBusy
		}
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}

// Unlock releases a lock and closes its file. After Close alone, a child process that is starting
// would keep the lock until it executes its program.
func Unlock(f *os.File) error {
	_ = unix.Flock(int(f.Fd()), unix.LOCK_UN) // if it fails, Close releases the lock or reports why
	return f.Close()
}
