package lock

import (
	"cmp"
	"maps"
	"slices"

	"dfs/fs"
)

// Table contains the file locks of all sessions and the requests that wait for one. Only the leader
// has it; each leader term begins with a new one. A Table is not safe for concurrent use.
//
// Invariants (Table.check, in the tests):
//   - No two owners hold conflicting locks.
//   - After the grace period, no request waits that could be granted, except for delegated inodes.
//   - After the grace period, there is no deadlock between owners of fcntl locks, except for those
//     that searchMax hides.
//   - The counters are correct.
type Table struct {
	inodes      map[fs.Ino]*inode
	sessions    map[fs.SessionID]*session
	unreclaimed map[fs.SessionID]struct{} // have yet to reclaim their locks, see DESIGN.md
	delegated   map[fs.Ino]*Delegation
	waits       map[owner][]*waiter // waiting requests by owner; no empty lists
	total       int                 // number of locked ranges
	woken       []Wake
}

// Wake tells a session to repeat the waiting call with this ticket.
type Wake struct {
	Session fs.SessionID
	Ticket  uint64
}

// inode exists while there is a lock or a waiting request on the inode.
type inode struct {
	holders []*holder // in the order of their first lock
	queue   []*waiter // in the order in which they came
}

// owner identifies the owner of locks, on all inodes. Deadlocks arise between owners.
type owner struct {
	session fs.SessionID
	kind    fs.LockKind
	id      uint64
}

// holder is the locks of one owner on one inode. It has at least one.
type holder struct {
	owner
	pid   uint32
	since fs.Time
	held  Ranges
}

type holderKey struct {
	owner
	ino fs.Ino
}

type waiter struct {
	owner
	ticket  uint64
	since   fs.Time
	lock    fs.Lock
	blocker *holder // was in the way at the last look; nil if none was
}

// session is the state of a live session.
type session struct {
	ranges  int                      // number of locked ranges
	waits   map[uint64]*waiter       // by ticket
	top     uint64                   // the highest LockCall.Seq so far
	open    map[uint64]struct{}      // lower numbers of calls that may still come
	replies map[uint64]fs.LockAnswer // to calls that the mount may repeat

	holders   map[holderKey]*holder
	delegated map[fs.Ino]struct{}
}

// NewTable begins a leader term, without sessions.
func NewTable() *Table {
	return &Table{inodes: map[fs.Ino]*inode{}, sessions: map[fs.SessionID]*session{}, unreclaimed: map[fs.SessionID]struct{}{},
		delegated: map[fs.Ino]*Delegation{}, waits: map[owner][]*waiter{}}
}

// Owe announces a session that was alive before this term. The table waits until it has reclaimed
// its locks.
func (t *Table) Owe(s fs.SessionID) { t.unreclaimed[s] = struct{}{} }

// Unreported returns how many sessions have locks that the table may not know: they have yet to
// reclaim them, or to return a delegation.
func (t *Table) Unreported() int {
	all := maps.Clone(t.unreclaimed)
	for _, d := range t.delegated {
		all[d.Session] = struct{}{}
	}
	return len(all)
}

// Reclaim records the locks that a session holds since an earlier term. It returns false, and
// records nothing, if it has too many locks or another session has reclaimed a conflicting one.
// If the session has nothing to reclaim, or has done so already, it returns true. Then only the
// locks on inodes that are delegated to the session count, and their delegations end. But see
// fs.LockReclaim.Died.
func (t *Table) Reclaim(s fs.SessionID, at fs.Time, c fs.LockReclaim) bool {
	if _, ok := t.unreclaimed[s]; !ok {
		t.returnAll(s, at, &c)
		if c.Died == 0 || t.session(s).top >= c.Died {
			return true
		}
		defer t.serveAll(t.removeSession(s))
		return t.holdAll(s, at, &c)
	}
	if !t.holdAll(s, at, &c) {
		return false
	}
	delete(t.unreclaimed, s)
	if len(t.unreclaimed) == 0 {
		t.endGrace()
	}
	return true
}

// Move is Reclaim for the locks that the session c.From has held so far, which loses all of them. No
// waiting request is granted in between. It may be repeated.
func (t *Table) Move(to fs.SessionID, at fs.Time, c fs.LockReclaim) bool {
	t.Owe(to)
	t.Drop(c.From)
	t.removeSession(to)
	return t.Reclaim(to, at, c)
}

