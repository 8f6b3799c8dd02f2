package locks

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/writeback"
)

// Unlock releases the locks of l.Owner within l's range; see vfs.Handle.Unlock. l.Ino is the inode
// of h.
func (m *Manager) Unlock(ctx context.Context, h *Handle, l fs.Lock) (fs.LockState, error) {
	o := m.table.Find(&l)
	if o == nil {
		return fs.LockGranted, nil
	}
	defer m.table.Release(o)
	all := l // l itself stays on the stack: mostly there are no locks
	if m.unlockHere(h.Inode, o, &all) {
		return fs.LockGranted, nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.OpTimeout)
	defer cancel()
	unconfirmed := m.confirmHeld(ctx, o, &all)
	done := make(chan fs.LockState, 1)
	if !m.background(&all, func(o *locktable.Owner) { done <- m.release(h.Inode, o, fs.LockUnlock, &all) }) {
		return 0, fs.ErrClosed
	}
	select {
	case state := <-done:
		return state, unconfirmed
	case <-ctx.Done():
		// The release may not have begun yet, or the process was killed, which closes the file.
		if unconfirmed != nil || errors.Is(ctx.Err(), context.Canceled) {
			m.delayRequests(l.Ino, done)
		}
		return 0, fmt.Errorf("unlock inode %d: %w", l.Ino, fs.Unavailable(ctx.Err()))
	}
}

// confirmHeld returns nil if no other mount can have had the owner's locks within l so far. A mount
// that is away learns that only when it is back, and only for the locks that are still in its table.
func (m *Manager) confirmHeld(ctx context.Context, o *locktable.Owner, l *fs.Lock) error {
	losses := m.table.Losses()
	if m.cfg.Cache.Valid() || !m.table.Holds(o, l.Start, l.End) {
		return nil
	}
	nothing := noLock(l.Ino)
	nobody := m.table.Use(&nothing)
	defer m.table.Release(nobody)
	err := m.callForNothing(ctx, nobody)
	if err == nil && !m.table.Holds(o, l.Start, l.End) && losses != m.table.Losses() {
		err = errLost
	}
	if err != nil {
		return fmt.Errorf("unlock inode %d: %w", l.Ino, err)
	}
	return nil
}

// downgrade turns the write locks of l.Owner within l's range into read locks. That cannot fail. When ctx
// ends, or after OpTimeout, it continues in the background.
func (m *Manager) downgrade(ctx context.Context, n *writeback.Inode, l *fs.Lock) {
	done := make(chan fs.LockState, 1)
	if !m.background(l, func(o *locktable.Owner) { done <- m.release(n, o, fs.LockDowngrade, l) }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.OpTimeout)
	defer cancel()
	select {
	case <-done:
	case <-ctx.Done():
		m.delayRequests(l.Ino, done)
	}
}

// delayRequests makes requests for locks on a file wait until a release is done.
func (m *Manager) delayRequests(ino fs.Ino, done <-chan fs.LockState) {
	m.table.Closing(ino)
	m.tasks.Go(func() {
		<-done
		m.table.Closed(ino)
	})
}

// unlockHere releases a range if that needs neither a flush nor the leader. Otherwise it does
// nothing, and returns false. Databases unlock several times in each transaction.
func (m *Manager) unlockHere(n *writeback.Inode, o *locktable.Owner, l *fs.Lock) bool {
	if !o.TryBegin() {
		return false
	}
	defer o.End()
	return m.hasSharedAll(n, o, l) && m.cfg.Cache.Valid() && m.table.UnlockHere(o, l)
}

// release unlocks or downgrades a range. The table forgets the lock after the data that was written under
// it is visible to others, and before a leader is asked to release it: from then on this mount does not
// rely on it.
func (m *Manager) release(n *writeback.Inode, o *locktable.Owner, action fs.LockAction, l *fs.Lock) fs.LockState {
	if o.Begin(m.life) != nil {
		return fs.LockGranted
	}
	defer o.End()
	if !m.forget(n, o, action, l) {
		return fs.LockGranted
	}
	return m.tell(o, action, l)
}

// forget is the first step of release. It reports whether the table had a lock within l.
func (m *Manager) forget(n *writeback.Inode, o *locktable.Owner, action fs.LockAction, l *fs.Lock) (held bool) {
	m.untilDone(func() error {
		if !m.table.Holds(o, l.Start, l.End) {
			return nil
		}
		if action == fs.LockUnlock || !m.hasSharedAll(n, o, l) {
			if err := m.shareWritten(m.life, n, o, l); err != nil {
				m.cfg.Logger.Warn("a lock cannot be released yet", "ino", n.Ino(), "err", err)
				return err
			}
		}
		if held = true; action == fs.LockUnlock {
			m.table.Remove(o, l.Start, l.End)
		} else {
			m.table.Lower(o, l.Start, l.End)
		}
		return nil
	})
	return held
}

// tell is the second step of release.
func (m *Manager) tell(o *locktable.Owner, action fs.LockAction, l *fs.Lock) fs.LockState {
	state := fs.LockGranted
	m.untilDone(func() error {
		a, err := m.call(m.life, o, fs.LockCall{Action: action, Lock: *l}, func(fs.LockState) {})
		if err == nil {
			state = a.State
		}
		return err
	})
	return state
}

// Close is called when a handle is closed for good, while its inode is still pinned. In the
// background it releases the locks that were taken through this handle only: flocks, and locks of
// the open file description.
func (m *Manager) Close(h *Handle) {
	n, owners := h.Inode, m.table.Close(h)
	if owners == nil {
		n.ForgetMappings()
		return
	}
	m.client.Pins.HoldAgain(n.Ino()) // while it has locks
	n.Retain()                       // until its mappings are forgotten
	unlockAll := func() {
		for _, o := range owners {
			all := o.All()
			m.release(n, o, fs.LockUnlock, &all)
			m.table.Release(o)
		}
		n.ForgetMappings()
		m.client.Pins.Release(n.Ino())
		m.table.Closed(n.Ino())
		n.Release()
	}
	if !m.tasks.Go(unlockAll) {
		unlockAll() // the mount is being closed, so release sends nothing
	}
}
