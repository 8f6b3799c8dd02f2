// Package lazycontext has contexts that are made when somebody looks at them.
//
// Most requests to a mount are served from memory, and nobody looks at their context. To make a
// context with a timer for each of them takes a tenth of the mount's processor time when a program
// creates or removes many files.
package lazycontext

import (
	"context"
	"sync"
	"time"
)

// Maker makes a context. It is called at most once for each [Context].
type Maker interface {
	MakeContext() (context.Context, context.CancelFunc)
}

// Context is a context that Make makes when somebody looks at it. Whoever has set Make calls End.
type Context struct {
	Make Maker

	mu     sync.Mutex
	ctx    context.Context // nil: nobody has looked yet
	cancel context.CancelFunc
	ended  bool
}

var _ context.Context = (*Context)(nil)

func (c *Context) made() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx == nil {
		c.ctx, c.cancel = c.Make.MakeContext()
		if c.ended {
			c.cancel()
		}
	}
	return c.ctx
}

// End ends the context. It may be called several times.
func (c *Context) End() {
	c.mu.Lock()
	c.ended = true
	cancel := c.cancel
	c.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// Deadline implements [context.Context].
func (c *Context) Deadline() (time.Time, bool) { return c.made().Deadline() }

// Done implements [context.Context].
func (c *Context) Done() <-chan struct{} { return c.made().Done() }

// Err implements [context.Context].
func (c *Context) Err() error { return c.made().Err() }

// Value implements [context.Context].
func (c *Context) Value(key any) any {
	if _, ok := key.(Key); ok {
		return nil
	}
	return c.made().Value(key)
}

// timeout is a Context that ends at a certain time, or with its parent.
type timeout struct {
	Context
	parent context.Context
	at     time.Time
}

func (t *timeout) MakeContext() (context.Context, context.CancelFunc) {
	return context.WithDeadline(t.parent, t.at)
}

// Key is a key of context values that can be read without making a context. A [Maker] cannot set
// such a value, but a context of [WithTimeout] has those of its parent.
type Key string

func (t *timeout) Value(key any) any {
	if _, ok := key.(Key); ok {
		return t.parent.Value(key)
	}
	return t.Context.Value(key)
}

// WithTimeout is [context.WithTimeout], but sets no timer before somebody looks at the context.
func WithTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	t := &timeout{parent: parent, at: time.Now().Add(d)}
	t.Make = t
	return t, t.End
}