// holdAll gives a session without locks all those that it claims, or none.
func (t *Table) holdAll(s fs.SessionID, at fs.Time, c *fs.LockReclaim) bool {
	if len(c.Locks) > fs.LocksMax {
		return false
	}
	e := t.session(s)
	touched := map[fs.Ino]bool{}
	for _, l := range c.Locks { // also beyond fs.LocksTotalMax: programs hold these locks already
		t.hold(ownerOf(s, &l), at, &l)
		touched[l.Ino] = true
	}
	for ino := range touched {
		if len(t.contradictions(ino)) > 0 {
			t.removeSession(s)
			return false
		}
	}
	e.top = max(e.top, c.Seq)
	return true
}

// ownedRange is one lock of a holder.
type ownedRange struct {
	*holder
	Range
}

// contradictions returns the locks on an inode that conflict with one that starts no later. It
// checks a whole list that a session has told: lock by lock, that would take quadratic time.
func (t *Table) contradictions(ino fs.Ino) (list []ownedRange) {
	var all []ownedRange
	if i := t.inodes[ino]; i != nil {
		for _, h := range i.holders {
			for _, r := range h.held {
				all = append(all, ownedRange{h, r})
			}
		}
	}
	slices.SortFunc(all, func(a, b ownedRange) int { return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.Start, b.Start)) })
	var last ownedRange // ends last among the valid ones so far
	for n, r := range all {
		switch {
		case n == 0 || r.kind != last.kind:
			last = r
		case r.Start <= last.End && (r.Type == fs.LockWrite || last.Type == fs.LockWrite):
			list = append(list, r)
		case r.End > last.End:
			last = r
		}
	}
	return list
}

// Drop removes a session with its locks and requests. The caller must have applied the end of the
// session.
func (t *Table) Drop(s fs.SessionID) {
	delegated := t.delegatedTo(s)
	touched := t.removeSession(s)
	if _, ok := t.unreclaimed[s]; ok {
		delete(t.unreclaimed, s)
		if len(t.unreclaimed) == 0 {
			t.endGrace()
			return
		}
	}
	t.serveAll(touched)
	for _, ino := range delegated {
		t.endDelegation(ino)
	}
}

// Excuse stops waiting for a session to reclaim its locks, although it lives on. The requests that
// have waited are not granted but woken, so that the caller sees each one again before its grant.
func (t *Table) Excuse(s fs.SessionID) {
	for _, ino := range slices.Sorted(maps.Keys(t.inodes)) {
		for _, w := range slices.Clone(t.inodes[ino].queue) {
			t.wake(w)
		}
	}
	t.Drop(s)
}

// removeSession removes the locks and requests of a session, and returns the inodes that had any.
func (t *Table) removeSession(s fs.SessionID) (touched []fs.Ino) {
	e := t.session(s)
	for key := range e.holders {
		touched = append(touched, key.ino)
	}
	for _, w := range e.waits {
		touched = append(touched, w.lock.Ino)
	}
	slices.Sort(touched)
	touched = slices.Compact(touched)
	for _, ino := range touched {
		i := t.inodes[ino]
		i.queue = slices.DeleteFunc(i.queue, func(w *waiter) bool {
			if w.session == s {
				delete(t.waits, w.owner)
			}
			return w.session == s
		})
		t.unlockAll(s, ino)
	}
	delete(t.sessions, s)
	return touched
}

// Take returns the calls to wake since the last Take.
func (t *Table) Take() []Wake {
	woken := t.woken
	t.woken = nil
	return woken
}

// List returns at most limit locks, on ino or on all inodes if ino is 0; more is how many are left
// out. The caller must fill in the host and path of the mounts.
func (t *Table) List(ino fs.Ino, limit int) (list []fs.LockStatus, more int) {
	inos := []fs.Ino{ino}
	if ino == 0 {
		inos = slices.Sorted(maps.Keys(t.inodes))
	}
	add := func(l fs.LockStatus) {
		if len(list) < limit {
			list = append(list, l)
		} else {
			more++
		}
	}
	for _, ino := range inos {
		i := t.inodes[ino]
		if i == nil {
			continue
		}
		for _, h := range i.holders {
			for _, r := range h.held {
				add(fs.LockStatus{Session: h.session, Since: h.since, Lock: h.lock(ino, r)})
			}
		}
		for _, w := range i.queue {
			l := w.lock
			if l.Type == fs.LockReadAtLeast { // older programs do not know that type
				l.Type = fs.LockRead
			}
			add(fs.LockStatus{Session: w.session, Since: w.since, Lock: l, Waiting: true})
		}
	}
	return list, more
}

