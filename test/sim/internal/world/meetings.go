package world

import (
	"fmt"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/test/sim/internal/cluster"
)

// In these scenes, a second mount uses files while the first one still works on them.

// liveCopy reads a file that another mount keeps writing. The log is slow, so the reader waits long
// enough to earn turns.
func (c *caller) liveCopy() {
	name, other := fs.Name{Dir: c.home, Name: "live"}, c.neighbour()
	h := c.writeNew(name)
	if h == nil || other.mount == c.mount {
		return
	}
	if a, ok := other.lookupAt(name); !ok || a.Ino != h.Ino() {
		return
	}
	other.openIn(&other.slots[0], h.Ino(), syscall.O_RDWR)
	if other.slots[0] == nil {
		return
	}
	c.LogSync = 20 * time.Millisecond
	defer func() { c.LogSync = 0 }()
	var reading sync.WaitGroup
	reading.Go(func() {
		for range 30 {
			other.readUncached(other.slots[0])
			time.Sleep(cluster.Between(c.Dice("live copy"), 50*time.Microsecond, 3*time.Millisecond))
		}
	})
	for range 40 {
		c.writeTo(h)
		time.Sleep(4 * time.Millisecond)
	}
	reading.Wait()
}

// freshTree has another mount walk through a tree whose files are closed, and not flushed yet.
func (c *caller) freshTree() {
	const dirs, files = 3, 2
	name, other := fs.Name{Dir: c.home, Name: "fresh"}, c.neighbour()
	top := c.mkdirAt(name)
	for d := 0; d < dirs && top != 0; d++ {
		dir := c.mkdirAt(fs.Name{Dir: top, Name: fmt.Sprint(d)})
		for f := 0; f < files && dir != 0; f++ {
			c.writeNew(fs.Name{Dir: dir, Name: fmt.Sprint(f)})
			c.closeIn(&c.slots[0])
		}
	}
	if !other.listAt(name, top) {
		return
	}
	for d := range dirs {
		dir, ok := other.lookupAt(fs.Name{Dir: top, Name: fmt.Sprint(d)})
		if !ok {
			return
		}
		other.listDir(dir.Ino)
		for f := range files {
			other.lookupAt(fs.Name{Dir: dir.Ino, Name: fmt.Sprint(f)})
		}
	}
}

// listAt lists a directory if it has a name, and reports that.
func (c *caller) listAt(name fs.Name, dir fs.Ino) bool {
	a, ok := c.lookupAt(name)
	if ok && a.Ino == dir {
		c.listDir(dir)
	}
	return ok && a.Ino == dir
}
