package lock

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/test/dice"
)

const (
	bytesMax  = 6 // bytes 0 … 5 of a model's file; the last one stands for all up to fs.LockEnd
	inosMax   = 2
	ownersMax = 2 // of a session, a kind
)

// place is one byte of one inode, for one kind of locks.
type place struct {
	ino  fs.Ino
	kind fs.LockKind
	b    int
}

// naive is a simple Table for comparison: it records the owners of each single byte.
type naive struct {
	held        map[place]map[owner]fs.LockType
	queue       []naiveWait
	unreclaimed map[fs.SessionID]bool
	delegated   map[fs.Ino]naiveDelegation
}

// naiveDelegation says which session decides about an inode. Then held is what that session has
// decided, and only the table does not know it.
type naiveDelegation struct {
	session  fs.SessionID
	seq      uint64
	accepted bool // by the mount; otherwise the table knows all locks, but does not know that it does
}

// away reports whether an inode is delegated to another session than s.
func (n *naive) away(ino fs.Ino, s fs.SessionID) bool {
	d, ok := n.delegated[ino]
	return ok && d.session != s
}

// decidedBy reports whether the mount of s decides about an inode.
func (n *naive) decidedBy(s fs.SessionID, ino fs.Ino) bool {
	d := n.delegated[ino]
	return d.accepted && d.session == s
}

// locks lists the locks of a session on an inode, byte by byte.
func (n *naive) locks(s fs.SessionID, ino fs.Ino) (list []fs.Lock) {
	for at, holders := range n.held {
		for o, t := range holders {
			if at.ino == ino && o.session == s {
				l := fs.Lock{Ino: ino, Kind: at.kind, Owner: o.id, Type: t, Start: uint64(at.b), End: uint64(at.b)}
				if at.b == bytesMax-1 {
					l.End = fs.LockEnd
				}
				list = append(list, l)
			}
		}
	}
	return list
}

type naiveWait struct {
	p      owner
	ticket uint64
	l      fs.Lock
}

func places(l *fs.Lock) (list []place) {
	for b := int(l.Start); b < bytesMax && uint64(b) <= l.End; b++ {
		list = append(list, place{l.Ino, l.Kind, b})
	}
	return list
}

func (n *naive) set(p owner, l *fs.Lock, t fs.LockType) {
	for _, at := range places(l) {
		if n.held[at] == nil {
			n.held[at] = map[owner]fs.LockType{}
		}
		if t == fs.LockReadAtLeast {
			n.held[at][p] = max(n.held[at][p], fs.LockRead)
			continue
		}
		n.held[at][p] = t
		if t == 0 {
			delete(n.held[at], p)
		}
	}
}

// blockers returns the owners of locks that conflict with l.
func (n *naive) blockers(p owner, l *fs.Lock) map[owner]bool {
	all := map[owner]bool{}
	for _, at := range places(l) {
		for o, t := range n.held[at] {
			if o != p && (t == fs.LockWrite || l.Type == fs.LockWrite) {
				all[o] = true
			}
		}
	}
	return all
}

func (n *naive) covers(p owner, l *fs.Lock) bool {
	for _, at := range places(l) {
		if t := n.held[at][p]; t == 0 || t != l.Type && l.Type != fs.LockReadAtLeast {
			return false
		}
	}
	return true
}

// circle reports whether w would complete a deadlock. It follows the graph of waiting owners until
// it finds no new ones.
func (n *naive) circle(w naiveWait) bool {
	if w.l.Kind != fs.LockRange || n.away(w.l.Ino, w.p.session) {
		return false
	}
	reached := n.blockers(w.p, &w.l)
	for grown := true; grown; {
		grown = false
		for _, x := range n.queue {
			if !reached[x.p] || n.away(x.l.Ino, x.p.session) {
				continue
			}
			for b := range n.blockers(x.p, &x.l) {
				grown = grown || !reached[b]
				reached[b] = true
			}
		}
	}
	return reached[w.p]
}

