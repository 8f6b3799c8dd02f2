package locks

import (
	"context"

	"dfs/fs"
	"dfs/fs/lazycontext"
)

// When close(2) has returned, the file's locks must be in nobody's way. See DESIGN.md, "Closed
// files".

// DescriptorClosed is called for each close(2) of a descriptor of h. It may have been the last one.
func (m *Manager) DescriptorClosed(h *Handle) { m.table.DescriptorClosed(h) }

// awaitClosed waits until the locks are released of all files of an inode that were closed before.
func (m *Manager) awaitClosed(ctx context.Context, ino fs.Ino) error {
	ctx, cancel := lazycontext.WithTimeout(ctx, m.cfg.OpTimeout)
	defer cancel()
	if m.cfg.Queue != nil && m.table.MayBeClosed(ino) {
		if err := m.cfg.Queue.AwaitReleases(ctx, ino); err != nil {
			return fs.Unavailable(err)
		}
	}
	return m.table.AwaitClosed(ctx, ino)
}

// AnswerChecks replies to the lock checks of an event (fs.Event.LockChecks), in the background. If
// a reply is lost, the leader asks again.
func (m *Manager) AnswerChecks(inos []fs.Ino, number uint64) {
	s := m.client.Session()
	if s == nil {
		return
	}
	for _, ino := range inos {
		m.tasks.Go(func() {
			ctx, cancel := context.WithTimeout(m.life, m.localTimeout())
			defer cancel()
			err := m.awaitClosed(ctx, ino)
			if err == nil {
				_, err = m.cfg.Meta.Lock(ctx, s.Session, &fs.LockCall{Action: fs.LockChecked, Ticket: number, Lock: noLock(ino)})
			}
			if err != nil {
				m.cfg.Logger.Debug("a lock check is not answered", "ino", ino, "err", err)
			}
		})
	}
}

// noLock is for calls that are about an inode, and about no owner.
func noLock(ino fs.Ino) fs.Lock {
	return fs.Lock{Ino: ino, Kind: fs.LockFlock, Type: fs.LockRead, End: fs.LockEnd}
}
