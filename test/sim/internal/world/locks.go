package world

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/sim/internal/model"
)

// Each handle owns a flock and any number of ranges. With the feature processLocks, the ranges belong to
// the caller instead, through all its handles, and any close of a file releases them.

// lockCells is how many bytes of a file the calls lock. The last one stands for all that follow it.
const lockCells = 5

// claim is what one request asks of one byte. A request for a write lock also claims a read lock, which
// stays after a downgrade.
type claim struct {
	fs.Lock   // of the whole request, but with the Type of this claim
	cell      uint64
	request   *call
	state     fs.LockState // 0: the request has failed
	disturbed bool         // the mount has attached anew during the request
	answered  time.Time

	released model.Moment // the beginning of the first call that may have ended it; 0: none has begun
	unlocked bool         // that call was an unlock, and has reported no loss
	freed    model.Moment // the end of the first call that has certainly done so; 0: none has
	doubted  model.Moment // when it was first at risk; see riskLocks
}

func cellsOf(l fs.Lock) (first, last uint64) { return l.Start, min(l.End, lockCells-1) }

func (c *caller) processOwner() uint64 { return 1<<32 + uint64(slices.Index(c.callers, c)) }

// pickLock returns a lock for an owner that uses a handle.
func (c *caller) pickLock(h *handle) fs.Lock {
	l := fs.Lock{Ino: h.Ino(), Kind: fs.LockFlock, Owner: h.id, Type: fs.LockType(1 + c.pick(2)), End: fs.LockEnd}
	if start := uint64(c.pick(lockCells + 1)); start < lockCells {
		l.Kind, l.Start, l.Owner = fs.LockRange, start, either(c.world, processLocks, c.processOwner(), h.id)
		if end := start + []uint64{0, 0, 0, 1, 2, lockCells}[c.pick(6)]; end < lockCells-1 {
			l.End = end
		}
	}
	return l
}

// claimsOf returns the claims of an owner on the bytes of l that may still hold.
func (c *caller) claimsOf(l fs.Lock) (list []*claim) {
	first, last := cellsOf(l)
	for _, o := range c.claims[l.Ino] {
		if o.request.by == c && o.Kind == l.Kind && o.Owner == l.Owner && first <= o.cell && o.cell <= last && o.freed == 0 {
			list = append(list, o)
		}
	}
	return list
}

// claim records a request.
func (c *caller) claim(k *call, l fs.Lock) (list []*claim) {
	for cell, last := cellsOf(l); cell <= last; cell++ {
		for one := l; one.Type >= fs.LockRead; one.Type-- {
			list = append(list, &claim{Lock: one, cell: cell, request: k})
		}
	}
	c.claims[l.Ino] = append(c.claims[l.Ino], list...)
	return list
}

// release is called when a call begins that ends some claims. If they were at risk before, the mount
// may have lost them then. It must have said so, by failing the handle.
func release(k *call, claims []*claim) {
	for _, o := range claims {
		if o.released == 0 && o.doubted != 0 && o.request.handle.LockLost() != nil {
			o.released = o.doubted
		}
		o.released = cmp.Or(o.released, k.Begin)
	}
}

// keep undoes release, after a request that has failed.
func keep(k *call, claims []*claim) {
	for _, o := range claims {
		if o.released == k.Begin {
			o.released = 0
		}
	}
}

func free(k *call, claims []*claim) {
	for _, o := range claims {
		o.freed = k.End
	}
}

func (c *caller) lock() {
	h := c.pickHandle()
	if h == nil {
		return
	}
	switch l, way := c.pickLock(h), c.pick(12); {
	case way < 3:
		c.unlock(h, l)
	case way < 5:
		c.testLock(h, l)
	default:
		c.requestLock(h, l, way > 9)
	}
}

