package cache

import (
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/journal"
)

// While the leader decides an operation on a file, the journal takes no other one on that file. The
// result would lack that operation, and could not be fitted into the records.

// anyFile stands for the file that a name means, if only the leader knows which one that is.
const anyFile fs.Ino = 0

// BeginDecision is called for operations that the leader must decide, before the journal is
// committed. end is called when the cache has learned the outcome.
func (c *Cache) BeginDecision(ops []fs.Op) (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	inos := c.changedBy(ops...)
	if slices.ContainsFunc(ops, c.changesUnknownFile) {
		inos = append(inos, anyFile)
	}
	for _, ino := range inos {
		c.deciding[ino]++
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, ino := range inos {
			if c.deciding[ino]--; c.deciding[ino] == 0 {
				delete(c.deciding, ino)
			}
		}
	}
}

func (c *Cache) changesUnknownFile(op fs.Op) bool {
	_, creates := op.(*fs.Create)
	_, links := op.(*fs.Link)
	return !creates && !links && slices.ContainsFunc(journal.NamesOf(op), func(n journal.Name) bool {
		_, known := c.records.Name(n.Dir, n.Name)
		return !known || !c.isExclusive(n.Dir)
	})
}

// awaitsDecision is false for directories, because changes of different names fit in any order.
func (c *Cache) awaitsDecision(ino fs.Ino) bool {
	if c.deciding[ino]+c.deciding[anyFile] == 0 {
		return false
	}
	a, _ := c.records.Attr(ino)
	return !a.IsDir()
}