// serve grants all requests that can be granted, and then wakes those that are part of a deadlock
// on ino (0: on any inode). It returns the tickets of both.
func (n *naive) serve(ino fs.Ino) (woken []uint64) {
	if len(n.unreclaimed) > 0 {
		return nil
	}
	for i := 0; i < len(n.queue); {
		w := n.queue[i]
		if _, delegated := n.delegated[w.l.Ino]; delegated || len(n.blockers(w.p, &w.l)) > 0 {
			i++
			continue
		}
		n.set(w.p, &w.l, w.l.Type)
		woken = append(woken, w.ticket)
		n.queue = slices.Delete(n.queue, i, i+1)
		i = 0
	}
	slices.SortStableFunc(n.queue, func(a, b naiveWait) int { return int(a.l.Ino) - int(b.l.Ino) })
	for i := 0; i < len(n.queue); {
		if w := n.queue[i]; (ino == 0 || w.l.Ino == ino) && n.circle(w) {
			woken = append(woken, w.ticket)
			n.queue = slices.Delete(n.queue, i, i+1)
			continue
		}
		i++
	}
	return woken
}

// try is LockTry and LockWait.
func (n *naive) try(p owner, l *fs.Lock, ticket uint64) (fs.LockState, []uint64) {
	if n.away(l.Ino, p.session) {
		if ticket == 0 {
			return fs.LockLater, nil
		}
		n.queue = append(n.queue, naiveWait{p, ticket, *l})
		return fs.LockQueued, nil
	}
	if n.covers(p, l) {
		return fs.LockGranted, nil
	}
	var woken []uint64
	if l.Kind == fs.LockFlock {
		n.set(p, l, 0)
		woken = n.serve(l.Ino)
	}
	busy := len(n.blockers(p, l)) > 0
	if !busy && len(n.unreclaimed) == 0 {
		n.set(p, l, l.Type)
		return fs.LockGranted, append(woken, n.serve(l.Ino)...)
	}
	w := naiveWait{p, ticket, *l}
	switch {
	case ticket == 0 && busy:
		return fs.LockBusy, woken
	case ticket == 0:
		return fs.LockLater, woken
	case n.circle(w):
		return fs.LockDeadlock, woken
	}
	n.queue = append(n.queue, w)
	return fs.LockQueued, woken
}

// twin sends the same calls to a Table and to its model, and compares the replies.
type twin struct {
	t         *rapid.T
	table     *Table
	model     *naive
	sessions  []fs.SessionID
	seq       map[fs.SessionID]uint64
	tickets   uint64
	waits     []naiveWait                  // all requests that were ever queued
	told      []uint64                     // tickets that the model has woken since the last Check
	delegates uint64                       // Seq of the last call, if its reply has delegated the inode
	returns   map[fs.SessionID]fs.LockCall // the last call that returned a delegation
}

func newTwin(t *rapid.T) *twin {
	w := &twin{t: t, table: NewTable(), model: &naive{held: map[place]map[owner]fs.LockType{},
		unreclaimed: map[fs.SessionID]bool{},
		delegated:   map[fs.Ino]naiveDelegation{}},
		sessions: []fs.SessionID{1, 2, 3}, seq: map[fs.SessionID]uint64{}, returns: map[fs.SessionID]fs.LockCall{}}
	for _, s := range w.sessions[:rapid.IntRange(0, 3).Draw(t, "unreclaimed")] {
		w.table.Owe(s)
		w.model.unreclaimed[s] = true
	}
	return w
}

func (w *twin) lock() fs.Lock {
	l := fs.Lock{Ino: fs.Ino(rapid.IntRange(1, inosMax).Draw(w.t, "ino")),
		Kind:  fs.LockKind(rapid.IntRange(1, 2).Draw(w.t, "kind")),
		Owner: uint64(rapid.IntRange(1, ownersMax).Draw(w.t, "owner")),
		Type:  fs.LockType(rapid.IntRange(1, 2).Draw(w.t, "type")), End: fs.LockEnd}
	if l.Kind == fs.LockRange {
		l.Start = uint64(rapid.IntRange(0, bytesMax-1).Draw(w.t, "start"))
		if end := rapid.IntRange(int(l.Start), bytesMax-1).Draw(w.t, "end"); end < bytesMax-1 {
			l.End = uint64(end)
		}
	}
	return l
}

