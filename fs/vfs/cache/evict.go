package cache

import "dfs/fs"

// evict releases the least recently used leases if there are too many, or if their records take too
// much memory. Those that are being released already do not count.
func (c *Cache) evict() {
	count := 0
	if len(c.entries)-len(c.releasing) > c.cfg.LeasesMax {
		count = c.cfg.LeasesMax/16 + 1
	}
	if limit := c.cfg.BytesMax; c.records.Bytes() > c.evictAt {
		c.forgetNames()
		if c.records.Bytes() > limit {
			count = max(count, len(c.entries)/4) // never those that a call has just asked for
		}
		c.evictAt = max(limit, c.records.Bytes()+limit/4) // it takes a moment until leases are released
	}
	var inos []fs.Ino
	for elem := c.lru.Front(); elem != nil && len(inos) < count; elem = elem.Next() {
		if ino := elem.Value.(*entry).ino; c.releasing[ino] == nil {
			inos = append(inos, ino)
		}
	}
	c.release(inos)
}

// forgetNames forgets the names in large directories, whose own leases may be in use all the time.
// It keeps those names that the leader does not know yet.
func (c *Cache) forgetNames() {
	keep := map[fs.Ino][]string{}
	for _, b := range c.batches {
		for _, n := range b.Names {
			keep[n.Dir] = append(keep[n.Dir], n.Name)
		}
	}
	for _, dir := range c.records.LargeDirs(c.cfg.LargeDir) {
		c.records.ForgetNames(dir, keep[dir])
		if e := c.entries[dir]; e != nil {
			c.now++
			e.cleared = c.now // earlier answers may contain names that have been removed since
		}
	}
}
