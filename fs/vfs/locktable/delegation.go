package locktable

import (
	"maps"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

// delegation is this mount's right to decide all lock requests on one file. Until it is ending,
// Owner.held of the file's owners is authoritative, and no call on the file is in flight.
type delegation struct {
	session  *session.Session
	seq      uint64 // of the call whose reply granted it
	ending   bool   // the leader may have ended it, so Decide must not use it
	recalled bool   // the leader wants it back, because another mount has opened the file
	endedBy  uint64 // Seq of the keepalive that ends it; 0: none does
}

// Decide decides a call locally if the file is delegated to this mount, and calls apply, which
// updates o. It returns false if the leader must decide. That includes a request that has to wait,
// because a deadlock may involve other files.
func (t *Table) Decide(o *Owner, c *fs.LockCall, apply func(fs.LockState)) (a fs.LockAnswer, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.delegations[o.key.ino]
	if d == nil || d.ending {
		return a, false
	}
	a.State = fs.LockGranted
	if c.Action != fs.LockUnlock && c.Action != fs.LockDowngrade {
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

// UnlockHere unlocks a range locally, if Decide can. Otherwise it does nothing, and returns false.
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

// Recalled is called when the leader recalls the delegation of a file. The caller then makes a
// LockCancel call. The reply that grants the delegation may still be in flight.
func (t *Table) Recalled(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.delegations[ino]; d != nil {
		d.ending, d.recalled = true, true
	}
	for _, c := range t.inFlight {
		c.overlapped = c.overlapped || c.Lock.Ino == ino
	}
}

// Delegated reports whether a file is delegated to this mount, and whether the leader has recalled
// the delegation. After a recall, the next call to the leader lets other mounts lock the file.
func (t *Table) Delegated(ino fs.Ino) (here, recalled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.delegations[ino]
	return d != nil && !d.ending, d != nil && d.recalled
}

// Unpinning is called before keepalive seq tells the leader that inos are closed. These files have
// no locks any more, and the keepalive ends their delegations.
func (t *Table) Unpinning(seq uint64, inos []fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ino := range inos {
		if d := t.delegations[ino]; d != nil {
			d.ending, d.endedBy = true, seq
		}
	}
}

// Acknowledged is called when the leader has acknowledged keepalive seq, and so all earlier ones of
// the stream.
func (t *Table) Acknowledged(seq uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.delegations, func(_ fs.Ino, d *delegation) bool { return d.endedBy != 0 && d.endedBy <= seq })
}

// returnDelegation makes c return the delegation of its file, if there is one, with the locks that
// were granted under it. mu is held.
func (t *Table) returnDelegation(c *fs.LockCall) {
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