func (h *holder) lock(ino fs.Ino, r Range) fs.Lock {
	return fs.Lock{Ino: ino, Kind: h.kind, Owner: h.id, PID: h.pid, Type: r.Type, Start: r.Start, End: r.End}
}

func ownerOf(s fs.SessionID, l *fs.Lock) owner { return owner{s, l.Kind, l.Owner} }

func (t *Table) session(s fs.SessionID) *session {
	e := t.sessions[s]
	if e == nil {
		e = &session{waits: map[uint64]*waiter{}, open: map[uint64]struct{}{}, replies: map[uint64]fs.LockAnswer{},
			holders: map[holderKey]*holder{}, delegated: map[fs.Ino]struct{}{}}
		t.sessions[s] = e
	}
	return e
}

func (t *Table) inode(ino fs.Ino) *inode {
	i := t.inodes[ino]
	if i == nil {
		i = &inode{}
		t.inodes[ino] = i
	}
	return i
}

func (t *Table) removeUnused(ino fs.Ino) {
	if i := t.inodes[ino]; i != nil && len(i.holders)+len(i.queue) == 0 {
		delete(t.inodes, ino)
	}
}

// holder returns an owner's locks on an inode; nil if there are none.
func (t *Table) holder(o owner, ino fs.Ino) *holder {
	if e := t.sessions[o.session]; e != nil {
		return e.holders[holderKey{o, ino}]
	}
	return nil
}

func (t *Table) held(o owner, ino fs.Ino) Ranges {
	if h := t.holder(o, ino); h != nil {
		return h.held
	}
	return nil
}

// conflict returns the first lock of another owner that conflicts with l.
func (t *Table) conflict(o owner, l *fs.Lock) (*holder, Range, bool) {
	if i := t.inodes[l.Ino]; i != nil {
		for _, h := range i.holders {
			if h.kind != l.Kind || h.owner == o {
				continue
			}
			if r, ok := h.held.Conflict(l.Start, l.End, l.Type); ok {
				return h, r, true
			}
		}
	}
	return nil, Range{}, false
}

// rangesMax is how many ranges of a session the table grants. The session may have others, on
// inodes that are delegated to it.
const rangesMax = fs.LocksMax - fs.LocksHereMax

// withinLimits reports whether an owner's locks may be edited so.
func (t *Table) withinLimits(o owner, e edit) bool {
	more := e.growth()
	return more <= 0 || t.session(o.session).ranges+more <= rangesMax && t.total+more <= fs.LocksTotalMax
}

// hold records that an owner has got l.
func (t *Table) hold(o owner, at fs.Time, l *fs.Lock) {
	h := t.holder(o, l.Ino)
	if h == nil {
		h = &holder{owner: o}
		i := t.inode(l.Ino)
		i.holders = append(i.holders, h)
		t.session(o.session).holders[holderKey{o, l.Ino}] = h
	}
	h.pid, h.since = l.PID, at
	t.editRanges(h, h.held.setting(l.Start, l.End, l.Type))
}

func (t *Table) editRanges(h *holder, e edit) {
	more := e.growth()
	h.held = slices.Replace(h.held, e.from, e.to, e.by...)
	if len(h.held) < cap(h.held)/4 {
		h.held = slices.Clone(h.held)
	}
	t.total += more
	t.session(h.session).ranges += more
}

// unlockRange removes the locks of an owner in [start, end]. It returns false if there were none.
func (t *Table) unlockRange(o owner, ino fs.Ino, start, end uint64) bool {
	h := t.holder(o, ino)
	if h == nil || !h.held.Overlaps(start, end) {
		return false
	}
	t.editRanges(h, h.held.clearing(start, end))
	if len(h.held) == 0 {
		i := t.inodes[ino]
		i.holders = slices.DeleteFunc(i.holders, func(x *holder) bool { return x == h })
		delete(t.sessions[o.session].holders, holderKey{o, ino})
		t.removeUnused(ino)
	}
	return true
}

// unlockAll removes the locks of a session on an inode.
func (t *Table) unlockAll(s fs.SessionID, ino fs.Ino) {
	i := t.inodes[ino]
	if i == nil {
		return
	}
	for _, h := range i.holders {
		if h.session == s {
			t.editRanges(h, edit{to: len(h.held)})
			delete(t.sessions[s].holders, holderKey{h.owner, ino})
		}
	}
	i.holders = slices.DeleteFunc(i.holders, func(h *holder) bool { return h.session == s })
	t.removeUnused(ino)
}
