package kernelcache

import (
	"time"

	"dfs/fs"
)

// inheritance tracks whether the kernel may have cached pages of a file that was open when this process
// took over the mount. It exists until the mount first sends the file's attributes to the kernel.
//
// Such pages may be stale, so the mount invalidates them before it sends the attributes. But an
// invalidation makes the kernel ignore the attributes, and keep a file size that may be too large.
// So the mount skips the invalidation if the kernel has no pages.
//
// Files that this process has opened have a nil inheritance, on which the methods may be called.
type inheritance struct {
	fills   uint64 // one for the earlier process, and one for each READ and cached WRITE since
	dropped uint64 // how many of the fills came before a drop that has ended
}

func (i *inheritance) fill() {
	if i != nil {
		i.fills++
	}
}

func (i *inheritance) hasNoPages() bool { return i != nil && i.dropped == i.fills }

// Inherited counts a handle that an earlier process has opened. The kernel may have any pages and
// attributes of the file.
func (c *Cache) Inherited(ino fs.Ino, reads bool) {
	c.Opened(&fs.Attr{Ino: ino}, reads)
	c.withOpen(ino, func(t *fileState) {
		t.attrs, t.cached.filled, t.inherited = 1, true, &inheritance{fills: 1}
		// Delay the first size update by followDelayMax. It invalidates the inode, and the kernel would
		// then ignore the end of file reported by READs that waited for the takeover (DESIGN.md, limit 7).
		t.follow.last = time.Now()
	})
	c.followSize(ino)
}

// beginEmptying is called before all cached pages of a file are invalidated. The caller calls the
// returned function if the invalidation has succeeded.
func (p *pages) beginEmptying(ino fs.Ino) (emptied func()) {
	emptied = func() {}
	p.withOpen(ino, func(t *fileState) {
		if i := t.inherited; i != nil {
			fills := i.fills
			emptied = func() { p.withOpen(ino, func(*fileState) { i.dropped = max(i.dropped, fills) }) }
		}
	})
	return emptied
}
