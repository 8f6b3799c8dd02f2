package kernelcache

import (
	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
)

// lastPageWait is how long the kernel gets to lock the last page. It must be well below
// dropPagesTimeout, because a concurrent DropPages may wait for the end of the truncation.
const lastPageWait = dropPagesTimeout / 10

// Setattr does a SETATTR. Once the kernel has processed the reply, it has no bytes beyond the new size.
func (c *Cache) Setattr(r *protocol.Request, set fs.Setattr) (fs.Attr, error) {
	before, _ := c.kernelSize(r.Ino())
	a, err := c.conn.FS.Setattr(r, r.Ino(), set)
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

// dropLastPage drops the last page of a file during a truncation. If a program has stored to the page,
// the drop ends only after the reply to the SETATTR. It keeps the page locked until then.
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
		t.kernel.access = accessOf(a)
	})
}

// mayHaveBytesBeyondSize reports whether the kernel's last page of a file may have bytes beyond the
// kernel's size: a page fault reads what another mount has appended, and does not ask for the size.
// A truncation to the kernel's size would leave these bytes. before is the state before the truncation.
func (p *pages) mayHaveBytesBeyondSize(ino fs.Ino, before kernelSize) (may bool) {
	p.withOpen(ino, func(t *fileState) {
		confirmed := before.current && before.invalidations == t.kernel.invalidations
		may = t.cached.filled && t.kernel.invalidations > 0 && !confirmed
	})
	return may
}