func (w *twin) session() fs.SessionID { return rapid.SampledFrom(w.sessions).Draw(w.t, "session") }

func (w *twin) call(s fs.SessionID, action fs.LockAction, l fs.Lock, ticket uint64) fs.LockState {
	w.seq[s]++
	c := &fs.LockCall{Seq: w.seq[s], Action: action, Ticket: ticket, Lock: l, Delegable: rapid.Bool().Draw(w.t, "delegable")}
	if w.model.decidedBy(s, l.Ino) {
		c.Returns, c.Held = w.model.delegated[l.Ino].seq, w.model.locks(s, l.Ino)
		w.returns[s] = *c
	} else if old := w.returns[s]; old.Lock.Ino == l.Ino && rapid.Bool().Draw(w.t, "again") { // the first reply was lost
		c.Returns, c.Held = old.Returns, old.Held
	}
	a := w.table.Do(s, 1, c)
	first := a
	first.Delegated = false // a repeated reply delegates nothing
	if again := w.table.Do(s, 2, c); a.State != fs.LockLater && again != first {
		w.t.Fatalf("the repeated call is answered %v after %v", again, a)
	}
	w.returned(s, l.Ino)
	if a.Delegated {
		w.delegates = c.Seq
	}
	return a.State
}

// returned ends the delegation of an inode to s, if there is one.
func (w *twin) returned(s fs.SessionID, ino fs.Ino) {
	if w.model.delegated[ino].session == s {
		delete(w.model.delegated, ino)
		w.told = append(w.told, w.model.serve(ino)...)
	}
}

// delegated checks whether the reply to the last call may delegate the inode, if it does.
func (w *twin) delegated(s fs.SessionID, ino fs.Ino) {
	if w.delegates == 0 {
		return
	}
	for _, other := range w.sessions {
		if other != s && len(w.model.locks(other, ino)) > 0 {
			w.t.Fatalf("inode %d is delegated to %d, and %d has a lock on it", ino, s, other)
		}
	}
	if len(w.model.unreclaimed) > 0 || slices.ContainsFunc(w.model.queue, func(x naiveWait) bool { return x.l.Ino == ino }) {
		w.t.Fatalf("inode %d is delegated to %d too early", ino, s)
	}
	w.model.delegated[ino] = naiveDelegation{s, w.delegates, rapid.Bool().Draw(w.t, "accepted")}
	w.delegates = 0
}

// Close is what follows when a session has closed a file.
func (w *twin) Close(*rapid.T) {
	s, ino := w.session(), w.lock().Ino
	if len(w.model.locks(s, ino)) == 0 {
		w.table.Closed(s, ino)
		w.returned(s, ino)
	}
}

func (w *twin) same(what string, got, want fs.LockState) {
	if got != want {
		w.t.Fatalf("%s: %v, the model says %v", what, got, want)
	}
}

func (w *twin) request() fs.Lock {
	l := w.lock()
	if l.Kind == fs.LockRange && l.Type == fs.LockRead && rapid.Bool().Draw(w.t, "keeps write locks") {
		l.Type = fs.LockReadAtLeast
	}
	return l
}

func (w *twin) Try(*rapid.T) { w.ask(w.session(), w.request(), 0) }

func (w *twin) Wait(*rapid.T) {
	w.tickets++
	w.ask(w.session(), w.request(), w.tickets)
}

// AskAgain repeats a waiting call, as mounts do when they are woken or have attached to a new
// leader.
func (w *twin) AskAgain(*rapid.T) {
	if len(w.waits) > 0 {
		x := rapid.SampledFrom(w.waits).Draw(w.t, "wait")
		w.ask(x.p.session, x.l, x.ticket)
	}
}

