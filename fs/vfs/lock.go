package vfs

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/vfs/locktable"
)

// errLockLost is returned by all calls on a handle whose user relies on a lock that is gone.
var errLockLost = fmt.Errorf("a lock was lost with the session: %w", fs.ErrFenced)

// LockLost returns an error if a lock that was taken through the handle was lost with its session.
// What the user of the handle does from then on would be done without the lock. The error stays
// until the handle is released.
func (h *Handle) LockLost() error {
	if h.lockLost.Load() {
		return fmt.Errorf("inode %d: %w", h.n.ino, errLockLost)
	}
	return nil
}

// LoseLock implements locktable.Handle.
func (h *Handle) LoseLock() { h.lockLost.Store(true) }

// Lock requests a lock on the handle's file for l.Owner; l.Ino is set here. With wait it waits
// until the lock is granted or ctx ends. If the lock is granted at the moment when ctx ends, the
// caller has it, and there is no error. The state is LockGranted, LockBusy (without wait),
// LockDeadlock or LockFull. After an error the lock is not held, or is released in the background.
// Then a write lock that was to become a read lock may still be a write lock.
func (h *Handle) Lock(ctx context.Context, l fs.Lock, wait bool) (fs.LockState, error) {
	if err := h.usable(); err != nil {
		return 0, err
	}
	l.Ino = h.n.ino
	state, err := h.lock(ctx, &l, wait)
	if err != nil {
		return 0, fmt.Errorf("lock inode %d: %w", l.Ino, err)
	}
	return state, nil
}

func (h *Handle) lock(ctx context.Context, l *fs.Lock, wait bool) (fs.LockState, error) {
	f := h.f
	if err := f.awaitClosedLocks(ctx, l.Ino); err != nil {
		return 0, err
	}
	o := f.locks.Use(l)
	defer f.locks.Release(o)
	if l.Type == fs.LockRead && !f.hasSharedAll(h.n, o, l) { // it may replace a write lock
		if err := f.shareWritten(h.n, o, l); err != nil {
			return 0, err
		}
	}
	ticket, again := f.locks.NewTicket()
	defer f.locks.DropTicket(ticket)
	call := fs.LockCall{Action: fs.LockTry, Lock: *l}
	if wait {
		call.Action, call.Ticket = fs.LockWait, ticket
	}
	heldSome := f.locks.Holds(o, l.Start, l.End)
	state, err := f.requestLock(ctx, o, h, l, call, again)
	if err != nil && !errors.Is(err, errLockLost) {
		return f.abandonLock(o, h, l, ticket, err)
	}
	f.locks.Requested(o, l, state == fs.LockGranted)
	if err == nil && state == fs.LockGranted {
		if err := f.dropUncovered(l.Ino); err != nil {
			f.releaseUnwantedSoon(o, h.n, l, heldSome)
			return 0, err
		}
	}
	return state, err
}

// awaitClosedLocks waits until the locks of handles that were closed before are released.
func (f *FS) awaitClosedLocks(ctx context.Context, ino fs.Ino) error {
	ctx, cancel := lazycontext.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	return f.locks.AwaitClosed(ctx, ino)
}

