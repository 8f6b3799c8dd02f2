package fusefs

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs/locks"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// GetLk implements fuse.RawFileSystem, for F_GETLK. The reply contains the owner's process id only
// if the process uses this mount: on another machine the id would be meaningless.
func (f *handler) GetLk(cancel <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	return f.Do(OpGetlk, cancel, &in.InHeader, func(r *protocol.Request) error {
		file, l, err := f.files.lockOf(in)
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
func (f *handler) SetLk(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	return f.Do(OpSetlk, cancel, &in.InHeader, func(r *protocol.Request) error { return f.files.setLock(r, r, in, false) })
}

// SetLkw implements fuse.RawFileSystem, for F_SETLKW, F_OFD_SETLKW, and flock(2). It is the only
// request that any signal interrupts, as on a local file system. The kernel repeats it if the
// signal handler was installed with SA_RESTART.
func (f *handler) SetLkw(cancel <-chan struct{}, in *fuse.LkIn) fuse.Status {
	return f.Do(OpSetlkw, cancel, &in.InHeader, func(r *protocol.Request) error {
		ctx, end := locks.Interruptible(r)
		defer end()
		go func() {
			select {
			case <-cancel:
				end()
			case <-ctx.Done():
			}
		}()
		return f.files.setLock(ctx, r, in, true)
	})
}

func (t *fileTable) setLock(ctx context.Context, r *protocol.Request, in *fuse.LkIn, wait bool) error {
	file, l, err := t.lockOf(in)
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
		return protocol.ErrWouldBlock
	case fs.LockDeadlock:
		return protocol.ErrDeadlock
	case fs.LockFull:
		return protocol.ErrNoLocks
	}
	return fmt.Errorf("a lock is in state %d: %w", state, fs.ErrInternal)
}

// lockOf returns the file and the lock of a request. FUSE does not distinguish the locks of a
// process from OFD locks, but their owners have different numbers.
func (t *fileTable) lockOf(in *fuse.LkIn) (*file, fs.Lock, error) {
	l := fs.Lock{Kind: fs.LockRange, Owner: in.Owner, PID: in.Lk.Pid, Start: in.Lk.Start, End: min(in.Lk.End, fs.LockEnd),
		Type: fs.LockRead}
	if in.LkFlags&fuse.LK_FLOCK != 0 {
		l.Kind, l.Start, l.End = fs.LockFlock, 0, fs.LockEnd
	}
	if in.Lk.Typ == unix.F_WRLCK {
		l.Type = fs.LockWrite
	}
	if l.Start > l.End {
		return nil, l, fmt.Errorf("a lock on bytes %d to %d: %w", l.Start, l.End, fs.ErrInvalid)
	}
	file, err := t.Get(in.Fh)
	return file, l, err
}
