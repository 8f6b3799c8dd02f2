package locktable

import (
	"maps"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

// delegation is the right to decide about all locks of one file in this mount. While it is there
// and not ending, Owner.held of the file's owners is the truth, and no call about the file is under
// way to a leader.
type delegation struct {
	session  *session.Session
	seq      uint64 // of the call that it came with
	ending   bool   // the leader may have ended it: nothing is decided here any more
	recalled bool   // because another mount has opened the file
	told     uint64 // Seq of the keepalive that ends it; 0: none does
}

// Decide answers a call in place of the leader, if this mount decides about the file's locks. Then
// it calls apply, which changes o accordingly. It returns false for what only the leader can do:
// waiting, because deadlocks may involve other files.
func (t *Table) Decide(o *Owner, c *fs.LockCall, apply func(fs.LockState)) (a fs.LockAnswer, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.delegations[o.key.ino]
	if d == nil || d.ending {
		return a, false
	}
	a.State = fs.LockGranted
	if c.Action != fs.LockUnlock {
		if conflict, busy := t.conflict(o, &c.Lock); busy {
			a = fs.LockAnswer{State: fs.LockBusy, Conflict: conflict, Own: true}
		}
	}
	waits := c.Action == fs.LockWait && a.State == fs.LockBusy
	if waits || c.Action == fs.LockCancel || t.ranges >= fs.LocksHereMax && c.Action != fs.LockTest {
		return fs.LockAnswer{}, false
	}
	o.session = d.session
	if c.Action != fs.LockTest && a.State == fs.LockGranted {
		o.shared = false
	}
	apply(a.State)
	return a, true
}

// UnlockHere removes a range from the locks of o, if Decide can answer that call.
// Otherwise it does nothing, and returns false.
func (t *Table) UnlockHere(o *Owner, l *fs.Lock) bool {
	_, ok := t.Decide(o, &fs.LockCall{Action: fs.LockUnlock, Lock: *l}, func(fs.LockState) {
		t.setHeld(o, o.held.Clear(l.Start, l.End))
	})
	return ok
}

// conflict returns a lock of another owner on this mount that conflicts with l.
func (t *Table) conflict(o *Owner, l *fs.Lock) (fs.Lock, bool) {
	for _, other := range t.owners[o.key.ino] {
		if other == o || other.key.kind != o.key.kind {
			continue
		}
		if r, busy := other.held.Conflict(l.Start, l.End, l.Type); busy {
			return other.lock(r), true
		}
	}
	return fs.Lock{}, false
}

// Recalled is called when the leader wants to decide about a file's locks again. The caller then
// makes a LockCancel call. The answer with the delegation may still be on its way.
func (t *Table) Recalled(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.delegations[ino]; d != nil {
		d.ending, d.recalled = true, true
	}
	for _, c := range t.open {
		c.crossed = c.crossed || c.Lock.Ino == ino
	}
}

// Delegated reports whether this mount decides about a file's locks, and whether the leader has
// asked to return that right. Then the next call to the leader lets other mounts lock the file.
func (t *Table) Delegated(ino fs.Ino) (here, recalled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.delegations[ino]
	return d != nil && !d.ending, d != nil && d.recalled
}

// Unpinning is called before the keepalive with a Seq tells the leader that some files are closed.
// They have no locks any more, and the keepalive ends their delegations.
func (t *Table) Unpinning(seq uint64, inos []fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ino := range inos {
		if d := t.delegations[ino]; d != nil {
			d.ending, d.told = true, seq
		}
	}
}

// Acknowledged is called when the leader has answered the keepalive with a Seq, and so all earlier
// ones of the stream.
func (t *Table) Acknowledged(seq uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.delegations, func(_ fs.Ino, d *delegation) bool { return d.told != 0 && d.told <= seq })
}

// returned prepares a call that ends the delegation of its file, if there is one. mu is held.
func (t *Table) returned(c *fs.LockCall) {
	d := t.delegations[c.Lock.Ino]
	if d == nil {
		return
	}
	d.ending = true
	c.Returns = d.seq
	for _, o := range t.owners[c.Lock.Ino] {
		for _, r := range o.held {
			c.Held = append(c.Held, o.lock(r))
		}
	}
}
