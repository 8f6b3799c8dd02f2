package cache

import (
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// Save adds the leases to a Handover that has its Inodes. No keepalive may be sent afterwards.
func (c *Cache) Save(h *ledger.Handover) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.LeasesUntil, h.Releasing = c.until(), slices.Collect(maps.Keys(c.releasing))
	open := map[fs.Ino]bool{}
	for i := range h.Inodes {
		open[h.Inodes[i].Attr.Ino] = true
	}
	for _, l := range c.holder.Reclaim() {
		if open[l.Ino] || len(h.Leases)+len(open) < c.cfg.FewLeases {
			h.Leases = append(h.Leases, l)
		} else {
			h.MoreLeases = append(h.MoreLeases, l)
		}
	}
}

// Adopt takes over from an earlier process of the mount. What the kernel has cached under the leases
// of h stays. Adopt has it drop all other attributes, and all names.
func (c *Cache) Adopt(h *ledger.Handover) {
	c.mu.Lock()
	c.holder.Renew(h.LeasesUntil, 0)
	c.manyLeases = len(h.MoreLeases) > 0
	for _, l := range slices.Concat(h.Leases, h.MoreLeases) {
		c.holder.Adopt(l.Ino, l.Mode)
		c.addEntry(l.Ino)
		c.entries[l.Ino].inKernel = true
	}
	inherited := c.cfg.Ledger.Leases.Inherited()
	var lost []fs.Ino
	for _, record := range inherited {
		if c.entries[record.Ino] == nil {
			lost = append(lost, record.Ino)
		}
	}
	c.release(h.Releasing)
	c.mu.Unlock()
	c.DropFromKernel(lost)
	for _, record := range inherited {
		c.cfg.Ledger.Leases.Remove(record)
	}
}