func (c *caller) requestLock(h *handle, l fs.Lock, wait bool) {
	k := c.beginOn(h, "%v %d for %v, bytes %d to %d, wait %t", l.Kind, l.Ino, l.Type, l.Start, l.End, wait)
	replaced := c.claimsOf(l)
	writes := slices.ContainsFunc(replaced, func(o *claim) bool { return o.Type == fs.LockWrite && o.released == 0 })
	heldSome := len(replaced) > 0
	downgrades := l.Type == fs.LockRead && slices.ContainsFunc(replaced, func(o *claim) bool { return o.Type == fs.LockWrite })
	if converts := l.Kind == fs.LockFlock && writes != (l.Type == fs.LockWrite); !converts { // flock(2) first drops the old lock
		replaced = slices.DeleteFunc(replaced, func(o *claim) bool { return o.Type <= l.Type })
	}
	release(k, replaced)
	claims := c.claim(k, l)
	if wait { // the holder may never release its lock
		var cancel context.CancelFunc
		k.ctx, cancel = context.WithCancel(k.ctx)
		patience := []time.Duration{300 * time.Millisecond, 2 * c.sessionTimeout()}[c.pick(8)/7]
		defer time.AfterFunc(patience, cancel).Stop()
	}
	wasAttached := c.proc.conn.IsAttached()
	state, err := h.Lock(k.ctx, l, wait)
	if !c.end(k, err) {
		state = 0
	}
	disturbed := c.attached > k.Begin || !wasAttached
	switch {
	case state == fs.LockGranted:
	case l.Kind == fs.LockRange && !c.plan.Has(oldLevel):
		if !errors.Is(k.err, fs.ErrFenced) && k.err != errDied { // the session may have ended after a downgrade
			keep(k, replaced)
		}
	case state == 0 || disturbed && downgrades:
		c.riskLocks(k, l, heldSome && c.plan.Has(oldLevel))
	}
	c.Notef(c.name, "#%d granted: %t", k.ID, state == fs.LockGranted)
	for _, o := range claims {
		o.state, o.disturbed, o.answered = state, disturbed, time.Now()
	}
	if k.err == errDied { // the next process may have the lock. A kernel would repeat the request there.
		h.broken = true
		return
	}
	if state != fs.LockGranted {
		free(k, claims)
		return
	}
	if hidden := c.hiddenSince(k.session); hidden != 0 && hidden < k.Begin && k.session == k.lastSession {
		c.failf("locks: #%d was granted, although the log had taken the locks of its session", k.ID)
	}
	free(k, replaced)
	if len(c.claimsOf(wholeFile(l))) > len(claims) && l.Kind == fs.LockRange {
		c.Reached[severalLocks]++
	}
}

// riskLocks is called for a request whose outcome at the leader the mount may not know. At an old level, an
// owner that held a part of the range may lose its locks, and its handles then fail; see docs/guarantees.md.
func (c *caller) riskLocks(k *call, l fs.Lock, heldSome bool) {
	for _, o := range c.claimsOf(wholeFile(l)) {
		o.doubted = cmp.Or(o.doubted, k.Begin)
	}
	for _, o := range c.claims[l.Ino] {
		if heldSome && o.request.by == c && o.Kind == l.Kind && o.Owner == l.Owner {
			o.request.handle.lockAtRisk = true
		}
	}
}

// riskLocksOutOfReach is called when a session attaches. A new leader does not accept its locks on files
// that have left its subtree. The handles must then fail; see release.
func (m *mount) riskLocksOutOfReach(id fs.SessionID) {
	s, ok, _ := m.View().Session(id)
	if !ok || !m.isSubtree() {
		return
	}
	for ino, claims := range m.claims {
		if mayPin, _ := m.View().As(&s).Pinnable(ino); mayPin {
			continue
		}
		for _, o := range claims {
			if o.request.Mount == m.id {
				o.doubted, m.lockOutOfReach = cmp.Or(o.doubted, m.attached), true
			}
		}
	}
}

// hasRiskedLock reports whether a risk explains why a handle of a call fails.
func (m *mount) hasRiskedLock(k *call) bool {
	isLost := func(h *handle) bool {
		return h != nil && h.LockLost() != nil && (h.lockAtRisk || m.lockOutOfReach || m.hasLockedLostFile())
	}
	return m.excuse("lock at risk", isLost(k.handle) || isLost(k.source))
}

// hasLockedLostFile reports whether the mount has had a lock on a file whose creation is lost. Nobody can pin
// such a file, so the lock ends when the mount attaches again.
func (m *mount) hasLockedLostFile() bool {
	isOwn := func(o *claim) bool { return o.request.Mount == m.id }
	return slices.ContainsFunc(m.losses, func(l loss) bool { return m.isLostFile(l.ino) && slices.ContainsFunc(m.claims[l.ino], isOwn) })
}

