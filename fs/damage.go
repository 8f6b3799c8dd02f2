package fs

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
)

// systemErrors are the errors that say nothing about the content of a file, each with its remedy. A
// file that does not exist is not among them, because it is lost.
var systemErrors = []struct {
	errnos []syscall.Errno
	remedy string
}{
	{[]syscall.Errno{syscall.EACCES, syscall.EPERM}, "check the owner and the permissions of the files"},
	{[]syscall.Errno{syscall.ENFILE}, "raise the limit of open files (sysctl fs.file-max)"},
	{[]syscall.Errno{syscall.EMFILE}, "raise the limit of open files (ulimit -n, LimitNOFILE)"},
	{[]syscall.Errno{syscall.ENOMEM},
		"free memory, or raise the limit of mapped files (sysctl vm.max_map_count) or of address space (ulimit -v)"},
	{[]syscall.Errno{syscall.ENOSPC}, "free space on the disk, which is full"},
	{[]syscall.Errno{syscall.EDQUOT, syscall.EFBIG},
		"free space on the disk, or raise its quota or the limit of file sizes (ulimit -f)"},
	{[]syscall.Errno{syscall.EAGAIN, syscall.EBUSY, syscall.ENOLCK, syscall.EINTR},
		"check whether another process uses the files, and try again"},
	{[]syscall.Errno{syscall.EIO, syscall.EROFS, syscall.ENODEV, syscall.ENXIO, syscall.ESTALE,
		syscall.ENOTCONN, syscall.ETIMEDOUT},
		"check the disk, its cable and its mount (dmesg); replace the disk only if it has failed for good"},
}

// SystemError means that stored data could not be used because of the machine: its permissions, its
// limits, or a disk that does not respond. The data may be intact, so nobody should delete it.
type SystemError struct {
	Errno  syscall.Errno
	err    error
	remedy string // empty: the text of err has it
}

func (e *SystemError) Error() string {
	if e.remedy == "" {
		return e.err.Error()
	}
	return fmt.Sprintf("%v; this does not show that the data is damaged, so keep it: %s", e.err, e.remedy)
}

// Unwrap returns the original error and the errno.
func (e *SystemError) Unwrap() []error { return []error{e.err, e.Errno} }

// AsSystemError returns nil unless the machine has caused err. It also looks at the text, because
// Badger and raft-wal drop the errno from their errors.
func AsSystemError(err error) *SystemError {
	if err == nil {
		return nil
	}
	if inner, ok := errors.AsType[*SystemError](err); ok {
		return &SystemError{Errno: inner.Errno, err: err}
	}
	text := err.Error()
	for _, kind := range systemErrors {
		for _, errno := range kind.errnos {
			if errors.Is(err, errno) || strings.Contains(text, errno.Error()) {
				return &SystemError{errno, err, kind.remedy}
			}
		}
	}
	return nil
}

// Unreadable classifies the error with which a library has refused to read stored data. It returns
// a *SystemError if the machine has caused it, and otherwise adds ErrCorrupt. err must not be nil.
func Unreadable(err error) error {
	if e := AsSystemError(err); e != nil {
		return e
	}
	return fmt.Errorf("%w: %w", err, ErrCorrupt)
}
