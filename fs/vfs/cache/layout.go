package cache

import (
	"time"

	"dfs/fs"
)

const (
	// LayoutAgeMax is for how long a mount fetches bytes from where the leader has once said that
	// they are. A node may have moved them meanwhile (fs.Remap), which revokes no lease. The old
	// blobs are deleted after the cluster's garbage grace time, which is 30 s by default.
	LayoutAgeMax = 20 * time.Second
	// neighboursLooked is how many inode numbers SmallNeighbours looks at.
	neighboursLooked = 128
)

// Layout returns the layout of a range of a file. If it is not known it returns nil and the offset
// from which the leader must be asked. leased reports whether the mount has a lease on the file
// that it may use, and the file's record.
func (c *Cache) Layout(ino fs.Ino, r fs.Range) (layout *fs.Layout, unknown uint64, leased bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.usable(ino) == nil {
		return nil, r.From, false
	}
	a, ok := c.records.Attr(ino)
	if !ok { // while the lease is revoked, the leader sends no record, so asking again would not help
		return nil, r.From, false
	}
	layout, unknown, _ = c.records.Layout(&a, r.From, r.To)
	return layout, unknown, true
}

// ForgetLayout removes the layout of a file from the records, because it turned out to be wrong.
func (c *Cache) ForgetLayout(ino fs.Ino) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records.ForgetLayout(ino)
}

// IsLayoutOld reports whether the cached layout of a file is older than LayoutAgeMax.
func (c *Cache) IsLayoutOld(ino fs.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[ino]
	return e != nil && c.cfg.Boottime()-e.located >= LayoutAgeMax
}

// LearnLayout takes in the layout of a file from an offset on. The journal had no operations on the
// file at a stamp, before the call was sent.
func (a Answer) LearnLayout(ino fs.Ino, from uint64, layout *fs.Layout, at Stamp) {
	if !a.isCurrent(ino, at) {
		return
	}
	c := a.c
	e, now := c.entries[ino], c.cfg.Boottime()
	if now-e.located >= LayoutAgeMax {
		c.records.ForgetLayout(ino)
	}
	if !c.records.HasLayout(ino) {
		e.located = now
	}
	c.records.LearnLayout(from, fs.SizeMax, layout)
}

// SmallNeighbours returns, for a file of at most sizeMax bytes, other such files whose layout is
// not known yet. Files with numbers close to each other were made together, and are often read
// together.
func (c *Cache) SmallNeighbours(ino fs.Ino, sizeMax uint64) (list []fs.Ino) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a, ok := c.records.Attr(ino); !ok || a.Size > sizeMax {
		return nil
	}
	for other := ino + 1; other <= ino+neighboursLooked && len(list) < fs.AlsoMax; other++ {
		if c.entries[other] == nil {
			continue
		}
		a, ok := c.records.Attr(other)
		if ok && a.Type == fs.TypeRegular && a.Used > 0 && a.Size <= sizeMax {
			if _, _, known := c.records.Layout(&a, 0, a.Size); !known {
				list = append(list, other)
			}
		}
	}
	return list
}
