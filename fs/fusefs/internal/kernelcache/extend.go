package kernelcache

import "dfs/fs"

// A direct read can see the bytes that a call on this mount adds to a file, before the kernel has the
// reply to that call. A cached read after it must see them, too. So the kernel must send a GETATTR for
// that read, and the mount must raise the size. See DESIGN.md, "The kernel's size".

// Extending is called before a truncation, fallocate(2) or copy_file_range(2) that makes a file at
// least size bytes long. During such a call the kernel ignores all attributes and short READs. So the
// invalidation lasts until the call returns, and spoils no reply.
func (c *Cache) Extending(ino fs.Ino, size uint64) {
	if a, _, known := c.conn.FS.Known(ino); !known || size > a.Size {
		c.Notify(ino, -1)
	}
}

// Extended records that fallocate(2) or copy_file_range(2) on this mount has filled n bytes at off.
// The kernel raises its size to their end.
func (p *pages) Extended(ino fs.Ino, off, n uint64) {
	p.withOpen(ino, func(t *fileState) {
		if n > 0 && off+n > t.sizeMin {
			t.sizeMin, t.kernel.extended = off+n, true
		}
	})
}

// ReadDirectly is called before the reply to a READ that bypasses the page cache, and has got n bytes
// at off. If a WRITE in progress may have added them, it sends that WRITE's invalidation early.
func (c *Cache) ReadDirectly(ino fs.Ino, off, n uint64) {
	ahead := false
	c.withOpen(ino, func(t *fileState) {
		ahead = t.writing > 0 && n > 0 && off+n > t.sizeMin
		t.kernel.extended = t.kernel.extended || ahead
	})
	if ahead {
		c.dropOldAttr(ino)
	}
}

func (p *pages) beginWrite(ino fs.Ino) { p.withOpen(ino, func(t *fileState) { t.writing++ }) }

// endWrite is called after the last invalidation of a WRITE that has filled n bytes at off. From now
// on the kernel accepts the new size from a GETATTR, except during a cached WRITE. That matters only
// if there is another handle, which may read directly.
func (p *pages) endWrite(ino fs.Ino, off, n uint64, cached bool) {
	p.withOpen(ino, func(t *fileState) {
		if t.writing--; n > 0 && off+n > t.sizeMin {
			t.sizeMin = off + n
			t.kernel.extended = t.kernel.extended || cached && t.readers > 1
		}
	})
}
