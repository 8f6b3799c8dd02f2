package durable

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// DiskSpace returns the size of the disk that holds dir, and how much of it an unprivileged user can
// still use, in bytes.
func DiskSpace(dir string) (total, free uint64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("statfs %s: %w", dir, err)
	}
	unit := uint64(st.Frsize) // Bsize is only the best size for I/O
	free = st.Bavail * unit
	if st.Type == unix.BTRFS_SUPER_MAGIC {
		promised := promisedByBtrfs(dir)
		if unix.Statfs(dir, &st) == nil { // a promise may have become an allocation since the first call
			free = min(free, st.Bavail*unit)
		}
		free -= min(free, promised)
	}
	return st.Blocks * unit, free, nil
}

// Uninterrupted repeats a system call that a signal of the Go runtime has interrupted, as on FUSE and SMB.
func Uninterrupted(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// Dup copies a descriptor. It avoids File.Fd, which may make the file blocking for all processes.
func Dup(f *os.File) (fd int, err error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return -1, err
	}
	closed := raw.Control(func(old uintptr) { fd, err = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(closed, err)
}
