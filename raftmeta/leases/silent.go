package leases

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/lease"
)

// The leader keeps a courteous session that is silent until a call needs one of its leases. This file
// tells the leader which calls do.

// urgency says what a request does about a session that does not release its lease.
type urgency uint8

const (
	required     urgency = iota // it needs the lease
	unlessSilent                // it needs the lease, but goes on without if the holder is silent
	optional                    // it goes on without after a moment, or at once if the holder is silent
)

// waiter is a caller whose request is not decided yet.
type waiter struct {
	wake chan struct{} // closed when it is
	urgency
}

// Need is a call that cannot go on until a session releases a lease, or reclaims its leases.
type Need struct {
	By   fs.SessionID // 0: a call without a session
	Ino  fs.Ino
	Held fs.LeaseMode // by the session that is waited for; LeaseNone: it has yet to reclaim its leases
}

// SetSilent says whether a courteous session has been silent for longer than its mount uses its
// leases. Settle and List do not wait for such a session.
func (m *Manager) SetSilent(s fs.SessionID, silent bool) {
	_ = m.do(func() error {
		if !silent || m.sessions[s] == nil {
			delete(m.silent, s)
			return nil
		}
		m.silent[s] = true
		for r, w := range m.waiters {
			if w.urgency != required && !r.Decided() && m.isHeldBySilent(r.Ino, r.Session) {
				m.table.Cancel(r)
				m.wake(r)
			}
		}
		return nil
	})
}

// isHeldBySilent reports whether a silent session other than caller holds the exclusive lease on an
// inode. mu is held.
func (m *Manager) isHeldBySilent(ino fs.Ino, caller fs.SessionID) bool {
	if len(m.silent) == 0 {
		return false
	}
	holder := m.table.ExclusiveHolder(ino)
	return holder != caller && m.silent[holder]
}

// Needed returns a channel that has a token when a call has begun to wait for a silent session.
func (m *Manager) Needed() <-chan struct{} { return m.need }

// announceNeed is called for a request that begins to wait. mu is held.
func (m *Manager) announceNeed(r *lease.Request, u urgency) {
	isSilent := func(s fs.SessionID) bool { return m.silent[s] }
	if u != optional && len(m.silent) > 0 && slices.ContainsFunc(m.table.Blockers(r), isSilent) {
		broadcast.Notify(m.need)
	}
}

// Needs returns what calls of other sessions wait for now, for each of some sessions. A revocation
// for which nobody waits any more is no need.
func (m *Manager) Needs(of map[fs.SessionID]bool) map[fs.SessionID][]Need {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.needs(of)
}

func (m *Manager) needs(of map[fs.SessionID]bool) map[fs.SessionID][]Need {
	all := map[fs.SessionID][]Need{}
	for r, w := range m.waiters {
		if w.urgency == optional {
			continue
		}
		for _, s := range m.table.Blockers(r) {
			if of[s] {
				all[s] = append(all[s], Need{By: r.Session, Ino: r.Ino, Held: m.table.Holds(s, r.Ino)})
			}
		}
	}
	return all
}

// TakeShared removes shared leases of a silent session; see lease.Table.TakeShared.
func (m *Manager) TakeShared(s fs.SessionID, inos []fs.Ino) {
	_ = inSteps(m, s, inos, func(ino fs.Ino) error { // an error: it has ended, and holds nothing any more
		m.table.TakeShared(s, ino)
		m.acknowledged(s, m.sessions[s], ino)
		return nil
	})
}

// Forgive lets the time for a session's recalls begin anew, unless a call waits for the session. The
// leader calls it before a courteous session attaches: its recalls may be hours old.
func (m *Manager) Forgive(s fs.SessionID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	one := m.sessions[s]
	if one == nil || len(one.asked) == 0 || len(m.needs(map[fs.SessionID]bool{s: true})) > 0 {
		return
	}
	now := m.clock.Now()
	for ino, a := range one.asked {
		one.asked[ino] = asked{seq: a.seq, first: now, moved: now, last: now}
	}
}

// TakeAll removes the leases of a suspended session, also those that it has yet to reclaim.
func (m *Manager) TakeAll(s fs.SessionID) {
	var inos []fs.Ino
	_ = m.do(func() error { // an error: the term has ended
		m.table.Told(s)
		inos = m.table.Leases(s)
		return nil
	})
	_ = inSteps(m, s, inos, func(ino fs.Ino) error { // an error: it has ended, and holds nothing any more
		m.table.TakeAway(s, ino)
		m.acknowledged(s, m.sessions[s], ino)
		return nil
	})
	m.finish()
}

// Restore grants a suspended session the leases for its work. Its next Attach sends their recalls.
func (m *Manager) Restore(ctx context.Context, s fs.SessionID, limit time.Duration, work []fs.Base) error {
	if err := m.Attach(s, limit, func([]fs.Revocation) {}); err != nil {
		return err
	}
	for _, mode := range []fs.LeaseMode{fs.LeaseExclusive, fs.LeaseShared, fs.LeaseNone} {
		var inos []fs.Ino
		for _, b := range work {
			if b.Mode == mode {
				inos = append(inos, b.Ino)
			}
		}
		got, err := m.Read(ctx, s, mode, inos...)
		if err != nil {
			return err
		}
		if mode > fs.LeaseNone && len(got) < len(inos) {
			return fmt.Errorf("other sessions are changing what session %d has cached: %w", s, fs.ErrUnavailable)
		}
	}
	return nil
}
