package locktable

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/internal/ledger"
	"dfs/fs/lock"
	"dfs/fs/vfs/session"
)

// Table has the file locks of one mount. Its methods may be called from any goroutine. No other
// mutex is taken under its own.
type Table struct {
	// Calls has a token for each in-flight call to the leader, at most fs.LockOpenMax.
	Calls chan struct{}

	losses *atomic.Uint64
	heap   *ledger.Heap // nil: no other process can take over

	mu          sync.Mutex
	owners      map[fs.Ino]map[key]*Owner // no empty maps
	ranges      int                       // number of locked ranges
	delegations map[fs.Ino]*delegation
	generation  uint64           // grows with each reclaim, and when a session ends
	changed     broadcast.Change // announced when generation grows
	seq         uint64           // of the newest call
	inFlight    map[uint64]*Call
	died        uint64                   // see fs.LockReclaim
	tickets     map[uint64]chan struct{} // of blocked requests; see NewTicket
	ticket      uint64                   // the newest one
	closing     map[fs.Ino]int           // closed handles whose locks are still being released
	closed      broadcast.Change         // announced when one of them is done
}

// Call is an in-flight call to the leader.
type Call struct {
	fs.LockCall
	overlapped bool // another call on the file, or a recall, overlapped this call
}

// New returns an empty table.
func New() *Table { return NewIn(ledger.Private()) }

// NewIn returns an empty table that keeps its locks and its count of Losses in a ledger.
func NewIn(l *ledger.Ledger) *Table {
	return &Table{Calls: make(chan struct{}, fs.LockOpenMax), losses: &l.LockLosses, owners: map[fs.Ino]map[key]*Owner{},
		delegations: map[fs.Ino]*delegation{}, inFlight: map[uint64]*Call{},
		tickets: map[uint64]chan struct{}{}, closing: map[fs.Ino]int{}, heap: l.SharedHeap()}
}

// Use returns the owner of l, and creates it if necessary. The caller must call Release.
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

// Release drops a reference from Use, Find or Close.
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
	if change := min(len(held), 1) - min(len(o.held), 1); change != 0 {
		for h := range o.handles {
			countOwners(h, change)
		}
	}
	o.held = held
	t.record(o)
}

// Grant adds a lock that was taken through a handle. Only the apply function of Accept or Decide
// may call it.
func (t *Table) Grant(o *Owner, h Handle, l *fs.Lock) {
	t.setHeld(o, o.held.Set(l.Start, l.End, l.Type))
	t.addHandle(o, h)
	o.fdClosed = false
}

// lose drops the locks of an owner, and fails its handles. The leader no longer has these locks. mu
// is held.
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

// Losses returns a counter that grows whenever the mount loses locks.
func (t *Table) Losses() uint64 { return t.losses.Load() }

// Requesting is called before l is requested. If its type is fs.LockRead, then until Requested the
// leader may or may not have downgraded write locks of the owner. A conversion of a flock releases the
// old flock, whatever its outcome.
func (t *Table) Requesting(o *Owner, l *fs.Lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o.pid = l.PID
	if l.Kind == fs.LockFlock && !o.held.Covers(l.Start, l.End, l.Type) {
		t.setHeld(o, nil)
	}
	if l.Type == fs.LockRead {
		o.downgrades[l] = struct{}{}
		t.recordIfLowered(o, l)
	}
}

// Requested is called when the outcome of a request for l is known. If a downgrade was refused
// after Reclaim had reported it as done, the write lock is lost, and the owner's handles fail. The
// table keeps what the leader still has, so that closing the file releases it.
func (t *Table) Requested(o *Owner, l *fs.Lock, granted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, isDowngrade := o.downgrades[l]
	delete(o.downgrades, l)
	if isDowngrade && !granted && o.reclaimedLess {
		t.loseHandles(o)
		lowered, _ := o.held.Lowered(l.Start, l.End)
		t.setHeld(o, lowered)
	}
	if len(o.downgrades) == 0 {
		o.reclaimedLess = false
	}
	if isDowngrade {
		t.recordIfLowered(o, l)
	}
}

// recordIfLowered is record for the beginning and the end of a request for a read lock; mu is held.
func (t *Table) recordIfLowered(o *Owner, l *fs.Lock) {
	if _, holdsWrite := o.held.Lowered(l.Start, l.End); holdsWrite {
		t.record(o)
	}
}

// Accept reports whether a reply of the leader is still valid: no reclaim has happened since the
// call began, and the owner's locks belong to the call's session. generation is the result of
// Generation before the call. For a valid reply Accept calls apply, which updates o.
//
// The reply may delegate the file's locks to this mount. Accept ignores the delegation if another
// call on the file overlapped this one, because the leader may have executed that call later. It
// also ignores it while a downgrade is in doubt.
func (t *Table) Accept(generation uint64, s *session.Session, o *Owner, c *Call, a *fs.LockAnswer,
	apply func(fs.LockState)) bool {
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
	if a.Delegated && !c.overlapped && !t.isDowngradeInDoubt(o, c) {
		t.delegations[o.key.ino] = &delegation{session: s, seq: c.Seq}
	}
	return true
}

