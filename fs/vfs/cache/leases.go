package cache

import (
	"context"
	"errors"

	"dfs/fs"
	"dfs/fs/lease"
)

// Valid reports whether leases may be used at all now: the session is certainly alive.
func (c *Cache) Valid() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.valid()
}

func (c *Cache) valid() bool { return c.cfg.Boottime() < c.holder.Until() }

// Holds reports whether the mount has a lease of at least some mode that may be used now.
func (c *Cache) Holds(ino fs.Ino, mode fs.LeaseMode) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.remaining(ino) > 0 && c.holder.Held(ino).Mode >= mode
}

// IsUnreleased reports whether the mount has a valid lease, even if it has been revoked. Until it
// is released, no other mount changes the inode.
func (c *Cache) IsUnreleased(ino fs.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.holder.Held(ino).Mode > fs.LeaseNone && c.valid()
}

// AllExclusive reports whether the mount holds all of some inodes exclusively, even if the leases
// may not be used now.
func (c *Cache) AllExclusive(inos ...fs.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ino := range inos {
		if !c.isExclusive(ino) {
			return false
		}
	}
	return true
}

// IsAlone reports whether the mount has an exclusive lease on an inode and has not been asked to
// release it.
func (c *Cache) IsAlone(ino fs.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.isLeaving(ino) && c.isExclusive(ino)
}

func (c *Cache) isExclusive(ino fs.Ino) bool { return c.holder.Held(ino).Mode == fs.LeaseExclusive }

// isLeaving reports whether a lease has to be released.
func (c *Cache) isLeaving(ino fs.Ino) bool {
	_, leaving := c.holder.Leaving(ino)
	return leaving
}

// Change keeps exclusive leases from being released while their inodes are changed. It is nil if
// the change could not begin.
type Change []lease.Use

// BeginChange keeps the exclusive leases on all of inos, and on those of also that are held, until
// EndChange. Otherwise it returns an inode that prevents that: its lease is missing or, if retry is
// not nil, is being released. retry is closed when it is worth trying again.
func (c *Cache) BeginChange(inos, also []fs.Ino) (_ Change, obstacle fs.Ino, retry <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Boottime()
	for _, list := range [...][]fs.Ino{inos, also} {
		for _, ino := range list {
			if c.isLeaving(ino) {
				return nil, ino, c.changed.Next()
			}
		}
	}
	for _, ino := range inos {
		if !c.isExclusive(ino) || now >= c.holder.Until() {
			return nil, ino, nil
		}
	}
	change := make(Change, 0, len(inos)+len(also))
	for _, list := range [...][]fs.Ino{inos, also} {
		for _, ino := range list {
			if use, ok := c.holder.Begin(ino, fs.LeaseExclusive, now); ok {
				change = append(change, use)
			}
		}
	}
	return change, 0, nil
}

// EndChange lets the leases of a change be released. change may be nil.
func (c *Cache) EndChange(change Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, use := range change {
		use.Done()
	}
	c.changed.Announce()
}

// ErrWanted says that a lease has to be released, usually because another mount wants the inode.
var ErrWanted = errors.New("the file's lease is wanted")

// UntilWanted returns a context that also ends when the lease on an inode has to be released, with
// ErrWanted as its cause. The caller must call stop.
func (c *Cache) UntilWanted(ctx context.Context, ino fs.Ino) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for {
			c.mu.Lock()
			leaving, changed := c.isLeaving(ino), c.changed.Next()
			c.mu.Unlock()
			if leaving {
				cancel(ErrWanted)
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