const severalLocks = "route lock of an owner that has others"

func wholeFile(l fs.Lock) fs.Lock {
	l.Start, l.End = 0, fs.LockEnd
	return l
}

// checkLostLocks is called when a call through a handle has succeeded. That must not happen if the handle
// was open when the mount lost a lock: its user may rely on that.
func (c *caller) checkLostLocks(k *call) {
	if verb := k.verb(); k.handle.session == k.session || verb == "close" || verb == "unlock" || verb == "test" {
		return
	}
	opened := c.calls[k.handle.id-1].lastSession
	for _, claims := range c.claims {
		for _, o := range claims {
			r := o.request
			isHeld := o.state == fs.LockGranted && o.released == 0 && o.doubted == 0 && r.session == r.lastSession
			if isHeld && r.Mount == k.Mount && 0 < opened && opened <= r.session && c.lastHolder(r.session) < k.session {
				c.failf("lost lock: #%d has succeeded, although the lock of #%d has ended with its session", k.ID, r.ID)
			}
		}
	}
}

// lockTest is a call of F_GETLK that has succeeded.
type lockTest struct {
	*call
	asked    fs.Lock
	conflict *fs.Lock // nil: there was none
}

func (c *caller) testLock(h *handle, l fs.Lock) {
	k := c.beginOn(h, "test %v %d for %v, bytes %d to %d", l.Kind, l.Ino, l.Type, l.Start, l.End)
	conflict, _, busy, err := h.TestLock(k.ctx, l)
	if t := (lockTest{call: k, asked: l}); c.end(k, err) {
		if c.Notef(c.name, "#%d saw %+v", k.ID, conflict); busy {
			t.conflict = &conflict
		}
		c.lockTests = append(c.lockTests, t)
	}
}

func (c *caller) unlock(h *handle, l fs.Lock) {
	k, claims := c.beginOn(h, "unlock %v %d, bytes %d to %d", l.Kind, l.Ino, l.Start, l.End), c.claimsOf(l)
	release(k, claims)
	if _, err := h.Unlock(k.ctx, l); c.end(k, err) {
		free(k, claims)
		for _, o := range claims {
			o.unlocked = o.released == k.Begin
		}
	} else {
		h.broken = true // the unlock goes on in the background
	}
}

// closeLocks does what the kernel does for locks at close(2). It returns the claims that are certainly
// over once the handle is released.
func (c *caller) closeLocks(k *call, h *handle) []*claim {
	l := fs.Lock{Ino: h.Ino(), Kind: fs.LockFlock, Owner: h.id, End: fs.LockEnd}
	flocks := c.claimsOf(l)
	l.Kind, l.Owner = fs.LockRange, either(c.world, processLocks, c.processOwner(), h.id)
	ranges := c.claimsOf(l)
	all := slices.Concat(flocks, ranges)
	if release(k, all); c.plan.Has(processLocks) && len(ranges) > 0 &&
		(h.CloseLocks(k.ctx, l.Owner) != nil || c.proc.conn.Dead) {
		return flocks
	}
	return all
}

// conflicts reports whether o is in the way of a lock on a mount.
func (o *claim) conflicts(l fs.Lock, on model.Mount) bool {
	first, last := cellsOf(l)
	return o.Kind == l.Kind && (o.Owner != l.Owner || o.request.Mount != on) && first <= o.cell && o.cell <= last &&
		(o.Type == fs.LockWrite || l.Type == fs.LockWrite)
}

// certain returns when an owner has certainly held a claim. Its End is less than its Begin if it never has.
func (w *world) certain(o *claim) model.Span {
	if o.state != fs.LockGranted {
		return model.Span{Begin: math.MaxInt}
	}
	return model.Span{Begin: o.request.End, End: min(o.released, cmp.Or(w.hiddenSince(w.lastHolder(o.request.session)), math.MaxInt))}
}

