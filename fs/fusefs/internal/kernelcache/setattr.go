package kernelcache

import (
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
)

// lastPageWait is how long a truncation waits for the kernel to drop the file's last page from its
// cache. It must be much shorter than dropPagesTimeout: a concurrent DropPages can be blocked until
// the truncation returns, and would otherwise time out.
const lastPageWait = dropPagesTimeout / 10

// Setattr changes the attributes of an inode for a SETATTR request. After a truncation it also drops
// the last cached page, if memory mappings could otherwise show bytes beyond the new end of the file.
func (c *Cache) Setattr(r *protocol.Request, set fs.Setattr) (fs.Attr, error) {
	before, _ := c.kernelSize(r.Ino())
	if set.Set&fs.SetSize != 0 && set.Size > 0 {
		c.Extending(r.Ino(), set.Size)
	}
	var a fs.Attr
	var err error
	if r.Effect != nil {
		a, err = c.conn.FS.Getattr(r, r.Ino())
	} else {
		a, err = c.conn.FS.Setattr(r, r.Ino(), set)
	}
	if err != nil {
		return a, err
	}
	c.NoteSize(&a)
	c.changed(&a)
	if set.Set&fs.SetSize != 0 && a.Size%pageSize != 0 && c.mayHaveBytesBeyondSize(a.Ino, before) {
		r.MayWait()
		c.dropLastPage(&a)
	}
	return a, nil
}

// freezeMax bounds how long another mount waits for SetNothing. The kernel may need a lease before it returns.
const freezeMax = 250 * time.Millisecond

// SetNothing returns the attributes for the reply to a SETATTR that changes nothing. The kernel accepts the
// size in it even if it has a newer one by then, and would cut off the pages of an open file. So no other
// mount changes such a file until the caller calls done, which may be nil.
func (c *Cache) SetNothing(r *protocol.Request) (a fs.Attr, done func(), err error) {
	if c.IsOpen(r.Ino()) {
		a, done, err = c.conn.FS.FreezeAttr(r, r.Ino(), freezeMax)
	} else {
		a, err = c.conn.FS.Getattr(r, r.Ino())
	}
	if err == nil {
		c.NoteSize(&a)
		c.changed(&a)
	}
	return a, done, err
}

// dropLastPage drops the last page of a file from the kernel's cache during a truncation. If the page
// is dirty, the kernel must write it back first, which it does only after the truncation. So the wait
// is limited. The kernel keeps the page locked meanwhile, and no program can see its old bytes.
func (c *Cache) dropLastPage(a *fs.Attr) {
	running := make(chan struct{})
	dropped := inBackground(func() {
		close(running)
		c.dropRange(a.Ino, fs.Range{From: a.Size, To: a.Size + 1})
	})
	<-running
	awaitDrop(dropped, lastPageWait)
}

// changed records the attributes in the reply to a SETATTR. The kernel accepts them without a look at
// its pages. So the version is left for the next call of needsDrop.
func (p *pages) changed(a *fs.Attr) {
	p.withOpen(a.Ino, func(t *fileState) {
		t.kernel.extended = t.kernel.extended || a.Size > t.sizeMin
		t.mtime, t.size, t.sizeMin = a.Mtime, a.Size, a.Size
		t.kernel.sizeMax = a.Size
		p.noteAccess(t, a)
	})
}

// mayHaveBytesBeyondSize reports whether the page cache may hold more bytes of a file than the file
// size that the kernel has cached. That happens if another mount appends and a page fault reads the
// new bytes, because a page fault does not refresh the size. The kernel would treat a truncation to
// its cached size as no change, and keep these bytes.
//
// The parameter before describes the size that the kernel had cached when the truncation began.
func (p *pages) mayHaveBytesBeyondSize(ino fs.Ino, before kernelSize) (may bool) {
	p.withOpen(ino, func(t *fileState) {
		confirmed := before.current && before.invalidations == t.kernel.invalidations
		may = t.cached.filled && t.kernel.invalidations > 0 && !confirmed
	})
	return may
}
