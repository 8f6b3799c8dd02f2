package usage

import (
	"cmp"
	"slices"

	"github.com/google/btree"

	"dfs/fs"
)

// item is an entry that the reply may list.
type item struct {
	name string
	size fs.TreeSize
	dir  *dir // nil for a file
}

// listing has the largest entries of a directory, and the sum of the others.
type listing struct {
	items []item
	shown int // how many of the items the reply has
	more  uint64
	rest  fs.TreeSize
}

// cut moves the items from n on to the rest.
func (l *listing) cut(n int) {
	for _, it := range l.items[n:] {
		l.more++
		l.rest.Add(it.size)
	}
	l.items = l.items[:n]
}

// compare puts the larger size first. Among equals, what was deleted and the number of files decide.
func (c *counter) compare(a, b *fs.TreeSize) int {
	if order := cmp.Compare(b.Of(c.request.Order), a.Of(c.request.Order)); order != 0 {
		return order
	}
	return cmp.Or(cmp.Compare(b.Bytes+b.SnapshotBytes+b.TrashBytes, a.Bytes+a.SnapshotBytes+a.TrashBytes),
		cmp.Compare(b.Files+b.Dirs, a.Files+a.Dirs))
}

func (c *counter) limit() int { return cmp.Or(c.request.Limit, fs.UsageEntriesMax) }

// list adds an entry to the listing of a directory, if that is within the depth.
func (c *counter) list(d *dir, it item) {
	if d.depth >= c.request.Depth {
		return
	}
	if d.list == nil {
		d.list = &listing{}
	}
	if d.list.items = append(d.list.items, it); len(d.list.items) >= 2*c.limit() {
		c.trim(d.list)
	}
}

// trim sorts a listing, and cuts it to the limit.
func (c *counter) trim(l *listing) {
	slices.SortFunc(l.items, func(a, b item) int {
		if order := c.compare(&a.size, &b.size); order != 0 {
			return order
		}
		return cmp.Compare(a.name, b.name)
	})
	l.cut(min(len(l.items), c.limit()))
}

// report adds each directory to its parent, and returns the reply.
func (c *counter) report() *fs.DiskUsage {
	for _, d := range slices.Backward(c.dirs[1:]) {
		d.parent.size.Add(d.size)
		c.list(d.parent, item{d.name, d.size, d})
	}
	top := c.dirs[0]
	c.choose(top)
	u := &fs.DiskUsage{Top: entryOf(item{size: top.size, dir: top})}
	u.Top.IsDir = c.Top.IsDir()
	for uid, size := range c.users {
		u.Users = append(u.Users, fs.UserSize{UID: uid, TreeSize: *size})
	}
	slices.SortFunc(u.Users, func(a, b fs.UserSize) int {
		return cmp.Or(c.compare(&a.TreeSize, &b.TreeSize), cmp.Compare(a.UID, b.UID))
	})
	u.Users = u.Users[:min(len(u.Users), fs.UsageUsersMax)]
	return u
}

// choose decides how many items of each listing the reply has. It takes the largest item whose
// directory is in the reply already, until the reply is full.
func (c *counter) choose(top *dir) {
	next := func(d *dir) *item { return &d.list.items[d.list.shown] }
	open := btree.NewG(8, func(a, b *dir) bool { // the directories that have items left
		return cmp.Or(c.compare(&next(a).size, &next(b).size), cmp.Compare(a.depth, b.depth), byNumber(a, b)) < 0
	})
	enter := func(d *dir) {
		if d != nil && d.list != nil {
			c.trim(d.list)
			open.ReplaceOrInsert(d)
		}
	}
	enter(top)
	for range fs.UsageEntriesMax {
		d, ok := open.DeleteMin()
		if !ok {
			return
		}
		enter(next(d).dir)
		if d.list.shown++; d.list.shown < len(d.list.items) {
			open.ReplaceOrInsert(d)
		}
	}
}

func entryOf(it item) fs.UsageEntry {
	e := fs.UsageEntry{Name: it.name, TreeSize: it.size}
	if it.dir == nil {
		return e
	}
	e.IsDir, e.Denied = true, it.dir.denied
	if l := it.dir.list; l != nil {
		l.cut(l.shown)
		e.More, e.Rest = l.more, l.rest
		for _, it := range l.items {
			e.Entries = append(e.Entries, entryOf(it))
		}
	}
	return e
}
