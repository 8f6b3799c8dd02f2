package fusefs

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Errors for locks that are not granted.
var (
	errWouldBlock = errors.New("another owner holds the lock")
	errDeadlock   = errors.New("waiting for the lock would be a deadlock")
	errNoLocks    = errors.New("too many locks")
)

// GetLk implements fuse.RawFileSystem, for F_GETLK. The answer contains the owner's process id only
// if the process uses this mount: on another machine the id would be meaningless.
func (f *front) GetLk(cancel <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	return f.do(OpGetlk, cancel, &in.InHeader, func(r *request) error {
		file, l, err := f.lockOf(in)
		if err != nil {
			return err
		}
		out.Lk = fuse.FileLock{Typ: unix.F_UNLCK}
		c, own, held, err := file.h.TestLock(r, l)
		if err != nil || !held {
			return err
		}
		out.Lk = fuse.FileLock{Start: c.Start, End: c.End, Typ: unix.F_RDLCK}
		if c.Type == fs.LockWrite {
			out.Lk.Typ = unix.F_WRLCK
		}
		if own {
			out.Lk.Pid = c.PID
		}
		return nil
	})
}

// SetLk implements fuse.RawFileSystem, for F_SETLK, F_OFD_SETLK, and flock(2) with LOCK_NB.
func (f *front) SetLk(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	return f.do(OpSetlk, cancel, &in.InHeader, func(r *request) error { return f.setLock(r, r, in, false) })
}

// SetLkw implements fuse.RawFileSystem, for F_SETLKW, F_OFD_SETLKW, and flock(2). It is the only
// request that any signal interrupts, as on a local file system. The kernel repeats it if the
// signal handler was installed with SA_RESTART.
func (f *front) SetLkw(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	return f.do(OpSetlkw, cancel, &in.InHeader, func(r *request) error {
		ctx, end := context.WithCancel(r)
		defer end()
		go func() {
			select {
			case <-cancel:
				end()
			case <-ctx.Done():
			}
		}()
		return f.setLock(ctx, r, in, true)
	})
}

// setLock locks or unlocks.
func (f *front) setLock(ctx context.Context, r *request, in *fuse.LkIn, wait bool) error {
	file, l, err := f.lockOf(in)
	if err != nil {
		return err
	}
	var state fs.LockState
	if in.Lk.Typ == unix.F_UNLCK {
		state, err = file.h.Unlock(r, l)
	} else {
		state, err = file.h.Lock(ctx, l, wait)
	}
	if err != nil {
		return err
	}
	return errOfLock(state)
}

func errOfLock(state fs.LockState) error {
	switch state {
	case fs.LockGranted:
		return nil
	case fs.LockBusy:
		return errWouldBlock
	case fs.LockDeadlock:
		return errDeadlock
	case fs.LockFull:
		return errNoLocks
	}
	return fmt.Errorf("a lock is in state %d: %w", state, fs.ErrInternal)
}

// lockOf returns the file and the lock of a request. FUSE does not distinguish the locks of a
// process from OFD locks, but their owners have different numbers.
func (f *front) lockOf(in *fuse.LkIn) (*file, fs.Lock, error) {
	l := fs.Lock{Kind: fs.LockRange, Owner: in.Owner, PID: in.Lk.Pid, Start: in.Lk.Start, End: min(in.Lk.End, fs.LockEnd), Type: fs.LockRead}
	if in.LkFlags&fuse.LK_FLOCK != 0 {
		l.Kind, l.Start, l.End = fs.LockFlock, 0, fs.LockEnd
	}
	if in.Lk.Typ == unix.F_WRLCK {
		l.Type = fs.LockWrite
	}
	if l.Start > l.End {
		return nil, l, fmt.Errorf("a lock on bytes %d to %d: %w", l.Start, l.End, fs.ErrInvalid)
	}
	file, err := f.files.get(in.Fh)
	return file, l, err
}

// lockLost returns an error for a GETATTR with a file handle whose lock was lost, because the
// session had ended. The kernel sends such a GETATTR before it reads from its page cache.
func (f *front) lockLost(in *fuse.GetAttrIn) error {
	if in.Flags()&fuse.FUSE_GETATTR_FH == 0 {
		return nil
	}
	file, err := f.files.get(in.Fh())
	if err != nil {
		return nil // a directory, or just closed
	}
	return file.h.LockLost()
}
