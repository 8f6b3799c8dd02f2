package cache

import "dfs/fs"

// While the leader decides an operation on a file, other operations on that file go to the leader, too.
// If the journal took one, the first one's result would lack it, and would not fit the records.

// decisions counts the operations that the leader is deciding.
type decisions struct {
	on map[fs.Ino]int // by the inodes that they change
	in map[fs.Ino]int // by directory, if they remove a name and only the leader knows what it means
}

// BeginDecision is called for operations that the leader must decide, before the journal is
// committed. end is called when the cache has learned the outcome.
func (c *Cache) BeginDecision(ops []fs.Op) (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	inos, dirs := c.changedBy(ops...), c.dirsOfUnknownNames(ops)
	count(c.deciding.on, inos, +1)
	count(c.deciding.in, dirs, +1)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		count(c.deciding.on, inos, -1)
		count(c.deciding.in, dirs, -1)
	}
}

func count(counts map[fs.Ino]int, inos []fs.Ino, change int) {
	for _, ino := range inos {
		if counts[ino] += change; counts[ino] == 0 {
			delete(counts, ino)
		}
	}
}

func (c *Cache) dirsOfUnknownNames(ops []fs.Op) (dirs []fs.Ino) {
	for _, op := range ops {
		effects := op.Effects()
		for _, n := range effects.Names {
			if _, known := c.records.Name(n.Dir, n.Name); !effects.NewNames && (!known || !c.isExclusive(n.Dir)) {
				dirs = append(dirs, n.Dir)
			}
		}
	}
	return dirs
}

// awaitsDecision reports whether the leader is deciding an operation that may change a file. It is false
// for directories, because changes of different names fit in any order.
func (c *Cache) awaitsDecision(ino fs.Ino) bool {
	if len(c.deciding.on) == 0 {
		return false
	}
	a, _ := c.records.Attr(ino)
	if a.IsDir() {
		return false
	}
	parent := c.records.Parent(ino)
	return c.deciding.on[ino] > 0 || c.deciding.in[parent] > 0 || len(c.deciding.in) > 0 && (a.Nlink > 1 || parent == 0)
}