// requestLock asks the leader for a lock. While the request is queued there, it asks again when the
// leader says that it is worth it, and when another leader, or a new stream to the same one, may
// have forgotten the request.
func (f *FS) requestLock(ctx context.Context, o *locktable.Owner, h *Handle, l *fs.Lock, c fs.LockCall, again <-chan struct{}) (fs.LockState, error) {
	for {
		_, changed := f.locks.Generation()
		state, err := f.requestLockOnce(ctx, o, h, l, c)
		if err != nil || state != fs.LockQueued {
			return state, err
		}
		select {
		case <-again:
		case <-changed:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

func (f *FS) requestLockOnce(ctx context.Context, o *locktable.Owner, h *Handle, l *fs.Lock, c fs.LockCall) (fs.LockState, error) {
	short, cancel := lazycontext.WithTimeout(ctx, f.cfg.OpTimeout) // another call of the owner may be looking for a leader
	defer cancel()
	if err := o.Begin(short); err != nil {
		return 0, err
	}
	defer o.End()
	if h.lockLost.Load() {
		return 0, errLockLost
	}
	f.locks.Requesting(o, l)
	a, err := f.lockCall(ctx, o, c, f.grantTo(o, h, l))
	return a.State, err
}

// grantTo returns what lockCall does with the answer to a request for l.
func (f *FS) grantTo(o *locktable.Owner, h *Handle, l *fs.Lock) func(fs.LockState) {
	return func(state fs.LockState) {
		if state == fs.LockGranted {
			f.locks.Grant(o, h, l)
		}
	}
}

// abandonMax bounds how long a caller waits to learn the outcome of a request that it has given up.
const abandonMax = 2 * time.Second

// abandonLock makes sure that a lock is not held without anybody knowing, after a request for it
// has ended with err and without an outcome. If the lock turns out to be held within abandonMax,
// the caller has it after all. Otherwise it is released in the background.
func (f *FS) abandonLock(o *locktable.Owner, h *Handle, l *fs.Lock, ticket uint64, err error) (fs.LockState, error) {
	var decided atomic.Bool // the first of the two goroutines that sets it handles the outcome
	outcome := make(chan fs.LockState, 1)
	f.locks.Use(l)
	running := f.spawn(func() {
		defer f.locks.Release(o)
		state, heldSome := f.cancelLock(o, h, l, ticket)
		if !decided.Swap(true) {
			outcome <- state
			return
		}
		if state == fs.LockGranted {
			f.releaseUnwanted(o, h.n, l, heldSome)
		}
	})
	if !running {
		f.locks.Release(o)
		return 0, fs.ErrClosed
	}
	timer := time.NewTimer(abandonMax)
	defer timer.Stop()
	select {
	case state := <-outcome:
		return grantedOr(state, err)
	case <-timer.C:
	}
	if decided.Swap(true) {
		return grantedOr(<-outcome, err)
	}
	return 0, err
}

func grantedOr(state fs.LockState, err error) (fs.LockState, error) {
	if state == fs.LockGranted {
		return state, nil
	}
	return 0, err
}

// cancelLock withdraws a request at the leader. The state is LockGranted if the lock is held
// nevertheless. heldSome reports whether the owner held a part of it before.
func (f *FS) cancelLock(o *locktable.Owner, h *Handle, l *fs.Lock, ticket uint64) (state fs.LockState, heldSome bool) {
	state = fs.LockBusy
	f.untilAnswered(o, func() error {
		heldSome = f.locks.Holds(o, l.Start, l.End)
		a, err := f.lockCall(f.life, o, fs.LockCall{Action: fs.LockCancel, Ticket: ticket, Lock: *l}, f.grantTo(o, h, l))
		if err != nil {
			return err
		}
		state = a.State
		if l.Kind == fs.LockFlock && !f.locks.Holds(o, 0, fs.LockEnd) { // the leader may have the lock that was to be converted
			_, err = f.lockCall(f.life, o, fs.LockCall{Action: fs.LockUnlock, Lock: *l}, func(fs.LockState) {})
		}
		return err
	})
	f.locks.Requested(o, l, state == fs.LockGranted)
	return state, heldSome
}

// releaseUnwanted releases a lock that its caller does not know of. If the caller held a part of it
// before, that part goes with it. Then all locks of the owner are released, and its handles become
// useless, so that the caller learns of the loss.
func (f *FS) releaseUnwanted(o *locktable.Owner, n *inode, l *fs.Lock, heldSome bool) {
	unwanted := *l
	if heldSome {
		f.locks.LoseHandles(o)
		unwanted.Start, unwanted.End = 0, fs.LockEnd
	}
	f.unlock(n, o, &unwanted)
}

// releaseUnwantedSoon is releaseUnwanted in the background.
func (f *FS) releaseUnwantedSoon(o *locktable.Owner, n *inode, l *fs.Lock, heldSome bool) {
	f.locks.Use(l)
	running := f.spawn(func() {
		defer f.locks.Release(o)
		f.releaseUnwanted(o, n, l, heldSome)
	})
	if !running { // the mount is being closed, and its locks end with its session
		f.locks.Release(o)
	}
}
