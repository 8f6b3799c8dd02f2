package lease

import (
	"maps"
	"slices"

	"dfs/fs"
)

// Blockers returns the other sessions that a request waits for: they have yet to release a
// conflicting lease, or to reclaim their leases. There are none while the request's own session has
// yet to reclaim its leases, because these may be all that the request needs.
func (t *Table) Blockers(r *Request) (list []fs.SessionID) {
	if r.Decided() || t.Owes(r.Session) {
		return nil
	}
	i, needs, tolerates := t.inodes[r.Ino], Exclusive, None
	if r.isRead() || r.Kind == Stray {
		needs, tolerates = Shared, Shared
	}
	if t.mayConflict(i, r, needs) {
		list = slices.Collect(maps.Keys(t.unreclaimed))
	}
	for _, h := range i.holders {
		if h.session != r.Session && h.mode > tolerates {
			list = append(list, h.session)
		}
	}
	return list
}

// ExclusiveHolder returns the session that holds the exclusive lease on an inode, or 0.
func (t *Table) ExclusiveHolder(ino fs.Ino) fs.SessionID {
	if i := t.inodes[ino]; i != nil && len(i.holders) > 0 && i.holders[0].mode == Exclusive {
		return i.holders[0].session
	}
	return 0
}

// IsHeldByOthers reports whether a session other than s holds a lease on an inode.
func (t *Table) IsHeldByOthers(s fs.SessionID, ino fs.Ino) bool {
	i := t.inodes[ino]
	return i != nil && slices.ContainsFunc(i.holders, func(h holding) bool { return h.session != s })
}

// TakeShared removes a shared lease that its session has not released. The caller must know that the
// mount will treat the lease as void ([Holder.Lapse]).
func (t *Table) TakeShared(s fs.SessionID, ino fs.Ino) {
	if t.Holds(s, ino) == Shared {
		t.TakeAway(s, ino)
	}
}

// Leases returns the inodes on which a session holds a lease.
func (t *Table) Leases(s fs.SessionID) []fs.Ino {
	if own := t.sessions[s]; own != nil {
		return slices.Concat(own.leases[:]...)
	}
	return nil
}

// Revoke revokes a lease down to the mode keep, although no request waits for it.
func (t *Table) Revoke(s fs.SessionID, ino fs.Ino, keep Mode) {
	if h := t.holding(s, ino); h != nil {
		t.revoke(h, ino, keep)
		t.serve(ino)
	}
}

// TakeAway removes any lease of a suspended session.
func (t *Table) TakeAway(s fs.SessionID, ino fs.Ino) {
	if t.Holds(s, ino) > None {
		t.removeHolder(s, ino)
		t.serve(ino)
	}
}
