package lock

import (
	"maps"
	"slices"

	"dfs/fs"
)

// serve grants all waiting requests for an inode that can be granted, and wakes their callers.
//
// A grant can create a deadlock, if the owner waits for another lock at the same time (with another
// thread). Then serve also wakes the callers that are part of the deadlock. They repeat their call
// and get LockDeadlock. granted lists owners that got a lock just before.
func (t *Table) serve(ino fs.Ino, granted ...owner) {
	granted = append(granted, t.grant(ino)...)
	left := searchMax
	for _, o := range granted { // a new deadlock includes one of them
		if slices.ContainsFunc(t.waits[o], func(w *waiter) bool { return t.deadlocked(w, &left) }) {
			t.wakeDeadlocked(ino, &left)
			return
		}
	}
}

// grant grants waiting requests in the order in which they came, and returns their owners.
func (t *Table) grant(ino fs.Ino) (granted []owner) {
	if len(t.unreclaimed) > 0 || t.delegated[ino] != nil {
		return nil
	}
	for w := t.first(ino); w != nil; w = t.first(ino) {
		if t.withinLimits(w.owner, ino, t.held(w.owner, ino).Set(w.lock.Start, w.lock.End, w.lock.Type)) {
			t.hold(w.owner, w.since, &w.lock)
			granted = append(granted, w.owner)
		}
		t.wake(w)
	}
	return granted
}

// first returns the first waiting request without a conflict; nil if there is none.
func (t *Table) first(ino fs.Ino) *waiter {
	if i := t.inodes[ino]; i != nil {
		for _, w := range i.queue {
			if _, _, busy := t.conflict(w.owner, &w.lock); !busy {
				return w
			}
		}
	}
	return nil
}

// wake removes w from the queue and lets its mount repeat the call. The reply to that is
// LockGranted, or LockFull if there are too many locks.
func (t *Table) wake(w *waiter) {
	t.dequeue(w)
	t.woken = append(t.woken, Wake{w.session, w.ticket})
}

// serveAll is serve for several inodes, which must be sorted.
func (t *Table) serveAll(inos []fs.Ino) {
	if len(t.unreclaimed) > 0 {
		return
	}
	for _, ino := range inos {
		t.grant(ino)
	}
	left := searchMax
	for _, ino := range inos {
		t.wakeDeadlocked(ino, &left)
	}
}

// endGrace serves all inodes when the last session has reclaimed its locks.
func (t *Table) endGrace() { t.serveAll(slices.Sorted(maps.Keys(t.inodes))) }
