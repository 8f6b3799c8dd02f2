package writeback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/client"
)

const (
	// stepsTimeouts is for how many time-outs of the session Steps keeps a revoked lease. After twelve,
	// the leader ends the session.
	stepsTimeouts = 8
	// abandonedStepMax is how long each step may still take after the caller has given up. So Ctrl-C
	// leaves no half of a change, but still ends a program during an outage.
	abandonedStepMax = 5 * time.Second
)

// Steps is a change of a file that may take many transactions. It keeps the exclusive lease and the
// operation lock between them, so that other mounts neither see a part of it nor write in between. On
// this mount, the file keeps its old size meanwhile, and reads wait. The caller must call End.
type Steps struct {
	n         *Inode
	release   func()        // nil: neither the lease nor the lock is held
	keeps     time.Duration // a revoked lease
	until     time.Time
	isDivided bool // one transaction was not enough
}

// partialChange is the time in which Steps has done only a part of a change.
type partialChange struct {
	before fs.Attr
	over   chan struct{}
}

// Steps begins a change in steps.
func (n *Inode) Steps() *Steps { return &Steps{n: n} }

// Do runs one step within OpTimeout. In a very long change, others may have changed the file since the
// last. The first step must try the whole change. Each error but ErrTooManyExtents ends the change.
func (s *Steps) Do(ctx context.Context, step func(context.Context) error) error {
	if s.isDivided {
		var cancel func()
		ctx, cancel = outlive(ctx, abandonedStepMax)
		defer cancel()
	}
	err := s.do(ctx, step)
	if errors.Is(err, fs.ErrTooManyExtents) {
		s.isDivided = true
	} else if err != nil && s.isDivided {
		s.End()
		s.n.w.cache.DropPages(s.n.ino) // the kernel assumes that a failed call has changed nothing
	}
	return fs.StaleIfGone(err)
}

// outlive returns a context that ends some time after its parent.
func outlive(parent context.Context, by time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { time.AfterFunc(by, cancel) })
	return ctx, func() { stop(); cancel() }
}

func (s *Steps) do(ctx context.Context, step func(context.Context) error) error {
	n, w := s.n, s.n.w
	if s.release != nil && w.cache.IsAlone(n.ino) {
		s.until = time.Now().Add(s.keeps)
	} else if s.release == nil || time.Now().After(s.until) {
		s.End()
		if err := w.waitWithProgress(ctx, s.acquire); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, w.cfg.OpTimeout)
	defer cancel()
	defer w.ticks.Add(1)
	if s.isDivided && n.partial.Load().ifRunning() == nil {
		before, err := n.Refresh(ctx)
		if err != nil {
			return err
		}
		n.partial.Store(&partialChange{before, make(chan struct{})})
	}
	return step(ctx)
}

func (s *Steps) acquire(ctx context.Context) error {
	holder, release, err := s.n.acquire(ctx)
	if err != nil {
		return err
	}
	// Calls that wait for the lease must not give up either, even if they miss a turn between two attempts.
	s.keeps = min(stepsTimeouts*holder.Timeout(), s.n.w.cfg.OpTimeout/2*(client.WaitsMax-1))
	s.until = time.Now().Add(s.keeps)
	if err := s.n.Lock(ctx); err != nil {
		release()
		return err
	}
	s.release = release
	return nil
}

// End lets others use the file again.
func (s *Steps) End() {
	if s.release == nil {
		return
	}
	if c := s.n.partial.Load().ifRunning(); c != nil {
		close(c.over)
	}
	s.n.Unlock()
	s.release()
	s.release = nil
}

// ifRunning returns nil if c is nil or over, and otherwise c.
func (c *partialChange) ifRunning() *partialChange {
	if c == nil {
		return nil
	}
	select {
	case <-c.over:
		return nil
	default:
		return c
	}
}

// Show is Observe for attributes that a program gets. It leaves out a change in steps that is running.
// It must not wait for that change, because the kernel locks the directory during a lookup.
func (n *Inode) Show(a fs.Attr) fs.Attr {
	earlier := n.partial.Load().ifRunning()
	a = n.Observe(a)
	if c := cmp.Or(earlier, n.partial.Load().ifRunning()); c != nil {
		a.Size, a.Used, a.Mtime, a.Version = c.before.Size, c.before.Used, c.before.Mtime, c.before.Version
	}
	return a
}

// OutsideSteps calls read until no change in steps has run during the call. It reports whether it has
// met such a change.
func (n *Inode) OutsideSteps(ctx context.Context, read func() error) (met bool, err error) {
	for ; ; met = true {
		last := n.partial.Load()
		if last.ifRunning() != nil {
			select {
			case <-last.over:
				continue
			case <-ctx.Done():
				return true, fmt.Errorf("inode %d is busy: %w", n.ino, fs.Unavailable(ctx.Err()))
			}
		}
		if err := read(); n.partial.Load() == last {
			return met, err
		}
	}
}
