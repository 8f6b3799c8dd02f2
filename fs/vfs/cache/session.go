package cache

import (
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// releasesMax bounds the released leases in one keepalive.
const releasesMax = 16384

// KeepaliveDue returns a channel that has a token when a keepalive should be sent at once, to tell
// the leader of released leases.
func (c *Cache) KeepaliveDue() <-chan struct{} { return c.due }

// BeginKeepalive is called before a keepalive is sent. It returns the released leases for it.
func (c *Cache) BeginKeepalive(seq uint64) []fs.LeaseRelease {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keepalives[seq] = c.cfg.Boottime()
	n := min(len(c.released), releasesMax)
	list := c.released[:n:n]
	if c.released = c.released[n:]; len(c.released) > 0 {
		signal(c.due)
	}
	return list
}

// Renew records that a keepalive, and so all earlier ones, were answered. That prolongs all leases.
// timeout is that of the session.
func (c *Cache) Renew(seq uint64, timeout time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if sent, ok := c.keepalives[seq]; ok {
		c.holder.Renew(sent, timeout)
	}
	maps.DeleteFunc(c.keepalives, func(other uint64, _ time.Duration) bool { return other <= seq })
}

// HandleEvent takes in what the leader says about leases. It does not wait for the releases.
func (c *Cache) HandleEvent(event *fs.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holder.Attached(event.Term)
	c.revoke(event.Revocations)
	if event.Extended {
		c.holder.Extended()
	}
}

// Reclaim returns the leases for a leader that may not know them. Only leases from that leader
// count from now on, and none before its first event.
func (c *Cache) Reclaim() []fs.Lease {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.keepalives)
	c.released = nil // they are not in the list, and their numbers would mean something else to another leader
	return c.holder.Reclaim()
}

// LoseAll forgets all leases and records, because the session has ended. It returns when the kernel
// has dropped what it has cached.
func (c *Cache) LoseAll() {
	c.mu.Lock()
	inos := slices.Collect(maps.Keys(c.entries))
	c.mu.Unlock()
	open := c.openAmong(inos)

	c.mu.Lock()
	var cached []kernelInode
	for _, e := range c.entries {
		if is, asked := open[e.ino]; e.inKernel || is || !asked { // not asked: the lease is newer than the list
			cached = append(cached, c.kernelInode(e))
		}
	}
	c.holder.Lose()
	clear(c.entries)
	c.lru.Init()
	c.records = state.NewPartial()
	clear(c.keepalives)
	c.released = nil
	c.drops++
	drop := c.drops
	c.changed.Announce()
	c.mu.Unlock()
	c.dropWithPages(cached, drop)
}