func (w *twin) ask(s fs.SessionID, l fs.Lock, ticket uint64) {
	if ticket == 0 && w.model.decidedBy(s, l.Ino) { // without the table
		_, woken := w.model.try(ownerOf(s, &l), &l, 0)
		w.told = append(w.told, woken...)
		return
	}
	action := fs.LockTry
	if ticket != 0 {
		action = fs.LockWait
	}
	got := w.call(s, action, l, ticket)
	p := ownerOf(s, &l)
	if w.model.unreclaimed[s] {
		w.same("grace period", got, fs.LockLater)
		return
	}
	if slices.ContainsFunc(w.model.queue, func(x naiveWait) bool { return x.ticket == ticket }) {
		w.same("again", got, fs.LockQueued)
		return
	}
	want, woken := w.model.try(p, &l, ticket)
	w.told = append(w.told, woken...)
	w.same(fmt.Sprintf("%v %+v", p, l), got, want)
	if got == fs.LockQueued {
		w.waits = append(w.waits, naiveWait{p, ticket, l})
	}
	w.delegated(s, l.Ino)
}

func (w *twin) Unlock(*rapid.T) {
	w.release(fs.LockUnlock, func(p owner, l *fs.Lock) { w.model.set(p, l, 0) })
}

func (w *twin) Downgrade(*rapid.T) {
	w.release(fs.LockDowngrade, func(p owner, l *fs.Lock) {
		for _, at := range places(l) {
			if w.model.held[at][p] == fs.LockWrite {
				w.model.held[at][p] = fs.LockRead
			}
		}
	})
}

func (w *twin) release(action fs.LockAction, inModel func(owner, *fs.Lock)) {
	s, l := w.session(), w.lock()
	if w.model.decidedBy(s, l.Ino) {
		inModel(ownerOf(s, &l), &l)
		return
	}
	got := w.call(s, action, l, 0)
	if w.model.unreclaimed[s] {
		w.same("grace period", got, fs.LockLater)
		return
	}
	w.same("release", got, fs.LockGranted)
	inModel(ownerOf(s, &l), &l)
	w.told = append(w.told, w.model.serve(l.Ino)...)
}

func (w *twin) Cancel(*rapid.T) {
	if len(w.waits) == 0 {
		return
	}
	x := rapid.SampledFrom(w.waits).Draw(w.t, "wait")
	got := w.call(x.p.session, fs.LockCancel, x.l, x.ticket)
	if w.model.unreclaimed[x.p.session] {
		w.same("grace period", got, fs.LockLater)
		return
	}
	before := len(w.model.queue)
	w.model.queue = slices.DeleteFunc(w.model.queue, func(y naiveWait) bool { return y.ticket == x.ticket })
	if len(w.model.queue) == before && w.model.covers(x.p, &x.l) {
		w.same("cancel, held", got, fs.LockGranted)
	} else {
		w.same("cancel", got, fs.LockBusy)
	}
}

func (w *twin) Test(*rapid.T) {
	s, l := w.session(), w.lock()
	if w.model.decidedBy(s, l.Ino) {
		return
	}
	a := w.table.Do(s, 1, &fs.LockCall{Action: fs.LockTest, Lock: l})
	blockers := w.model.blockers(ownerOf(s, &l), &l)
	switch {
	case w.model.away(l.Ino, s):
		w.same("test", a.State, fs.LockLater)
	case len(blockers) > 0:
		o := a.Conflict
		found := slices.ContainsFunc(w.sessions, func(x fs.SessionID) bool {
			return blockers[ownerOf(x, &o)] && (x == s) == a.Own
		})
		if a.State != fs.LockBusy || !found {
			w.t.Fatalf("%+v is answered %+v, in the way are %v", l, a, blockers)
		}
	case len(w.model.unreclaimed) > 0:
		w.same("test", a.State, fs.LockLater)
	default:
		w.same("test", a.State, fs.LockGranted)
	}
}

