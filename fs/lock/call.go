package lock

import (
	"slices"

	"dfs/fs"
)

// Do executes one call of a live session. at is the time by the leader's clock. A repeated call
// gets its first reply again.
func (t *Table) Do(s fs.SessionID, at fs.Time, c *fs.LockCall) fs.LockAnswer {
	if c.Action == fs.LockTest && c.Returns == 0 {
		return t.test(s, &c.Lock)
	}
	if _, waiting := t.unreclaimed[s]; waiting {
		// The session might reclaim later what it unlocks now.
		return fs.LockAnswer{State: fs.LockLater}
	}
	e := t.session(s)
	if a, ok := e.admit(c); !ok {
		return a
	}
	t.called(s, at, c)
	if c.Action == fs.LockTest {
		return t.test(s, &c.Lock)
	}
	a := fs.LockAnswer{State: t.act(ownerOf(s, &c.Lock), at, c)}
	if a.State != fs.LockLater {
		e.replies[c.Seq] = a
	}
	a.Delegated = t.delegate(s, c, a.State) // not with the reply to a repetition
	return a
}

// admit returns true if the call must be executed, and otherwise its reply. It also forgets the
// replies to all earlier calls that the mount no longer lists in c.Open.
func (e *session) admit(c *fs.LockCall) (fs.LockAnswer, bool) {
	if c.Seq <= e.top {
		if a, ok := e.replies[c.Seq]; ok {
			return a, false
		}
		if _, ok := e.open[c.Seq]; !ok {
			return fs.LockAnswer{State: fs.LockStale}, false
		}
		return fs.LockAnswer{}, true
	}
	before := e.top
	e.top = c.Seq
	open := make(map[uint64]struct{}, len(c.Open)+1)
	open[c.Seq] = struct{}{} // after LockLater the mount repeats the call
	for _, seq := range c.Open {
		if _, ok := e.open[seq]; ok || seq > before && seq < c.Seq {
			open[seq] = struct{}{}
		}
	}
	e.open = open
	for seq := range e.replies {
		if _, ok := open[seq]; !ok {
			delete(e.replies, seq)
		}
	}
	return fs.LockAnswer{}, true
}

func (t *Table) act(o owner, at fs.Time, c *fs.LockCall) fs.LockState {
	l := &c.Lock
	switch c.Action {
	case fs.LockTry:
		return t.try(o, at, l)
	case fs.LockWait:
		return t.wait(o, at, l, c.Ticket)
	case fs.LockUnlock:
		return t.unlock(o, l)
	case fs.LockDowngrade:
		return t.downgrade(o, l)
	case fs.LockCancel:
		return t.cancel(o, l, c.Ticket)
	}
	return fs.LockStale
}

// try grants l if there is no conflict.
func (t *Table) try(o owner, at fs.Time, l *fs.Lock) fs.LockState {
	if t.delegated[l.Ino] != nil { // to another session: this one has just called
		return fs.LockLater
	}
	held := t.held(o, l.Ino)
	if held.Covers(l.Start, l.End, l.Type) {
		return fs.LockGranted
	}
	if l.Kind == fs.LockFlock && t.unlockRange(o, l.Ino, 0, fs.LockEnd) {
		// flock(2): converting a lock removes the old one first, and another owner may get the
		// lock.
		t.serve(l.Ino)
	}
	if _, _, busy := t.conflict(o, l); busy {
		return fs.LockBusy
	}
	if len(t.unreclaimed) > 0 {
		return fs.LockLater
	}
	if !t.withinLimits(o, t.held(o, l.Ino).setting(l.Start, l.End, l.Type)) {
		return fs.LockFull
	}
	t.hold(o, at, l)
	t.serve(l.Ino, o) // a write lock may have become a read lock
	return fs.LockGranted
}

