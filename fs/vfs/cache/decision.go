package cache

import (
	"context"
	"time"

	"dfs/fs"
)

// While the leader decides an operation on an inode, others on that inode wait, or go to the leader, too.
// The journal would judge them by records that lack the first one: it could give one name to two files.

// decisions counts the operations that the leader is deciding.
type decisions struct {
	on map[fs.Ino]int // by the inodes that they change
	in map[fs.Ino]int // by directory, if they remove a name, which may mean another file by then
}

// BeginDecision is called for operations that the leader must decide, before the journal is
// committed. end is called when the cache has learned the outcome.
func (c *Cache) BeginDecision(ops []fs.Op) (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	inos := c.changedBy(ops...)
	var dirs []fs.Ino
	for _, op := range ops {
		e := op.Effects()
		if e.Creates != 0 { // a lookup may bring its lease before the reply does
			inos = append(inos, e.Creates)
		}
		for _, n := range e.Names {
			if !e.NewNames {
				dirs = append(dirs, n.Dir)
			}
		}
	}
	count(c.deciding.on, inos, +1)
	count(c.deciding.in, dirs, +1)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		count(c.deciding.on, inos, -1)
		count(c.deciding.in, dirs, -1)
		c.changed.Announce()
	}
}

// decisionWait is how long an operation waits for the leader's reply to an earlier operation on the
// same inode. After that, the mount sends it to the leader instead of adding it to the journal.
const decisionWait = 100 * time.Millisecond

// AwaitDecision waits until the leader decides nothing about an inode, and reports whether that is so.
// Without the wait, busy threads would keep each other out of the journal for ever.
func (c *Cache) AwaitDecision(ctx context.Context, ino fs.Ino) bool {
	ctx, cancel := context.WithTimeout(ctx, decisionWait)
	defer cancel()
	for {
		c.mu.Lock()
		waits, changed := c.awaitsDecision(ino), c.changed.Next()
		c.mu.Unlock()
		if !waits {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

func count(counts map[fs.Ino]int, inos []fs.Ino, change int) {
	for _, ino := range inos {
		if counts[ino] += change; counts[ino] == 0 {
			delete(counts, ino)
		}
	}
}

// awaitsDecision reports whether the leader is deciding an operation that may change an inode.
func (t *table) awaitsDecision(ino fs.Ino) bool {
	if len(t.deciding.on) == 0 {
		return false
	}
	a, _ := t.records.Attr(ino)
	parent := t.records.Parent(ino)
	return t.deciding.on[ino] > 0 || t.deciding.in[parent] > 0 ||
		len(t.deciding.in) > 0 && (a.Nlink > 1 && !a.IsDir() || parent == 0)
}

// mayBeOvertaken reports whether programs may have seen a decision in another reply that the records of an
// inode still lack. The journal is committed before the decision is requested.
func (t *table) mayBeOvertaken(ino fs.Ino) bool {
	return t.awaitsDecision(ino) && t.pending[ino] == nil
}