// mayBlock reports whether a claim explains why a call has met a conflict.
func (w *world) mayBlock(o *claim, k *call) bool {
	if o.state == fs.LockBusy {
		return o.disturbed && o.request.Overlaps(k.Span) // the grant may be lost; see docs/guarantees.md
	}
	isFree := o.freed != 0 && o.freed < k.Begin && w.ended[o.request.session] > k.End &&
		!slices.ContainsFunc(o.request.by.crashes, k.Overlaps) // the leader has not heard of the release yet
	return o.request.Begin < k.End && !isFree
}

// checkLocks verifies that no two owners held conflicting locks, and that each refusal had a reason.
func (w *world) checkLocks() {
	for _, claims := range w.claims {
		for i, o := range claims {
			w.checkExclusion(o, claims[:i])
			if isFirst := i == 0 || claims[i-1].request != o.request; isFirst && o.state > fs.LockGranted {
				w.checkRefusal(o.request, o.Lock, nil)
			}
		}
	}
	for _, t := range w.lockTests {
		if t.conflict != nil {
			w.checkRefusal(t.call, t.asked, t.conflict)
			continue
		}
		for _, o := range w.claims[t.ino] {
			if held := w.certain(o); o.conflicts(t.asked, t.Mount) && held.Begin < t.Begin && t.End < held.End {
				w.failf("locks: #%d has not seen the lock of #%d", t.ID, o.request.ID)
			}
		}
	}
}

func (w *world) checkExclusion(l *claim, others []*claim) {
	one, held := l.Lock, w.certain(l)
	one.Start, one.End = l.cell, l.cell
	for _, o := range others {
		if !o.conflicts(one, l.request.Mount) {
			continue
		}
		if other := w.certain(o); max(held.Begin, other.Begin) < min(held.End, other.End) {
			w.failf("locks: #%d and #%d were both granted", o.request.ID, l.request.ID)
		}
		w.checkLockGrace(o, l)
		w.checkLockGrace(l, o)
	}
}

// checkLockGrace fails the run if a suspension has given a lock away although its holder cannot have been
// silent for long enough. The two claims conflict.
func (w *world) checkLockGrace(held, next *claim) {
	isPromised := w.plan.Has(courteous) && !w.plan.Has(oldLevel)
	if !isPromised || held.state != fs.LockGranted || next.state != fs.LockGranted || held.doubted != 0 {
		return
	}
	granted, until := next.request.End, min(held.released, cmp.Or(w.ended[w.lastHolder(held.request.session)], math.MaxInt))
	isLive := next.request.session == next.request.lastSession && granted < w.certain(next).End
	if isLive && held.request.End < next.request.Begin && granted < until &&
		next.answered.Sub(held.request.began) < (fs.LockTimeouts-1)*w.sessionTimeout() {
		w.failf("lock grace: #%d was granted, although the session of #%d had been silent only briefly", next.request.ID,
			held.request.ID)
	}
}

// checkRefusal looks for a lock that was in the way of l. If the call has named one, it must be that.
func (w *world) checkRefusal(k *call, l fs.Lock, named *fs.Lock) {
	if !slices.ContainsFunc(w.claims[l.Ino], func(o *claim) bool {
		isNamed := named == nil || o.Type == named.Type && named.Start <= o.cell && o.cell <= named.End
		return isNamed && o.conflicts(l, k.Mount) && w.mayBlock(o, k)
	}) && !w.excuse("refusal for an absent mount", w.mayBeAbsentWithLock(k, l.Ino)) {
		w.failf("locks: #%d was refused, but nobody held a conflicting lock", k.ID)
	}
}

// mayBeAbsentWithLock reports whether a call may have met another mount that was away, and had
// asked for a lock on a file. The leader does not learn which of its locks such a mount has
// released.
func (w *world) mayBeAbsentWithLock(k *call, ino fs.Ino) bool {
	return slices.ContainsFunc(w.claims[ino], func(o *claim) bool {
		r := o.request
		return r.Mount != k.Mount && r.Begin < k.End && (w.back[r.session] > k.Begin || w.back[r.lastSession] > k.Begin)
	})
}

// noteAbsence records until when a session has been away.
func (w *world) noteAbsence(id fs.SessionID, mark command.AbsenceMark) {
	w.back[id] = math.MaxInt
	if !mark.Away() {
		w.back[id] = w.tick()
	}
}
