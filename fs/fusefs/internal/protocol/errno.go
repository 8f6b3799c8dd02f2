package protocol

import (
	"context"
	"errors"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Errors for which package fs has no sentinel.
var (
	errRange      = &errnoError{syscall.ERANGE, "buffer too small"}
	ErrBadHandle  = &errnoError{syscall.EBADF, "no such file handle"}
	errNoData     = &errnoError{syscall.ENXIO, "no data after the offset"}
	ErrNotTTY     = &errnoError{syscall.ENOTTY, "no such ioctl"}
	ErrWouldBlock = &errnoError{syscall.EAGAIN, "another owner holds the lock"}
	ErrDeadlock   = &errnoError{syscall.EDEADLK, "waiting for the lock would be a deadlock"}
	ErrNoLocks    = &errnoError{syscall.ENOLCK, "too many locks"}
)

type errnoError struct {
	errno syscall.Errno
	text  string
}

func (e *errnoError) Error() string { return e.text }

// errnoOf returns the errno for an error: that of the sentinel that it wraps, or EINTR or ETIMEDOUT
// for the end of a context. All others are EIO.
func errnoOf(err error) syscall.Errno {
	if own, ok := errors.AsType[*errnoError](err); ok {
		return own.errno
	}
	if code := fs.CodeOf(err); code != fs.CodeInternal {
		if errno, ok := errnoOfCode[code]; ok {
			return errno
		}
		return syscall.EIO
	}
	switch {
	case errors.Is(err, context.Canceled):
		return syscall.EINTR
	case errors.Is(err, context.DeadlineExceeded):
		return syscall.ETIMEDOUT
	}
	return syscall.EIO
}

// errnoOfCode maps the codes of package fs to errnos. The codes that are missing become EIO.
var errnoOfCode = map[fs.Code]syscall.Errno{
	fs.CodeOK:           0,
	fs.CodeNotExist:     syscall.ENOENT,
	fs.CodeExist:        syscall.EEXIST,
	fs.CodeNotDir:       syscall.ENOTDIR,
	fs.CodeIsDir:        syscall.EISDIR,
	fs.CodeNotEmpty:     syscall.ENOTEMPTY,
	fs.CodePermission:   syscall.EPERM,
	fs.CodeAccess:       syscall.EACCES,
	fs.CodeInvalid:      syscall.EINVAL,
	fs.CodeLoop:         syscall.EINVAL, // rename(2) of a directory into its own subtree
	fs.CodeNameTooLong:  syscall.ENAMETOOLONG,
	fs.CodeFileTooBig:   syscall.EFBIG,
	fs.CodeTooManyLinks: syscall.EMLINK,
	fs.CodeNoSpace:      syscall.ENOSPC,
	fs.CodeXattrTooBig:  syscall.ENOSPC, // setxattr(2): the attributes of the inode are too large
	fs.CodeQuota:        syscall.EDQUOT,
	fs.CodeNoXattr:      syscall.ENODATA,
	fs.CodeStale:        syscall.ESTALE,
	fs.CodeCrossDevice:  syscall.EXDEV,
	fs.CodeNotSupported: syscall.EOPNOTSUPP,
	fs.CodeReadOnly:     syscall.EROFS,
	fs.CodeBusy:         syscall.EBUSY,
	fs.CodeUnavailable:  syscall.EHOSTUNREACH,
	fs.CodeNotLeader:    syscall.EHOSTUNREACH,
	fs.CodeTimeout:      syscall.ETIMEDOUT,
}

// hidesCause reports whether the error must be logged, because its errno says too little.
func hidesCause(e syscall.Errno) bool {
	return e == syscall.EIO || e == syscall.EHOSTUNREACH || e == syscall.ETIMEDOUT || e == syscall.EBADF
}

// StaleInode translates ErrNotExist to ESTALE if a request refers to an inode by its number. The
// inode was deleted, but its name may refer to another one by now (after a rename). On ESTALE the
// kernel resolves the path again without its caches, and only a second failure reaches the program.
func StaleInode(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return &staleInodeError{err}
	}
	return err
}

type staleInodeError struct{ cause error }

func (e *staleInodeError) Error() string { return e.cause.Error() }
func (e *staleInodeError) Unwrap() error { return fs.ErrStale }

// SeekError converts the error of a search for data or a hole. The sentinel that vfs.ErrNoData wraps
// would become EINVAL.
func SeekError(err error) error {
	if errors.Is(err, vfs.ErrNoData) {
		return errNoData
	}
	return err
}
