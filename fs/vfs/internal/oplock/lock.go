// Package oplock has the lock that orders a mount's changes of one file.
//
// The holder may wait for the leader, the leader for the release of a lease, and that release for
// a flush, or for pages which the kernel writes back. Both need the lock, too. So they can
// interrupt its holder.
package oplock

import (
	"context"
	"errors"
	"sync"
)

// Lock is a mutex whose waits end with a context.
type Lock struct {
	held chan struct{}

	mu        sync.Mutex
	urgent    int                     // calls of LockUrgently that wait
	interrupt context.CancelCauseFunc // from the last call of Interruptible, or nil
}

// New returns an unlocked Lock.
func New() Lock { return Lock{held: make(chan struct{}, 1)} }

// Lock takes the lock, or returns the error of ctx.
func (l *Lock) Lock(ctx context.Context) error {
	select {
	case l.held <- struct{}{}:
		return nil
	default: // only a call that waits asks for ctx.Done, because that costs time (see package lazycontext)
	}
	select {
	case l.held <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Unlock releases the lock.
func (l *Lock) Unlock() { <-l.held }

var errInterrupted = errors.New("a flush or the write-back of a mapping needs the file")

// LockUrgently is Lock that interrupts each holder which has allowed that.
func (l *Lock) LockUrgently(ctx context.Context) error {
	l.mu.Lock()
	if l.urgent++; l.interrupt != nil {
		l.interrupt(errInterrupted)
	}
	l.mu.Unlock()
	err := l.Lock(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.urgent--
	return err
}

// Interruptible returns a context for the holder, which also ends when a call of LockUrgently waits.
func (l *Lock) Interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, callKey{}, ctx))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interrupt = cancel; l.urgent > 0 {
		cancel(errInterrupted)
	}
	return ctx, func() { cancel(nil) }
}

// IsInterrupted reports whether LockUrgently has ended a context.
func IsInterrupted(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errInterrupted) }

type callKey struct{}

// Uninterrupted returns the context that was passed to Interruptible, with the deadline of ctx. It is
// for a holder that cannot give way yet. IsInterrupted(ctx) must be true.
func Uninterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	call := ctx.Value(callKey{}).(context.Context)
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithDeadline(call, deadline)
	}
	return context.WithCancel(call)
}
