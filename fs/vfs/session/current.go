package session

import (
	"context"
	"fmt"
	"sync"

	"dfs/fs"
	"dfs/fs/broadcast"
)

// Current is the mount's session. There is none while a new one is being opened.
type Current struct {
	mu      sync.Mutex
	session *Session         // nil: none
	failure error            // why there will be no further session
	changed broadcast.Change // announced when a session or failure is set
}

// NewCurrent returns a Current with a first session.
func NewCurrent(s *Session) *Current { return &Current{session: s} }

// Get returns the session, nil if there is none.
func (c *Current) Get() *Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session
}

// Wait returns the session, and waits until there is one. After Fail it returns that error.
func (c *Current) Wait(ctx context.Context) (*Session, error) {
	for {
		c.mu.Lock()
		s, failure, changed := c.session, c.failure, c.changed.Next()
		c.mu.Unlock()
		if s != nil || failure != nil {
			return s, failure
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for a new session: %w", fs.Unavailable(ctx.Err()))
		}
	}
}

// Drop marks a session as ended. It returns false if another call has done so before.
func (c *Current) Drop(s *Session) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != s {
		return false
	}
	c.session = nil
	close(s.fenced)
	return true
}

// Set sets the next session.
func (c *Current) Set(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session = s
	c.changed.Announce()
}

// Fail is called in place of Set if there will be no next session.
func (c *Current) Fail(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failure = why
	c.changed.Announce()
}
