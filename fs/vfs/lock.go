package vfs

import (
	"cmp"
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/locks"
)

// Lock requests a lock on the handle's file for l.Owner; l.Ino is set here. With wait it waits
// until the lock is granted or ctx ends. If the lock is granted at the moment when ctx ends, the
// caller has it, and there is no error. The state is LockGranted, LockBusy (without wait),
// LockDeadlock or LockFull. After an error the owner has the ranges that it had before, and the mount
// releases in the background what the leader may have granted. docs/guarantees.md has an exception for
// older leaders.
func (h *Handle) Lock(ctx context.Context, l fs.Lock, wait bool) (fs.LockState, error) {
	ctx = h.f.client.Begin(ctx)
	if err := h.usable(); err != nil {
		return 0, err
	}
	l.Ino = h.Ino()
	state, err := h.f.locks.Lock(ctx, &h.locks, &l, wait)
	if err != nil {
		return 0, fmt.Errorf("lock inode %d: %w", l.Ino, err)
	}
	return state, nil
}

// Unlock releases the locks of l.Owner within l's range; l.Type and l.Ino do not matter. Data that
// was written under a write lock is flushed first, so that the next owner sees it, on any mount.
// The lock is held until the flush has succeeded. If the data is lost instead, the lock is
// released, and fsync and close return the error.
// When ctx ends, or after OpTimeout (ErrUnavailable), Unlock continues in the background. The state
// is LockGranted, or LockFull if there are too many ranges to split one. ErrFenced: a lock was lost before.
func (h *Handle) Unlock(ctx context.Context, l fs.Lock) (fs.LockState, error) {
	l.Ino = h.Ino()
	state, err := h.f.locks.Unlock(ctx, &h.locks, l)
	return state, cmp.Or(err, h.LockLost())
}

// CloseLocks releases all record locks (fcntl) that an owner holds on the file. POSIX demands that
// when the owner closes any descriptor of it.
func (h *Handle) CloseLocks(ctx context.Context, owner uint64) error {
	_, err := h.Unlock(ctx, fs.Lock{Kind: fs.LockRange, Owner: owner, Type: fs.LockRead, End: fs.LockEnd})
	return err
}

// TestLock returns a lock of another owner that conflicts with l, and whether that owner is on this
// mount. ok is false if there is none.
func (h *Handle) TestLock(ctx context.Context, l fs.Lock) (conflict fs.Lock, own, ok bool, err error) {
	l.Ino = h.Ino()
	a, err := h.f.locks.Test(ctx, l)
	if err != nil {
		return fs.Lock{}, false, false, fmt.Errorf("test a lock of inode %d: %w", l.Ino, err)
	}
	return a.Conflict, a.Own, a.State == fs.LockBusy, nil
}

// LockLost returns an error if the user of the handle may rely on a lock that is lost: one that was
// taken through the handle or, if the handle may write, any lock of this mount since it was opened.
// Programs also guard a file with a lock on another one. The error stays until the handle is
// released.
func (h *Handle) LockLost() error {
	if h.failed.Load() {
		return lostEarlier(fmt.Sprintf("writes to inode %d, or locks, were lost while it was open; open it again", h.Ino()))
	}
	if h.writable() && h.lockLosses != h.f.lockTable.Losses() {
		return fmt.Errorf("inode %d was open for writing when this mount lost file locks: %w", h.Ino(), fs.ErrFenced)
	}
	return h.locks.Lost()
}

// lostEarlier is the error for the use of a handle after a loss. It counts as ErrFenced, but lacks that
// error's text, because the cause need not have been the end of a session.
type lostEarlier string

func (e lostEarlier) Error() string { return string(e) }
func (lostEarlier) Unwrap() error   { return fs.ErrFenced }

// SetLateWriteBack says that the front end's kernel may write back stores to a mapping after
// DropPages has returned. Then Lock returns LockFull for a file that programs have stored to, or that
// the caller may store to, while another mount has it open.
func (f *FS) SetLateWriteBack(mayStore locks.MayStore) { f.locks.SetLateWriteBack(mayStore) }
