package locktable

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/lock"
	"dfs/fs/vfs/session"
)

// Table has the locks of one mount. Its methods may be called from any goroutine. Its lock is a
// leaf.
type Table struct {
	// Calls has a token for each call to the leader that is under way, at most fs.LockOpenMax.
	Calls chan struct{}

	losses atomic.Uint64

	mu          sync.Mutex
	owners      map[fs.Ino]map[key]*Owner // no empty maps
	ranges      int                       // number of locked ranges
	delegations map[fs.Ino]*delegation
	generation  uint64           // grows when a leader is told of the locks, and when a session is lost
	changed     broadcast.Change // announced when generation grows
	seq         uint64           // of the newest call
	open        map[uint64]*Call
	tickets     map[uint64]chan struct{} // of waiting requests; each has a token when it is worth asking again
	ticket      uint64                   // the newest one
	closing     map[fs.Ino]int           // closed handles whose locks are still being released
	closed      broadcast.Change         // announced when one of them is done
}

// Call is a call to the leader that is under way.
type Call struct {
	fs.LockCall
	crossed bool // another call about the file, or a recall, was under way at the same time
}

// New returns an empty table.
func New() *Table {
	return &Table{Calls: make(chan struct{}, fs.LockOpenMax), owners: map[fs.Ino]map[key]*Owner{}, delegations: map[fs.Ino]*delegation{},
		open: map[uint64]*Call{}, tickets: map[uint64]chan struct{}{}, closing: map[fs.Ino]int{}}
}

// Use returns the owner of l. The caller calls Release when it does not use the owner any more.
func (t *Table) Use(l *fs.Lock) *Owner {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.owners[l.Ino][keyOf(l)]
	if o == nil {
		o = newOwner(keyOf(l))
		if t.owners[l.Ino] == nil {
			t.owners[l.Ino] = map[key]*Owner{}
		}
		t.owners[l.Ino][o.key] = o
	}
	o.users++
	return o
}

// Find is like Use, but returns nil for an owner that neither holds nor requests a lock.
func (t *Table) Find(l *fs.Lock) *Owner {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.owners[l.Ino][keyOf(l)]
	if o != nil {
		o.users++
	}
	return o
}

// Release ends the use of an owner.
func (t *Table) Release(o *Owner) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o.users--
	t.removeUnused(o)
}

// removeUnused is called with mu held.
func (t *Table) removeUnused(o *Owner) {
	if o.users > 0 || len(o.held) > 0 {
		return
	}
	delete(t.owners[o.key.ino], o.key)
	if len(t.owners[o.key.ino]) == 0 {
		delete(t.owners, o.key.ino)
	}
}

// setHeld is called with mu held.
func (t *Table) setHeld(o *Owner, held lock.Ranges) {
	t.ranges += len(held) - len(o.held)
	o.held = held
}

// Grant adds a lock that was taken through a handle. It may be called only by the function that is
// given to Accept or Decide.
func (t *Table) Grant(o *Owner, h Handle, l *fs.Lock) {
	t.setHeld(o, o.held.Set(l.Start, l.End, l.Type))
	o.handles[h], o.flushed = struct{}{}, false
}

// lose forgets an owner's locks, because the leader does not have them any more. mu is held.
func (t *Table) lose(o *Owner) {
	t.loseHandles(o)
	t.setHeld(o, nil)
}

// loseHandles is called with mu held.
func (t *Table) loseHandles(o *Owner) {
	for h := range o.handles {
		h.LoseLock()
	}
}

// Losses returns a number that grows whenever locks are lost with their session.
func (t *Table) Losses() uint64 { return t.losses.Load() }

// Requesting is called before l is requested. Until Requested, a leader may have turned write locks
// of the owner into read locks. A flock that is replaced is gone in any case.
func (t *Table) Requesting(o *Owner, l *fs.Lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o.pid = l.PID
	if l.Kind == fs.LockFlock && !o.held.Covers(l.Start, l.End, l.Type) {
		t.setHeld(o, nil)
	}
	if l.Type == fs.LockRead {
		o.lowering[l] = struct{}{}
	}
}

