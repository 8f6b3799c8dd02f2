package lock

import (
	"iter"
	"maps"
	"slices"

	"dfs/fs"
)

// Obstacles returns the other sessions on which the outcome of a request of session s depends: the
// one to which the inode is delegated, or else those with conflicting locks, or else those that have
// yet to reclaim their locks. There are none while s itself has yet to reclaim its locks.
func (t *Table) Obstacles(s fs.SessionID, l *fs.Lock) (list []fs.SessionID) {
	if _, waiting := t.unreclaimed[s]; waiting {
		return nil
	}
	if d := t.delegated[l.Ino]; d != nil && d.Session != s {
		return []fs.SessionID{d.Session}
	}
	if _, _, busy := t.conflict(ownerOf(s, l), l); !busy {
		return slices.Collect(maps.Keys(t.unreclaimed))
	}
	for _, h := range t.inodes[l.Ino].holders {
		if _, conflicts := h.held.Conflict(l.Start, l.End, l.Type); conflicts && h.kind == l.Kind && h.session != s {
			list = append(list, h.session)
		}
	}
	return list
}

// HasLocks reports whether the table knows a lock of a session on an inode.
func (t *Table) HasLocks(s fs.SessionID, ino fs.Ino) bool {
	i := t.inodes[ino]
	return i != nil && slices.ContainsFunc(i.holders, func(h *holder) bool { return h.session == s })
}

// Waiting yields all requests in the queues, with their sessions. The caller must not change the
// table meanwhile.
func (t *Table) Waiting() iter.Seq2[fs.SessionID, *fs.Lock] {
	return func(yield func(fs.SessionID, *fs.Lock) bool) {
		for o, list := range t.waits {
			for _, w := range list {
				if !yield(o.session, &w.lock) {
					return
				}
			}
		}
	}
}

// WaitingFor is Waiting with at most one request for each of some sessions: the first that waits for
// it next. It ends with the first request that waits only for the end of the grace period.
func (t *Table) WaitingFor(sessions map[fs.SessionID]bool) iter.Seq2[fs.SessionID, *fs.Lock] {
	return func(yield func(fs.SessionID, *fs.Lock) bool) {
		inos, seen := map[fs.Ino]bool{}, map[fs.SessionID]bool{}
		for _, l := range t.Waiting() {
			inos[l.Ino] = true
		}
		for _, ino := range slices.Sorted(maps.Keys(inos)) {
			for _, w := range t.inodes[ino].queue {
				next := t.awaited(w)
				if seen[next] || next == w.session || next != 0 && !sessions[next] {
					continue
				}
				seen[next] = true
				if !yield(w.session, &w.lock) || next == 0 { // nothing is granted during the grace period
					return
				}
			}
		}
	}
}

// awaited returns a session that is in the way of a request, or 0.
func (t *Table) awaited(w *waiter) fs.SessionID {
	if d := t.delegated[w.lock.Ino]; d != nil {
		return d.Session
	}
	if !w.blocker.blocks(w) { // grant does not update it during the grace period
		w.blocker, _, _ = t.conflict(w.owner, &w.lock)
	}
	if w.blocker == nil {
		return 0
	}
	return w.blocker.session
}

// Count returns the number of locked ranges and waiting requests of a session.
func (t *Table) Count(s fs.SessionID) int {
	if e := t.sessions[s]; e != nil {
		return e.ranges + len(e.waits)
	}
	return 0
}

// Inodes yields the inodes on which a session holds a lock, waits for one, or decides about them. It may
// yield an inode several times.
func (t *Table) Inodes(s fs.SessionID) iter.Seq[fs.Ino] {
	return func(yield func(fs.Ino) bool) {
		e := t.sessions[s]
		if e == nil {
			return
		}
		for h := range e.holders {
			if !yield(h.ino) {
				return
			}
		}
		for _, w := range e.waits {
			if !yield(w.lock.Ino) {
				return
			}
		}
		maps.Keys(e.delegated)(yield)
	}
}

// Withdraw removes a session's requests from the queues, so that none of them is granted. Its locks
// stay. If the mount repeats a request with its ticket, that is queued anew.
func (t *Table) Withdraw(s fs.SessionID) {
	if e := t.sessions[s]; e != nil {
		for _, w := range e.waits {
			t.dequeue(w)
		}
	}
}
