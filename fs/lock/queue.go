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

// grant grants waiting requests in the order in which they came, and returns their owners. After
// searchMax steps it wakes the requests that need a search instead, so that each gets its own call.
func (t *Table) grant(ino fs.Ino) (granted []owner) {
	if len(t.unreclaimed) > 0 || t.delegated[ino] != nil {
		return nil
	}
	i, left := t.inodes[ino], searchMax
	var last *holder // in the way of the request before; a crowd usually waits for one holder
	for at := 0; i != nil && at < len(i.queue); {
		w := i.queue[at]
		switch {
		case w.blocker.blocks(w):
		case last.blocks(w):
			w.blocker = last
		case left <= 0:
			t.wake(w)
			continue
		default:
			left -= len(i.holders)
			w.blocker, _, _ = t.conflict(w.owner, &w.lock)
		}
		if w.blocker != nil {
			at, last = at+1, w.blocker
			continue
		}
		held := t.held(w.owner, ino)
		if _, writes := held.Conflict(w.lock.Start, w.lock.End, fs.LockRead); writes && w.lock.Type == fs.LockRead {
			at = 0 // a write lock becomes a read lock, which earlier requests may wait for
		}
		if t.withinLimits(w.owner, held.setting(w.lock.Start, w.lock.End, w.lock.Type)) {
			t.hold(w.owner, w.since, &w.lock)
			granted = append(granted, w.owner)
		}
		t.wake(w)
	}
	return granted
}

// blocks reports whether h, which may be nil, has a lock that conflicts with a request.
func (h *holder) blocks(w *waiter) bool {
	if h == nil || h.kind != w.kind || h.owner == w.owner {
		return false
	}
	_, conflicts := h.held.Conflict(w.lock.Start, w.lock.End, w.lock.Type)
	return conflicts
}

// wake removes w from the queue and lets its mount repeat the call.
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