// Requested is called when the outcome of a request for l is known. If l was refused, and a leader
// was told of less than the owner held, the owner's locks are lost.
func (t *Table) Requested(o *Owner, l *fs.Lock, granted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, lowering := o.lowering[l]
	delete(o.lowering, l)
	if lowering && !granted && o.weakened {
		t.lose(o)
	}
	if len(o.lowering) == 0 {
		o.weakened = false
	}
}

// Accept decides whether an answer of the leader counts: the leader must have known all locks when
// it was asked, and the locks must belong to the session of the call. generation is that of the
// time when the call began. If the answer counts, Accept calls apply, which changes o accordingly.
//
// The answer may delegate the decisions about the file to this mount. That counts only if there was
// no other call about the file at the same time, because the leader may have carried it out
// afterwards, and if this mount knows exactly what its owners hold.
func (t *Table) Accept(generation uint64, s *session.Session, o *Owner, c *Call, a *fs.LockAnswer, apply func(fs.LockState)) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.generation != generation || len(o.held) > 0 && o.session != s {
		return false
	}
	o.session = s
	apply(a.State)
	t.setShared(o, a)
	if d := t.delegations[o.key.ino]; d != nil && d.seq == c.Returns {
		delete(t.delegations, o.key.ino)
	}
	if a.Delegated && !c.crossed && !t.anyLowering(o, c) {
		t.delegations[o.key.ino] = &delegation{session: s, seq: c.Seq}
	}
	return true
}

// anyLowering reports whether a leader may have turned a write lock on a file into a read lock,
// with a request whose answer is lost. c is the call of o that has just been answered. mu is held.
func (t *Table) anyLowering(o *Owner, c *Call) bool {
	answered := 0
	if c.Lock.Type == fs.LockRead {
		answered = 1
	}
	for _, other := range t.owners[o.key.ino] {
		if other != o && len(other.lowering) > 0 || other == o && len(o.lowering) > answered {
			return true
		}
	}
	return false
}

// LoseHandles makes the handles of an owner useless whose locks are about to be released without
// its knowledge.
func (t *Table) LoseHandles(o *Owner) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loseHandles(o)
}

// Holds reports whether an owner holds a lock on any byte of [start, end].
func (t *Table) Holds(o *Owner, start, end uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return o.held.Overlaps(start, end)
}

// setShared notes from an answer whether other mounts have the file open. If they do, that matters
// to all owners on the file. mu is held.
func (t *Table) setShared(o *Owner, a *fs.LockAnswer) {
	if a.State == fs.LockGranted {
		o.shared = a.OpenElsewhere
	}
	if a.OpenElsewhere {
		for _, other := range t.owners[o.key.ino] {
			other.shared = true
		}
	}
}

// HoldsWrite reports whether an owner holds a write lock within [start, end], and whether other
// mounts had the file open when it was granted.
func (t *Table) HoldsWrite(o *Owner, start, end uint64) (holds, shared bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, holds = o.held.Lowered(start, end)
	return holds, o.shared
}

// Remove removes [start, end] from the locks of an owner.
func (t *Table) Remove(o *Owner, start, end uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setHeld(o, o.held.Clear(start, end))
}

// Reclaim lists the locks that a session surely still holds, for a leader that does not know them.
// Answers to earlier calls do not count any more. The list is for the first keepalive of a stream,
// which ends all delegations.
func (t *Table) Reclaim(s *session.Session) fs.LockReclaim {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := fs.LockReclaim{Seq: t.seq}
	for ino, owners := range t.owners {
		d := t.delegations[ino]
		exact := d != nil && !d.ending // no leader has been asked for anything
		for _, o := range owners {
			if o.session == s {
				all.Locks = append(all.Locks, o.surelyHeld(exact)...)
			}
		}
	}
	for _, d := range t.delegations {
		d.ending, d.told = true, 1
	}
	t.nextGeneration()
	return all
}

// surelyHeld lists an owner's locks. Unless exact is true, a leader may have carried out requests
// that turn write locks into read locks. mu is held.
func (o *Owner) surelyHeld(exact bool) (list []fs.Lock) {
	held := o.held
	for l := range o.lowering {
		if exact {
			break
		}
		less := false
		held, less = held.Lowered(l.Start, l.End)
		o.weakened = o.weakened || less
	}
	for _, r := range held {
		list = append(list, o.lock(r))
	}
	return list
}