// Drop ends a session and starts a new one.
func (w *twin) Drop(*rapid.T) {
	i := rapid.IntRange(0, len(w.sessions)-1).Draw(w.t, "which")
	s := w.sessions[i]
	w.table.Drop(s)
	w.sessions[i] = slices.Max(w.sessions) + 1
	for _, holders := range w.model.held {
		maps.DeleteFunc(holders, func(p owner, _ fs.LockType) bool { return p.session == s })
	}
	w.model.queue = slices.DeleteFunc(w.model.queue, func(x naiveWait) bool { return x.p.session == s })
	w.waits = slices.DeleteFunc(w.waits, func(x naiveWait) bool { return x.p.session == s })
	delete(w.model.unreclaimed, s)
	maps.DeleteFunc(w.model.delegated, func(_ fs.Ino, d naiveDelegation) bool { return d.session == s })
	w.told = append(w.told, w.model.serve(0)...)
}

func (w *twin) Reclaim(*rapid.T) {
	s := w.session()
	var claim fs.LockReclaim
	clash := false
	if w.model.unreclaimed[s] {
		for range rapid.IntRange(0, 2).Draw(w.t, "locks") {
			l := w.lock()
			clash = clash || len(w.model.blockers(ownerOf(s, &l), &l)) > 0
			claim.Locks = append(claim.Locks, l)
		}
	} else { // a second stream, which ends the session's delegations
		claim.Seq = w.seq[s]
		for ino := range fs.Ino(inosMax + 1) {
			claim.Locks = append(claim.Locks, w.model.locks(s, ino)...)
		}
	}
	own := map[place]map[owner]fs.LockType{} // two owners of the session may conflict
	trial := &naive{held: own}
	for i := range claim.Locks {
		l := &claim.Locks[i]
		clash = clash || len(trial.blockers(ownerOf(s, l), l)) > 0
		trial.set(ownerOf(s, l), l, l.Type)
	}
	if ok := w.table.Reclaim(s, 1, claim); ok == clash {
		w.t.Fatalf("reclaim %+v: %v", claim, ok)
	}
	if clash {
		return
	}
	for i := range claim.Locks {
		w.model.set(ownerOf(s, &claim.Locks[i]), &claim.Locks[i], claim.Locks[i].Type)
	}
	if w.model.unreclaimed[s] {
		delete(w.model.unreclaimed, s)
		w.told = append(w.told, w.model.serve(0)...)
	}
	for ino := range fs.Ino(inosMax + 1) {
		w.returned(s, ino)
	}
}

// Check compares the state of the table with that of the model.
func (w *twin) Check(*rapid.T) {
	if err := w.table.check(); err != nil {
		w.t.Fatal(err)
	}
	for ino := fs.Ino(1); ino <= inosMax; ino++ {
		for _, kind := range []fs.LockKind{fs.LockRange, fs.LockFlock} {
			for b := range bytesMax {
				w.compare(place{ino, kind, b})
			}
		}
	}
	var woken []uint64
	for _, x := range w.table.Take() {
		woken = append(woken, x.Ticket)
	}
	slices.Sort(woken)
	slices.Sort(w.told)
	if !slices.Equal(woken, w.told) {
		w.t.Fatalf("woken %v, the model says %v", woken, w.told)
	}
	w.told = nil
}

func (w *twin) compare(at place) {
	for _, s := range w.sessions {
		if w.model.decidedBy(s, at.ino) {
			continue
		}
		for id := uint64(1); id <= ownersMax; id++ {
			p := owner{s, at.kind, id}
			var got fs.LockType
			for _, r := range w.table.held(p, at.ino) {
				if r.Start <= uint64(at.b) && uint64(at.b) <= r.End {
					got = r.Type
				}
			}
			if want := w.model.held[at][p]; got != want {
				w.t.Fatalf("%+v holds %v at %+v, the model says %v", p, got, at, want)
			}
		}
	}
}

func TestTable_EqualsASimpleModel(t *testing.T) {
	dice.Check(t, func(t *rapid.T) {
		w := newTwin(t)
		t.Repeat(map[string]func(*rapid.T){"try": w.Try, "wait": w.Wait, "again": w.AskAgain,
			"unlock": w.Unlock, "cancel": w.Cancel,
			"test": w.Test, "drop": w.Drop, "reclaim": w.Reclaim, "close": w.Close, "": w.Check})
	})
}
