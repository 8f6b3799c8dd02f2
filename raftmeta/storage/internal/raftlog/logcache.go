package raftlog

import (
	"sync"

	"github.com/hashicorp/raft"
)

const (
	logCacheBytes = 16 << 20
	logCacheSlots = 4096
)

// logCache keeps the newest log entries in memory, up to a number of bytes: Raft reads most entries
// again soon after they were stored, to send them to followers and to apply them. Callers share the
// entries and must not change them.
type logCache struct {
	mu    sync.Mutex
	limit int
	size  int
	from  uint64      // index of queue[0]
	queue []*raft.Log // with consecutive indexes
}

func newLogCache(limit int) *logCache { return &logCache{limit: limit} }

func (c *logCache) get(index uint64, entry *raft.Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if index < c.from || index-c.from >= uint64(len(c.queue)) {
		return false
	}
	*entry = *c.queue[index-c.from]
	return true
}

func (c *logCache) put(entries []*raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		if len(c.queue) > 0 && e.Index != c.from+uint64(len(c.queue)) {
			c.clear()
		}
		if len(c.queue) == 0 {
			c.from = e.Index
		}
		c.queue = append(c.queue, e)
		c.size += len(e.Data)
	}
	n := 0
	for size := c.size; n < len(c.queue) && (size > c.limit || len(c.queue)-n > logCacheSlots); n++ {
		size -= len(c.queue[n].Data)
	}
	c.removeFirst(n)
}

// remove removes a range of entries. It may also remove others, which are then read from disk.
func (c *logCache) remove(from, to uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case len(c.queue) == 0 || to < c.from:
	case from <= c.from && to < c.from+uint64(len(c.queue))-1:
		c.removeFirst(int(to - c.from + 1))
	default:
		c.clear()
	}
}

// removeFirst removes the oldest n entries; mu is held.
func (c *logCache) removeFirst(n int) {
	for i := range n {
		c.size -= len(c.queue[i].Data)
		c.queue[i] = nil
	}
	c.queue = c.queue[n:]
	c.from += uint64(n)
}

func (c *logCache) clear() { c.queue, c.size, c.from = nil, 0, 0 }