// SessionEnded forgets the locks that were held under a session, and reports whether there were
// any.
func (t *Table) SessionEnded(s *session.Session) (hadLocks bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, owners := range t.owners {
		for _, o := range owners {
			if o.session == s && len(o.held) > 0 {
				hadLocks = true
				t.losses.Add(1)
				t.lose(o)
				t.removeUnused(o)
			}
		}
	}
	maps.DeleteFunc(t.delegations, func(_ fs.Ino, d *delegation) bool { return d.session == s })
	t.nextGeneration()
	return hadLocks
}

// nextGeneration is called with mu held.
func (t *Table) nextGeneration() {
	t.generation++
	t.changed.Announce()
}

// Generation returns a number for Accept, and a channel that is closed when it grows.
func (t *Table) Generation() (uint64, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.generation, t.changed.Next()
}

// BeginCall returns a new call to the leader. It has a number, and lists the calls under way. If
// this mount decides about the file's locks, the call returns that right.
func (t *Table) BeginCall(what fs.LockCall) *Call {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &Call{LockCall: what}
	for n, other := range t.open {
		c.Open = append(c.Open, n)
		if other.Lock.Ino == c.Lock.Ino {
			c.crossed, other.crossed = true, true
		}
	}
	slices.Sort(c.Open)
	t.seq++
	c.Seq, c.Delegable = t.seq, t.ranges < fs.LocksHereMax && len(t.delegations) < fs.LocksHereMax
	t.returned(&c.LockCall)
	t.open[c.Seq] = c
	return c
}

// EndCall is called when nobody waits for the answer of a call any more, and after Accept.
func (t *Table) EndCall(c *Call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, c.Seq)
}

// NewTicket returns a ticket for a request that waits for a lock, and a channel that has a token
// when it is worth asking again.
func (t *Table) NewTicket() (uint64, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ticket++
	again := make(chan struct{}, 1)
	t.tickets[t.ticket] = again
	return t.ticket, again
}

// DropTicket ends the use of a ticket.
func (t *Table) DropTicket(ticket uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.tickets, ticket)
}

// Wake wakes the requests with the tickets of an event (fs.Event.Tickets).
func (t *Table) Wake(tickets []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ticket := range tickets {
		select {
		case t.tickets[ticket] <- struct{}{}:
		default: // it has a token, or nobody waits any more
		}
	}
}

// DescriptorClosed is called when a descriptor of a handle is closed.
func (t *Table) DescriptorClosed(h Handle) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners[h.Ino()] {
		if _, ok := o.handles[h]; ok {
			o.flushed = true
		}
	}
}

// MayBeClosed reports whether a lock on an inode may belong to a handle that has no descriptors any
// more, although Close has not been called yet.
func (t *Table) MayBeClosed(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners[ino] {
		if o.flushed && len(o.held) > 0 {
			return true
		}
	}
	return false
}

// Closing makes AwaitClosed wait until the caller has called Closed.
func (t *Table) Closing(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closing[ino]++
}

// Close removes a handle that is closed for good. It returns the owners that have no other handle:
// the caller releases their locks, calls Release for each, and then Closed.
func (t *Table) Close(h Handle) (owners []*Owner) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners[h.Ino()] {
		if _, ok := o.handles[h]; !ok {
			continue
		}
		delete(o.handles, h)
		if len(o.handles) == 0 && len(o.held) > 0 {
			o.users++
			owners = append(owners, o)
		}
	}
	if owners != nil {
		t.closing[h.Ino()]++
	}
	return owners
}

// Closed is called when the locks of a closed handle are released.
func (t *Table) Closed(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closing[ino]--; t.closing[ino] == 0 {
		delete(t.closing, ino)
	}
	t.closed.Announce()
}

// AwaitClosed waits until the locks of all closed handles of an inode are released. A program that
// has closed a file expects that.
func (t *Table) AwaitClosed(ctx context.Context, ino fs.Ino) error {
	for {
		t.mu.Lock()
		n, closed := t.closing[ino], t.closed.Next()
		t.mu.Unlock()
		if n == 0 {
			return nil
		}
		select {
		case <-closed:
		case <-ctx.Done():
			return fs.Unavailable(ctx.Err())
		}
	}
}

// Idle reports whether nothing is under way: no calls, no waiting requests, no closed handles with
// locks.
func (t *Table) Idle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.closing)+len(t.open)+len(t.tickets) == 0
}
