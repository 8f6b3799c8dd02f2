package world

import (
	"cmp"
	"context"
	"math"
	"time"

	"dfs/fs"
	"dfs/test/sim/internal/model"
)

// heldLock is one request for a file lock. Each handle is an owner, and has one lock at most.
type heldLock struct {
	fs.Lock
	request   *call
	state     fs.LockState // 0: the request has failed
	released  *call        // the first unlock or close; nil: none has begun
	unlocked  bool         // that call has certainly released the lock
	disturbed bool         // the mount has attached anew during the request
}

// release is called when a call begins that releases the lock. l may be nil.
func (l *heldLock) release(k *call) {
	if l != nil && l.released == nil {
		l.released = k
	}
}

// lock releases the lock of a handle, or else requests one.
func (c *caller) lock() {
	h := c.pickHandle()
	if h == nil {
		return
	}
	if h.lock != nil {
		c.unlock(h)
		return
	}
	l := &heldLock{Lock: fs.Lock{Ino: h.Ino(), Kind: fs.LockFlock, Owner: h.id, Type: fs.LockType(1 + c.pick(2)), End: fs.LockEnd}}
	if n := uint64(c.pick(6)); n < 4 {
		l.Kind, l.Start, l.End = fs.LockRange, n/2, n/2+n%2
	}
	if c.pick(6) == 5 {
		c.testLock(h, l)
		return
	}
	wait := c.pick(3) == 0
	k := c.beginOn(h, "%v %d for %v, bytes %d to %d, wait %t", l.Kind, l.Ino, l.Type, l.Start, l.End, wait)
	l.request, c.locks = k, append(c.locks, l)
	if wait { // the holder may never release its lock
		var cancel context.CancelFunc
		k.ctx, cancel = context.WithCancel(k.ctx)
		defer time.AfterFunc(300*time.Millisecond, cancel).Stop()
	}
	wasAttached := c.proc.conn.IsAttached()
	state, err := h.Lock(k.ctx, l.Lock, wait)
	if c.end(k, err) {
		l.state, l.disturbed = state, c.attached > k.Begin || !wasAttached
		c.Notef(c.name, "#%d granted: %t", k.ID, state == fs.LockGranted)
	}
	if l.state == fs.LockGranted {
		h.lock = l
	}
}

// testLock is F_GETLK. A conflict counts as a refused request.
func (c *caller) testLock(h *handle, l *heldLock) {
	k := c.beginOn(h, "test %v %d for %v, bytes %d to %d", l.Kind, l.Ino, l.Type, l.Start, l.End)
	if _, _, busy, err := h.TestLock(k.ctx, l.Lock); c.end(k, err) && busy {
		l.request, l.state, c.locks = k, fs.LockBusy, append(c.locks, l)
	}
}

func (c *caller) unlock(h *handle) {
	k, l := c.beginOn(h, "unlock %d", h.Ino()), h.lock
	l.release(k)
	_, err := h.Unlock(k.ctx, l.Lock)
	l.unlocked, h.lock = c.end(k, err), nil
	h.broken = h.broken || !l.unlocked // the unlock goes on in the background
}

func (l *heldLock) conflicts(o *heldLock) bool {
	return l.Ino == o.Ino && l.Kind == o.Kind && l.Owner != o.Owner && l.Start <= o.End && o.Start <= l.End &&
		(l.Type == fs.LockWrite || o.Type == fs.LockWrite)
}

// checkLocks verifies that no two owners held conflicting locks, and that each refusal had a reason.
func (w *world) checkLocks() {
	heldUntil := func(l *heldLock) model.Moment {
		return min(l.released.Begin, cmp.Or(w.hiddenSince(l.request.session), math.MaxInt))
	}
	for _, l := range w.locks {
		blocked := false
		for _, o := range w.locks {
			if !l.conflicts(o) {
				continue
			}
			if l.state == fs.LockGranted && o.state == fs.LockGranted &&
				max(l.request.End, o.request.End) < min(heldUntil(l), heldUntil(o)) {
				w.failf("locks: #%d and #%d were both granted", l.request.ID, o.request.ID)
			}
			free := o.unlocked && o.released.End < l.request.Begin && w.ended[o.request.session] > l.request.End
			lostGrant := o.request.Overlaps(l.request.Span) && o.disturbed // see docs/guarantees.md
			blocked = blocked || lostGrant || o.state != fs.LockBusy && o.request.Begin < l.request.End && !free
		}
		if l.state > fs.LockGranted && !blocked {
			w.failf("locks: #%d was refused, but nobody held a conflicting lock", l.request.ID)
		}
	}
}