// wait is try, but adds a request that conflicts to the queue. If the ticket waits already, it
// returns LockQueued again.
func (t *Table) wait(o owner, at fs.Time, l *fs.Lock, ticket uint64) fs.LockState {
	e := t.session(o.session)
	if e.waits[ticket] != nil {
		return fs.LockQueued
	}
	if state := t.try(o, at, l); state != fs.LockBusy && state != fs.LockLater {
		return state
	}
	w, left := &waiter{owner: o, ticket: ticket, since: at, lock: *l}, searchMax
	if t.deadlocked(w, &left) {
		return fs.LockDeadlock
	}
	if len(e.waits) >= fs.LockWaitsMax {
		return fs.LockFull
	}
	w.blocker, _, _ = t.conflict(o, l)
	e.waits[ticket] = w
	t.waits[o] = append(t.waits[o], w)
	i := t.inode(l.Ino)
	i.queue = append(i.queue, w)
	return fs.LockQueued
}

func (t *Table) unlock(o owner, l *fs.Lock) fs.LockState {
	if held := t.held(o, l.Ino); held != nil && !t.withinLimits(o, held.clearing(l.Start, l.End)) {
		return fs.LockFull
	}
	if t.unlockRange(o, l.Ino, l.Start, l.End) {
		t.serve(l.Ino)
	}
	return fs.LockGranted
}

// downgrade refuses only a session that ignores its limit. The mount has checked that limit, and cannot
// take a downgrade back.
func (t *Table) downgrade(o owner, l *fs.Lock) fs.LockState {
	h := t.holder(o, l.Ino)
	if h == nil {
		return fs.LockGranted
	}
	e := h.held.lowering(l.Start, l.End)
	if t.session(o.session).ranges+e.growth() > fs.LocksMax {
		return fs.LockFull
	}
	t.editRanges(h, e)
	t.serve(l.Ino)
	return fs.LockGranted
}

// cancel removes a request from the queue. It returns LockGranted if the owner holds the lock,
// because the request was granted before or for another reason.
func (t *Table) cancel(o owner, l *fs.Lock, ticket uint64) fs.LockState {
	if w := t.session(o.session).waits[ticket]; w != nil {
		t.dequeue(w)
		return fs.LockBusy
	}
	if t.held(o, l.Ino).Covers(l.Start, l.End, l.Type) {
		return fs.LockGranted
	}
	return fs.LockBusy
}

func (t *Table) dequeue(w *waiter) {
	delete(t.session(w.session).waits, w.ticket)
	t.waits[w.owner] = slices.DeleteFunc(t.waits[w.owner], func(x *waiter) bool { return x == w })
	if len(t.waits[w.owner]) == 0 {
		delete(t.waits, w.owner)
	}
	i := t.inodes[w.lock.Ino]
	at := slices.Index(i.queue, w)
	copy(i.queue[1:], i.queue[:at]) // most requests leave near the front
	i.queue[0], i.queue = nil, i.queue[1:]
	t.removeUnused(w.lock.Ino)
}

// test returns a lock that conflicts with l.
func (t *Table) test(s fs.SessionID, l *fs.Lock) fs.LockAnswer {
	if d := t.delegated[l.Ino]; d != nil && d.Session != s {
		return fs.LockAnswer{State: fs.LockLater}
	}
	if h, r, busy := t.conflict(ownerOf(s, l), l); busy {
		return fs.LockAnswer{State: fs.LockBusy, Conflict: h.lock(l.Ino, r), Own: h.session == s}
	}
	if len(t.unreclaimed) > 0 {
		return fs.LockAnswer{State: fs.LockLater}
	}
	return fs.LockAnswer{State: fs.LockGranted}
}

// Blocker returns the session of a lock that is in the way if session s requests l, or 0. The locks
// of an inode that is delegated are not known.
func (t *Table) Blocker(s fs.SessionID, l *fs.Lock) fs.SessionID {
	if h, _, busy := t.conflict(ownerOf(s, l), l); busy && t.delegated[l.Ino] == nil {
		return h.session
	}
	return 0
}
