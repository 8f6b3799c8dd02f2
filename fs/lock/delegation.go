package lock

import (
	"maps"
	"slices"

	"dfs/fs"
)

// Delegation is the right of one session to decide about all locks of an inode. It exists only
// while no other session has a lock on the inode. What the Table has of the session's own locks
// there is not true any more, until the session returns the delegation.
type Delegation struct {
	Session  fs.SessionID
	Recalled bool          // for the caller: it has asked the session to return the delegation
	Ended    chan struct{} // closed at the end
	seq      uint64        // of the call that it was granted with
}

// Delegation returns the delegation of an inode; nil if there is none.
func (t *Table) Delegation(ino fs.Ino) *Delegation { return t.delegated[ino] }

// Delegated lists the inodes that are delegated.
func (t *Table) Delegated() []fs.Ino { return slices.Sorted(maps.Keys(t.delegated)) }

func (t *Table) delegatedTo(s fs.SessionID) []fs.Ino {
	if e := t.sessions[s]; e != nil {
		return slices.Sorted(maps.Keys(e.delegated))
	}
	return nil
}

// delegate grants a delegation with the reply to a call, if the session wants it and nobody else
// has a lock on the inode, or waits for one.
func (t *Table) delegate(s fs.SessionID, c *fs.LockCall, state fs.LockState) bool {
	takes := c.Action == fs.LockTry || c.Action == fs.LockWait
	if !c.Delegable || !takes || state != fs.LockGranted || len(t.unreclaimed) > 0 {
		return false
	}
	if c.Seq < t.session(s).top {
		// A later call has overtaken this one. A keepalive that was sent between the two would return the
		// delegation with a list that lacks the later call's lock; see returnAll.
		return false
	}
	i := t.inodes[c.Lock.Ino]
	if len(i.queue) > 0 || slices.ContainsFunc(i.holders, func(h *holder) bool { return h.session != s }) {
		return false
	}
	t.delegated[c.Lock.Ino] = &Delegation{Session: s, Ended: make(chan struct{}), seq: c.Seq}
	t.session(s).delegated[c.Lock.Ino] = struct{}{}
	return true
}

// called is told of each call except a mere LockTest, before it is carried out. A session that has
// a delegation and calls about the inode has just returned it, or has never accepted it. In the
// second case the table still has the session's locks.
func (t *Table) called(s fs.SessionID, at fs.Time, c *fs.LockCall) {
	d := t.delegated[c.Lock.Ino]
	if d == nil || d.Session != s {
		return
	}
	if c.Returns == d.seq {
		t.replace(s, at, c.Lock.Ino, c.Held)
	}
	t.endDelegation(c.Lock.Ino)
}

// returnAll ends the delegations that a session was granted up to the call with number c.Seq.
func (t *Table) returnAll(s fs.SessionID, at fs.Time, c *fs.LockReclaim) {
	held := map[fs.Ino][]fs.Lock{}
	for _, l := range c.Locks {
		held[l.Ino] = append(held[l.Ino], l)
	}
	for _, ino := range t.delegatedTo(s) {
		if t.delegated[ino].seq <= c.Seq {
			t.replace(s, at, ino, held[ino])
			t.endDelegation(ino)
		}
	}
}

// Closed is called when a session has closed an inode, and so holds no lock on it. It matters only
// if the inode is delegated to the session.
func (t *Table) Closed(s fs.SessionID, ino fs.Ino) {
	if d := t.delegated[ino]; d != nil && d.Session == s {
		t.replace(s, 0, ino, nil)
		t.endDelegation(ino)
	}
}

// endDelegation is called when the table knows all locks on an inode again.
func (t *Table) endDelegation(ino fs.Ino) {
	d := t.delegated[ino]
	close(d.Ended)
	if e := t.sessions[d.Session]; e != nil {
		delete(e.delegated, ino)
	}
	delete(t.delegated, ino)
	t.serveAll([]fs.Ino{ino})
}

// replace records the locks that a session has on an inode, in place of what the table had. A mount
// that obeys fs.LocksHereMax is far from the limit.
func (t *Table) replace(s fs.SessionID, at fs.Time, ino fs.Ino, locks []fs.Lock) {
	t.unlockAll(s, ino)
	for _, l := range locks {
		l.Ino = ino
		if t.session(s).ranges < fs.LocksMax {
			t.hold(ownerOf(s, &l), at, &l)
		}
	}
	for _, r := range t.contradictions(ino) { // all are the session's own
		t.unlockRange(r.owner, ino, r.Start, r.End)
	}
}
