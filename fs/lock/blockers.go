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

// Withdraw removes a session's requests from the queues, so that none of them is granted. Its locks
// stay. If the mount repeats a request with its ticket, that is queued anew.
func (t *Table) Withdraw(s fs.SessionID) {
	if e := t.sessions[s]; e != nil {
		for _, w := range e.waits {
			t.dequeue(w)
		}
	}
}
