package locktable

import (
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/session"
)

// IsSettled reports whether the outcome of all requests is known, and no lock is being released.
func (t *Table) IsSettled() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, owners := range t.owners {
		for _, o := range owners {
			if o.users > 0 {
				return false
			}
		}
	}
	return true
}

// Save returns the locks for the next process of the session, after IsSettled. ids has the number of
// each handle.
func (t *Table) Save(ids map[Handle]uint64) ledger.Locks {
	t.mu.Lock()
	defer t.mu.Unlock()
	saved := ledger.Locks{Call: t.seq + ledger.NumbersSkipped, Ticket: t.ticket + ledger.NumbersSkipped, Died: t.died}
	for _, owners := range t.owners {
		for _, o := range owners {
			if len(o.held) == 0 {
				continue
			}
			owner := ledger.LockOwner{Held: o.reclaimable(true), Shared: o.shared, FdClosed: o.fdClosed}
			for h := range o.handles {
				owner.Handles = append(owner.Handles, ids[h])
			}
			saved.Owners = append(saved.Owners, owner)
		}
	}
	for ino, d := range t.delegations {
		saved.Delegations = append(saved.Delegations, ledger.Delegation{Ino: ino, Call: d.seq, Recalled: d.recalled})
	}
	return saved
}

// Restore fills an empty table with the result of Save. The delegations are ending: the first call about
// a file, or the first keepalive, tells the leader its locks.
func (t *Table) Restore(s *session.Session, saved *ledger.Locks, handles map[uint64]Handle) {
	for _, owner := range saved.Owners {
		o := t.Use(&owner.Held[0])
		t.mu.Lock()
		o.session, o.pid, o.shared, o.fdClosed = s, owner.Held[0].PID, owner.Shared, owner.FdClosed
		for _, l := range owner.Held {
			t.setHeld(o, o.held.Set(l.Start, l.End, l.Type))
		}
		for _, id := range owner.Handles {
			if h, ok := handles[id]; ok {
				t.addHandle(o, h)
			}
		}
		t.mu.Unlock()
		t.Release(o)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seq, t.ticket, t.died = saved.Call, saved.Ticket, saved.Died
	for _, d := range saved.Delegations {
		t.delegations[d.Ino] = &delegation{session: s, seq: d.Call, ending: true, recalled: d.Recalled}
	}
}
