package cache

import "dfs/fs"

// Adopt takes over from an earlier process of the mount. leases are those that the session still has.
// What the kernel has cached under them stays. Adopt has it drop all other attributes, and all names.
func (c *Cache) Adopt(leases []fs.Lease) {
	c.mu.Lock()
	for _, l := range leases {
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
	c.mu.Unlock()
	kernel := c.Kernel()
	kernel.DropNames()
	for _, ino := range lost {
		kernel.DropAttr(ino)
	}
	for _, record := range inherited {
		c.cfg.Ledger.Leases.Remove(record)
	}
}
