package restore

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"dfs/fs/durable"
)

// localDir is an open local directory. Unlike os.Root it follows no symlinks at all, and has the calls
// for devices, extended attributes and renames that replace nothing.
type localDir struct{ file *os.File }

func (d localDir) fd() int { return int(d.file.Fd()) }

func (d localDir) isOpen() bool { return d.file != nil }

func (d localDir) close() { _ = d.file.Close() } // nothing was written through it

// pathOf is for calls that take no descriptor. The path is short, and valid even if d is moved.
func (d localDir) pathOf(name string) string {
	return "/proc/self/fd/" + strconv.Itoa(d.fd()) + "/" + name
}

func uninterrupted(what string, call func() error) error {
	return os.NewSyscallError(what, durable.Uninterrupted(call))
}

func (d localDir) open(name string, flags int) (f *os.File, err error) {
	err = uninterrupted("open", func() error {
		fd, err := unix.Openat(d.fd(), name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
		if err == nil {
			f = os.NewFile(uintptr(fd), name)
		}
		return err
	})
	return f, err
}

func (d localDir) openDir(name string) (localDir, error) {
	f, err := d.open(name, unix.O_DIRECTORY)
	return localDir{f}, err
}

func (d localDir) mkdir(name string) error {
	return uninterrupted("mkdir", func() error { return unix.Mkdirat(d.fd(), name, 0o700) })
}

// makeDir opens a directory, which it creates if necessary.
func (d localDir) makeDir(name string) (localDir, error) {
	if err := d.mkdir(name); err != nil && !errors.Is(err, os.ErrExist) {
		return localDir{}, err
	}
	return d.openDir(name)
}

func (d localDir) stat(name string) (s unix.Stat_t, err error) {
	err = uninterrupted("stat", func() error { return unix.Fstatat(d.fd(), name, &s, unix.AT_SYMLINK_NOFOLLOW) })
	return s, err
}

// chmod follows a symlink, so it is only for names that no other user can replace.
func (d localDir) chmod(name string, mode uint32) error {
	return uninterrupted("chmod", func() error { return unix.Fchmodat(d.fd(), name, mode, 0) })
}

// restrictOwner gives a published directory the owner's bits of a mode.
func (d localDir) restrictOwner(name string, mode uint32) error {
	sub, err := d.open(name, unix.O_DIRECTORY|unix.O_PATH)
	if err != nil {
		return err
	}
	defer sub.Close()
	info, err := sub.Stat()
	if err != nil {
		return err
	}
	return os.Chmod(localDir{sub}.pathOf(""), info.Mode()&^0o700|os.FileMode(mode&0o700))
}

// rename replaces nothing.
func (d localDir) rename(name string, to localDir, newName string) error {
	return uninterrupted("rename", func() error {
		err := unix.Renameat2(d.fd(), name, to.fd(), newName, unix.RENAME_NOREPLACE)
		if !errors.Is(err, unix.EINVAL) { // NFS does not know the flag
			return err
		}
		if _, err := to.stat(newName); err == nil {
			return unix.EEXIST
		} else if !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return unix.Renameat(d.fd(), name, to.fd(), newName)
	})
}

// syncAll syncs the whole filesystem, which is much faster than syncing each of many files.
func (d localDir) syncAll() error {
	return uninterrupted("syncfs", func() error { return unix.Syncfs(d.fd()) })
}
