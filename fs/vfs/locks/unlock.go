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
	done := make(chan fs.LockState, 1)
	if !m.background(&all, func(o *locktable.Owner) { done <- m.unlock(h.Inode, o, &all) }) {
		return 0, fs.ErrClosed
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.OpTimeout)
	defer cancel()
	select {
	case state := <-done:
		return state, nil
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.Canceled) { // the process was killed, which closes the file
			m.table.Closing(l.Ino)
			m.tasks.Go(func() {
				<-done
				m.table.Closed(all.Ino)
			})
		}
		return 0, fmt.Errorf("unlock inode %d: %w", l.Ino, fs.Unavailable(ctx.Err()))
	}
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

// unlock releases a range. The table forgets it after the data that was written under it is visible
// to others, and before a leader is asked to release it: from then on this mount does not rely on
// it.
func (m *Manager) unlock(n *writeback.Inode, o *locktable.Owner, l *fs.Lock) (state fs.LockState) {
	state = fs.LockGranted
	removed := false
	m.untilReply(o, func() error {
		if !removed {
			if !m.table.Holds(o, l.Start, l.End) {
				return nil
			}
			if err := m.shareWritten(m.life, n, o, l); err != nil {
				m.cfg.Logger.Warn("a lock cannot be released yet", "ino", n.Ino(), "err", err)
				return err
			}
			m.table.Remove(o, l.Start, l.End)
			removed = true
		}
		a, err := m.call(m.life, o, fs.LockCall{Action: fs.LockUnlock, Lock: *l}, func(fs.LockState) {})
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
			m.unlock(n, o, &all)
			m.table.Release(o)
		}
		n.ForgetMappings()
		m.client.Pins.Release(n.Ino())
		m.table.Closed(n.Ino())
		n.Release()
	}
	if !m.tasks.Go(unlockAll) {
		unlockAll() // the mount is being closed, so unlock sends nothing
	}
}
