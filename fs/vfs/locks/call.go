package locks

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/session"
)

// call decides a call about the locks of o here, if the leader has delegated that. Otherwise it
// makes the call until the leader gives a reply that counts: under the present session, while
// that is surely alive, from a leader that knew all locks (locktable.Accept). Then it calls apply
// with the reply. It returns after OpTimeout at the latest. After an error the outcome is unknown.
func (m *Manager) call(ctx context.Context, o *locktable.Owner, c fs.LockCall, apply func(fs.LockState)) (fs.LockAnswer, error) {
	return client.Bounded(ctx, m.client, func(ctx context.Context) (fs.LockAnswer, error) {
		wait := client.Backoff()
		pinned := false
		for {
			if m.cfg.Cache.Valid() {
				if a, ok := m.table.Decide(o, &c, apply); ok {
					return a, nil
				}
			}
			if err := m.cfg.Writer.CommitJournal(ctx, o.Ino()); err != nil { // the leader may not know the file yet
				return fs.LockAnswer{}, err
			}
			if _, recalled := m.table.Delegated(o.Ino()); recalled {
				if err := m.shareStores(ctx, o.Ino()); err != nil {
					return fs.LockAnswer{}, err
				}
			}
			generation, _ := m.table.Generation()
			s, err := m.client.SessionFor(ctx)
			if err != nil {
				return fs.LockAnswer{}, err
			}
			a, counts, err := m.callOnce(ctx, s, generation, o, c, apply)
			switch {
			case errors.Is(err, fs.ErrFenced):
				m.client.Fenced(s)
				continue
			case errors.Is(err, fs.ErrAccess) && !pinned: // the keepalive that reports the pin may be on its way
				pinned = true
				if _, err := m.client.ReportPin(ctx, o.Ino()); err != nil {
					return fs.LockAnswer{}, fs.StaleIfGone(err)
				}
				continue
			case err != nil:
				return fs.LockAnswer{}, err
			case counts:
				return a, nil
			}
			_ = wait.Sleep(ctx)
			if ctx.Err() != nil {
				return fs.LockAnswer{}, fmt.Errorf("the leader does not know all locks yet, "+
					"or the mount of a holder does not answer: %w", fs.Unavailable(ctx.Err()))
			}
		}
	})
}

// callOnce makes a call to the leader, and reports whether the reply counts.
func (m *Manager) callOnce(ctx context.Context, s *session.Session, generation uint64, o *locktable.Owner, what fs.LockCall,
	apply func(fs.LockState)) (a fs.LockAnswer, counts bool, err error) {
	select {
	case m.table.Calls <- struct{}{}:
		defer func() { <-m.table.Calls }()
	case <-ctx.Done():
		return fs.LockAnswer{}, false, ctx.Err()
	}
	c := m.table.BeginCall(what)
	defer m.table.EndCall(c)
	confirmAlone := m.cfg.Cache.BeginOpenersCheck(o.Ino())
	a, err = m.cfg.Meta.Lock(ctx, s.Session, &c.LockCall)
	if err != nil || a.State == fs.LockLater || a.State == fs.LockStale || !m.cfg.Cache.Valid() {
		return a, false, err
	}
	counts = m.table.Accept(generation, s, o, c, &a, apply)
	// A new leader grants requests only after the mounts have reported their pins.
	isRequest := c.Action == fs.LockTry || c.Action == fs.LockWait
	if counts && isRequest && a.State == fs.LockGranted && !a.OpenElsewhere {
		confirmAlone()
	}
	return a, counts, nil
}

// ReturnDelegations lets the leader decide about the locks of some files again. That ends in the
// background.
func (m *Manager) ReturnDelegations(inos []fs.Ino) {
	for _, ino := range inos {
		m.table.Recalled(ino)
		nothing := noLock(ino)
		m.background(&nothing, func(o *locktable.Owner) {
			if o.Begin(m.life) == nil {
				defer o.End()
				m.untilDone(func() error { return m.callForNothing(m.life, o) })
			}
		})
	}
}

// callForNothing makes a call to the leader that changes no lock. o is the owner of a noLock.
func (m *Manager) callForNothing(ctx context.Context, o *locktable.Owner) error {
	_, err := m.cancelNothing(ctx, o)
	return err
}

func (m *Manager) cancelNothing(ctx context.Context, o *locktable.Owner) (fs.LockAnswer, error) {
	ticket, _ := m.table.NewTicket()
	defer m.table.DropTicket(ticket)
	return m.call(ctx, o, fs.LockCall{Action: fs.LockCancel, Ticket: ticket, Lock: noLock(o.Ino())}, func(fs.LockState) {})
}

// IsOpenElsewhere reports whether another session has pinned a file. The leader must know this mount's pin.
func (m *Manager) IsOpenElsewhere(ctx context.Context, ino fs.Ino) (bool, error) {
	nothing := noLock(ino)
	o := m.table.Use(&nothing)
	defer m.table.Release(o)
	if err := o.Begin(ctx); err != nil {
		return false, err
	}
	defer o.End()
	a, err := m.cancelNothing(ctx, o)
	return a.OpenElsewhere, err
}

// untilDone repeats a step until it succeeds, or the mount is closed.
func (m *Manager) untilDone(try func() error) {
	wait := client.Backoff()
	for m.life.Err() == nil && !m.tasks.Stopped() {
		if try() == nil {
			return
		}
		_ = wait.Sleep(m.life)
	}
}