// isDowngradeInDoubt reports whether a downgrade on o's file is in doubt, apart from c, which has
// just got its reply. mu is held.
func (t *Table) isDowngradeInDoubt(o *Owner, c *Call) bool {
	own := 0
	if c.Lock.Type == fs.LockRead {
		own = 1
	}
	for _, other := range t.owners[o.key.ino] {
		if other != o && len(other.downgrades) > 0 || other == o && len(o.downgrades) > own {
			return true
		}
	}
	return false
}

// LoseHandles fails the handles of an owner whose locks the mount is about to release although the
// program has not unlocked them.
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

// setShared records whether other mounts have the file open, according to a reply. If they do, it
// marks all owners on the file. mu is held.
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

// Lower turns the write locks of an owner in [start, end] into read locks.
func (t *Table) Lower(o *Owner, start, end uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	lowered, _ := o.held.Lowered(start, end)
	t.setHeld(o, lowered)
}

// Held returns the locks of an owner, which the caller must not modify, and the number of locked ranges
// of all owners.
func (t *Table) Held(o *Owner) (held lock.Ranges, all int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return o.held, t.ranges
}

// Reclaim lists the locks that a session certainly holds, for a leader that may not know them. It
// invalidates the replies to earlier calls. The list goes into the first keepalive of a stream,
// which ends all delegations.
func (t *Table) Reclaim(s *session.Session) fs.LockReclaim {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := fs.LockReclaim{Seq: t.seq, Died: t.died}
	for ino, owners := range t.owners {
		d := t.delegations[ino]
		exact := d != nil && !d.ending // all requests were decided locally
		for _, o := range owners {
			if o.session == s {
				all.Locks = append(all.Locks, o.reclaimable(exact)...)
			}
		}
	}
	for _, d := range t.delegations {
		d.ending, d.endedBy = true, 1
	}
	t.nextGeneration()
	return all
}

// reclaimable lists an owner's locks. Unless exact is true, it counts in-doubt downgrades as done.
// Table.mu is held.
func (o *Owner) reclaimable(exact bool) (list []fs.Lock) {
	held := o.held
	for l := range o.downgrades {
		if exact {
			break
		}
		less := false
		held, less = held.Lowered(l.Start, l.End)
		o.reclaimedLess = o.reclaimedLess || less
	}
	for _, r := range held {
		list = append(list, o.lock(r))
	}
	return list
}

// EndSession drops the locks of a session, and reports whether it had any.
func (t *Table) EndSession(s *session.Session) (hadLocks bool) {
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

// Suspend ends the delegations, and invalidates the replies to earlier calls. Move or EndSession follows.
func (t *Table) Suspend() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.delegations)
	t.nextGeneration()
}

// Move gives the locks of a suspended session to the next one, which must claim them.
func (t *Table) Move(from, to *session.Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, owners := range t.owners {
		for _, o := range owners {
			if o.session == from {
				o.session = to
			}
		}
	}
	t.nextGeneration()
}

// LoseFile drops the locks on a file, and fails their handles. The leader does not have these locks.
func (t *Table) LoseFile(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners[ino] {
		if len(o.held) > 0 {
			t.losses.Add(1)
		}
		t.lose(o)
		t.removeUnused(o)
	}
}

// SessionEnded is EndSession without its result.
//
// Deprecated: Use EndSession.
func (t *Table) SessionEnded(s *session.Session) { t.EndSession(s) }

// nextGeneration is called with mu held.
func (t *Table) nextGeneration() {
	t.generation++
	t.changed.Announce()
}

// Generation returns the generation for Accept, and a channel that is closed when it changes.
func (t *Table) Generation() (uint64, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.generation, t.changed.Next()
}

// BeginCall registers a call to the leader. The call gets a sequence number and the list of
// in-flight calls. If the file is delegated to this mount, the call returns the delegation.
func (t *Table) BeginCall(what fs.LockCall) *Call {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &Call{LockCall: what}
	for n, other := range t.inFlight {
		c.Open = append(c.Open, n)
		if other.Lock.Ino == c.Lock.Ino {
			c.overlapped, other.overlapped = true, true
		}
	}
	slices.Sort(c.Open)
	t.seq++
	c.Seq, c.Delegable = t.seq, t.ranges < fs.LocksHereMax && len(t.delegations) < fs.LocksHereMax
	t.returnDelegation(&c.LockCall)
	t.inFlight[c.Seq] = c
	return c
}

// EndCall unregisters a call, after Accept or when the caller has stopped waiting for the reply.
func (t *Table) EndCall(c *Call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.inFlight, c.Seq)
}

// NewTicket returns a ticket for a blocked request, and a channel that signals when the request
// should be sent again.
func (t *Table) NewTicket() (uint64, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ticket++
	again := make(chan struct{}, 1)
	t.tickets[t.ticket] = again
	return t.ticket, again
}

// DropTicket unregisters a ticket.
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
		default: // the request is woken already, or has stopped waiting
		}
	}
}

// Idle reports whether there are no in-flight calls, blocked requests, or closed handles with
// locks.
func (t *Table) Idle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.closing)+len(t.inFlight)+len(t.tickets) == 0
}

// Locked returns the files on which the mount holds locks.
func (t *Table) Locked() (inos []fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for ino, owners := range t.owners {
		for _, o := range owners {
			if len(o.held) > 0 {
				inos = append(inos, ino)
				break
			}
		}
	}
	return inos
}
