package vfs

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/locktable"
)

// Unlock releases the locks of l.Owner within l's range; l.Type and l.Ino do not matter. Data that
// was written under a write lock is flushed first, so that the next owner sees it, on any mount.
// The lock stays until that has worked, or until the data is lost, which fsync and close report.
// When ctx ends, or after OpTimeout (ErrUnavailable), Unlock continues in the background. The state
// is LockGranted, or LockFull if there are too many ranges to split one.
func (h *Handle) Unlock(ctx context.Context, l fs.Lock) (fs.LockState, error) {
	f := h.f
	l.Ino = h.n.ino
	o := f.locks.Find(&l)
	if o == nil {
		return fs.LockGranted, nil
	}
	all := l // l itself stays on the stack: mostly there are no locks
	if f.unlockHere(h.n, o, &all) {
		f.locks.Release(o)
		return fs.LockGranted, nil
	}
	done := make(chan fs.LockState, 1)
	running := f.spawn(func() {
		defer f.locks.Release(o)
		done <- f.unlock(h.n, o, &all)
	})
	if !running {
		f.locks.Release(o)
		return 0, fs.ErrClosed
	}
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	select {
	case state := <-done:
		return state, nil
	case <-ctx.Done():
		return 0, fmt.Errorf("unlock inode %d: %w", l.Ino, fs.Unavailable(ctx.Err()))
	}
}

// unlockHere releases a range if that needs neither a flush nor the leader. Otherwise it does
// nothing, and returns false. Databases unlock several times in each transaction.
func (f *FS) unlockHere(n *inode, o *locktable.Owner, l *fs.Lock) bool {
	if !o.TryBegin() {
		return false
	}
	defer o.End()
	return f.hasSharedAll(n, o, l) && f.leases.areValid() && f.locks.UnlockHere(o, l)
}

// CloseLocks releases all record locks (fcntl) that an owner holds on the file. POSIX demands that
// when the owner closes any descriptor of it.
func (h *Handle) CloseLocks(ctx context.Context, owner uint64) error {
	_, err := h.Unlock(ctx, fs.Lock{Kind: fs.LockRange, Owner: owner, Type: fs.LockRead, End: fs.LockEnd})
	return err
}

// unlock releases a range. The table forgets it after the data that was written under it is visible
// to others, and before a leader is asked to release it: from then on this mount does not rely on
// it.
func (f *FS) unlock(n *inode, o *locktable.Owner, l *fs.Lock) (state fs.LockState) {
	state = fs.LockGranted
	removed := false
	f.untilAnswered(o, func() error {
		if !removed {
			if !f.locks.Holds(o, l.Start, l.End) {
				return nil
			}
			if err := f.shareWritten(n, o, l); err != nil {
				f.log.Warn("a lock cannot be released yet", "ino", n.ino, "err", err)
				return err
			}
			f.locks.Remove(o, l.Start, l.End)
			removed = true
		}
		a, err := f.lockCall(f.life, o, fs.LockCall{Action: fs.LockUnlock, Lock: *l}, func(fs.LockState) {})
		if err == nil {
			state = a.State
		}
		return err
	})
	return state
}

// releaseLocks is called when a handle is closed for good. In the background it releases the locks
// that were taken through this handle only. These are flocks and locks of the open file
// description; those of a process were released by CloseLocks.
func (f *FS) releaseLocks(h *Handle) {
	owners := f.locks.Close(h)
	if owners == nil {
		h.n.forgetMappings(f)
		return
	}
	f.pins.HoldAgain(h.n.ino) // while it has locks
	f.table.again(h.n)        // until its mappings are forgotten
	if f.spawn(func() {
		defer f.unhold(h.n)
		defer f.locks.Closed(h.n.ino)
		defer h.n.forgetMappings(f)
		for _, o := range owners {
			all := o.All()
			f.unlock(h.n, o, &all)
			f.locks.Release(o)
		}
	}) {
		return
	}
	f.unhold(h.n)
	for _, o := range owners { // the mount is being closed, and its session with it
		f.locks.Release(o)
	}
	f.locks.Closed(h.n.ino)
}

// TestLock returns a lock of another owner that conflicts with l, and whether that owner is on this
// mount. ok is false if there is none.
func (h *Handle) TestLock(ctx context.Context, l fs.Lock) (conflict fs.Lock, own, ok bool, err error) {
	l.Ino = h.n.ino
	o := h.f.locks.Use(&l)
	defer h.f.locks.Release(o)
	err = h.f.awaitClosedLocks(ctx, l.Ino)
	var a fs.LockAnswer
	if err == nil {
		a, err = h.f.lockCall(ctx, o, fs.LockCall{Action: fs.LockTest, Lock: l}, func(fs.LockState) {})
	}
	if err != nil {
		return fs.Lock{}, false, false, fmt.Errorf("test a lock of inode %d: %w", l.Ino, err)
	}
	return a.Conflict, a.Own, a.State == fs.LockBusy, nil
}
