// Package tasks owns the goroutines of a mount, so that closing the mount can cancel them and wait
// for them.
package tasks

import (
	"context"
	"sync"
	"time"
)

// idleMax is how long a goroutine without a task waits for the next one.
const idleMax = time.Second

// Group runs tasks. Its methods may be called from any goroutine, and under any lock.
type Group struct {
	ctx    context.Context
	cancel context.CancelFunc
	next   chan func() // to a goroutine that has nothing to do

	mu      sync.Mutex
	stopped bool
	running sync.WaitGroup
}

// New returns a group whose context has the values of ctx, but does not end with it.
func New(ctx context.Context) *Group {
	g := &Group{next: make(chan func())}
	g.ctx, g.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return g
}

// Context returns the context for tasks. Cancel ends it.
func (g *Group) Context() context.Context { return g.ctx }

// Go runs a task in the background. After Stop it returns false and runs nothing.
func (g *Group) Go(task func()) bool {
	if !g.add() {
		return false
	}
	select {
	case g.next <- task:
	default:
		go g.work(task)
	}
	return true
}

// Loop runs each of some loops in the background. They must return when their context ends.
func (g *Group) Loop(loops ...func(context.Context)) {
	for _, loop := range loops {
		g.Go(func() { loop(g.ctx) })
	}
}

// Run is Go for a task that the caller runs itself.
func (g *Group) Run(task func()) bool {
	if !g.add() {
		return false
	}
	defer g.running.Done()
	task()
	return true
}

// Stop makes the group refuse new tasks.
func (g *Group) Stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopped = true
}

// Stopped reports whether the group refuses new tasks.
func (g *Group) Stopped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopped
}

// Cancel stops the group, ends its context, and waits until all tasks have returned.
func (g *Group) Cancel() {
	g.Abandon()
	g.running.Wait()
}

// Abandon is Cancel that does not wait.
func (g *Group) Abandon() {
	g.Stop()
	g.cancel()
}

func (g *Group) add() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.stopped {
		g.running.Add(1)
	}
	return !g.stopped
}

// work runs a task, and then further ones. A new goroutine for each small flush would take a tenth
// of the mount's processor time, because its stack would have to grow several times.
func (g *Group) work(task func()) {
	for {
		task()
		g.running.Done()
		select {
		case task = <-g.next:
		case <-time.After(idleMax):
			return
		case <-g.ctx.Done():
			return
		}
	}
}
