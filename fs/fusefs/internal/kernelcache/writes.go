package kernelcache

import (
	"context"
	"os"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// When write(2) returns, the page cache must not have the old bytes. Kernels differ in how far they
// ensure that, and no flag tells. So the mount drops the written pages itself, on every kernel. See
// DESIGN.md, "Writes and pages".

var pageSize = uint64(os.Getpagesize())

// cachedPages says which pages the kernel may have of an open file.
type cachedPages struct {
	older  bool     // from before the file was opened
	filled bool     // by a READ or a cached WRITE since then
	read   fs.Range // covers the READs since the last WRITE

	locked   fs.Range        // the page that a cached WRITE in flight may have locked
	dropping <-chan struct{} // closed when the pages that cached WRITEs have replaced are dropped

	uncovered <-chan struct{} // closed when the last drop that Uncovered has planned is over
}

// Write does the WRITE of a write(2). Afterwards the kernel has no older pages or
// attributes. flags are those of the OPEN.
func (c *Cache) Write(r *protocol.Request, h *vfs.Handle, flags uint32, in *fuse.WriteIn, data []byte) (n int, err error) {
	ino := r.Ino()
	written := fs.Range{From: in.Offset, To: in.Offset + uint64(len(data))}
	appends := in.Flags&unix.O_APPEND != 0
	cached := !c.BypassesCache(flags) && in.WriteFlags&fuse.WRITE_LOCKOWNER == 0 // O_DIRECT has an owner
	if cached {
		c.setLocked(ino, partialPage(written))
		defer c.setLocked(ino, fs.Range{})
	} else if !c.conn.Can.MapDirect {
		// Otherwise a page that a program has stored to would be written back over the new bytes.
		c.dropWritten(r, ino, written)
	}
	write := h.Write
	if in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0 {
		write = h.WriteKillPriv
	}
	if r.Effect != nil {
		write = func(context.Context, []byte, uint64) (int, error) { return r.Effect.Bytes, nil }
	}
	c.beginWrite(ino)
	defer func() { c.endWrite(ino, in.Offset, uint64(n), cached) }()
	n, err = write(r, data, in.Offset)
	if n == 0 {
		return 0, err
	}
	if appends {
		written = c.appendedRange(ino, written)
	}
	if cached {
		dropped := c.dropOverwritten(r, ino, written, appends)
		if !dropped {
			h.WroteThrough(data[:n], in.Offset)
		}
	} else {
		c.dropWritten(r, ino, written)
	}
	c.dropOldAttr(ino)
	return n, err
}

// Replaced drops the pages of n bytes at off, which fallocate(2) or copy_file_range(2) has changed.
// The kernel corrects them only after the reply, and vfs would not learn when.
func (c *Cache) Replaced(r *protocol.Request, ino fs.Ino, off, n uint64) {
	if n > 0 {
		c.dropWritten(r, ino, fs.Range{From: off, To: off + n})
	}
}

// partialPage returns the last page of a write, unless the write covers all of it. The kernel keeps
// this page locked during a cached WRITE if it has no valid data.
func partialPage(written fs.Range) fs.Range {
	from := (written.To - 1) / pageSize * pageSize
	if written.From <= from && written.To == from+pageSize {
		return fs.Range{}
	}
	return fs.Range{From: from, To: from + pageSize}
}

// appendedRange covers an append, both where the kernel assumes it and where it really is.
func (c *Cache) appendedRange(ino fs.Ino, assumed fs.Range) fs.Range {
	all := fs.Range{To: fs.SizeMax}
	if a, _, ok := c.conn.FS.Known(ino); ok && a.Size >= assumed.To {
		all.From = assumed.From
	}
	return all
}

// dropWritten drops the pages of a WRITE that bypasses the page cache.
func (c *Cache) dropWritten(r *protocol.Request, ino fs.Ino, written fs.Range) {
	before := c.wrote(ino, false)
	if before.read.To > 0 { // a READ may be in flight, and the drop waits for it
		r.MayWait()
	}
	switch {
	case before.filled:
		c.dropRange(ino, written)
	case before.older: // once, so that a file which nobody reads costs nothing afterwards
		c.Notify(ino, 0)
		c.Emptied(ino)
	}
}

// dropOverwritten is dropWritten for a cached WRITE. The kernel has copied the bytes into its pages
// before. These pages are right, unless the kernel has dropped and read one of them since, or has
// guessed the offset of an append.
//
// The WRITE may have locked its last page, so it cannot wait for the drop. The next GETATTR does.
// The result says whether the pages are gone.
func (c *Cache) dropOverwritten(r *protocol.Request, ino fs.Ino, written fs.Range, appends bool) bool {
	before := c.wrote(ino, true)
	if !appends && (before.read.To <= written.From || written.To <= before.read.From) {
		return false
	}
	r.MayWait()
	dropped := inBackground(func() {
		c.dropRange(ino, written)
		if before.dropping != nil {
			<-before.dropping
		}
	})
	c.withOpen(ino, func(t *fileState) { t.cached.dropping = dropped })
	if before.locked.To == 0 {
		return awaitDrop(dropped, dropPagesTimeout)
	}
	return awaitDrop(dropped, lockedPageWait)
}

// awaitOverwritten waits for the drops that dropOverwritten has begun.
func (c *Cache) awaitOverwritten(ctx context.Context, ino fs.Ino) error {
	var dropping <-chan struct{}
	c.withOpen(ino, func(t *fileState) { dropping = t.cached.dropping })
	if !isPending(dropping) { // ctx.Done costs a thread
		return nil
	}
	select {
	case <-dropping:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isPending reports whether there is a drop, and it has not ended.
func isPending(drop <-chan struct{}) bool {
	select {
	case <-drop:
		return false
	default:
		return drop != nil
	}
}

// dropOldAttr is called before the reply to a WRITE. If the kernel may have attributes from before
// the change, it makes the kernel ask again. After a write(2) the kernel would do so anyway, but
// not after an io_submit(2).
func (c *Cache) dropOldAttr(ino fs.Ino) {
	var replies, dropped uint64
	c.withOpen(ino, func(t *fileState) { replies, dropped = t.attrs, t.dropped })
	if replies > dropped {
		c.Notify(ino, -1)
		c.withOpen(ino, func(t *fileState) { t.dropped = max(t.dropped, replies) })
	}
}

// Reading is called when a READ for the page cache arrives, before it reads. So a concurrent WRITE
// either is in its data, or finds it here.
func (p *pages) Reading(ino fs.Ino, r fs.Range) {
	p.withOpen(ino, func(t *fileState) {
		c := &t.cached
		if c.read.To > 0 {
			r = fs.Range{From: min(r.From, c.read.From), To: max(r.To, c.read.To)}
		}
		c.filled, c.read = true, r
	})
}

// wrote records a WRITE, and returns the state before it.
func (p *pages) wrote(ino fs.Ino, cached bool) (before cachedPages) {
	p.withOpen(ino, func(t *fileState) {
		before = t.cached
		t.cached.filled, t.cached.read = before.filled || cached, fs.Range{}
		if cached {
			t.fills.add(content{})
		}
	})
	return before
}

// Emptied records that the kernel has no pages or attributes from before the file was opened.
func (p *pages) Emptied(ino fs.Ino) {
	p.withOpen(ino, func(t *fileState) { t.cached.older, t.dropped = false, max(t.dropped, 1) })
}

// setLocked records the page that a cached WRITE may have locked. The kernel sends one such WRITE at
// a time for each file.
func (p *pages) setLocked(ino fs.Ino, page fs.Range) {
	p.withOpen(ino, func(t *fileState) { t.cached.locked = page })
}

func (p *pages) lockedPage(ino fs.Ino) (page fs.Range) {
	p.withOpen(ino, func(t *fileState) { page = t.cached.locked })
	return page
}

// BypassesCache reports whether a file that is opened with these flags bypasses the page cache.
//
// A handle that can write should, for two reasons. During a cached write, the kernel locks a page
// until the reply, which may wait for another mount. And for an append, the kernel would use its
// cached file size, which may be outdated. But older kernels cannot map such a handle, so there
// O_RDWR without O_APPEND uses the cache.
func (c *Cache) BypassesCache(flags uint32) bool {
	if flags&(unix.O_ACCMODE|unix.O_APPEND) == unix.O_RDWR {
		return c.conn.Can.MapDirect
	}
	return flags&unix.O_ACCMODE != unix.O_RDONLY
}
