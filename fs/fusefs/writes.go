package fusefs

import (
	"context"
	"os"

	"dfs/fs"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// When write(2) returns, the page cache must not have the old bytes. Kernels differ in how far they
// see to that, and no flag tells. So the mount drops the written pages itself, on every kernel. See
// DESIGN.md, "Writes and pages".

var pageSize = uint64(os.Getpagesize())

// cachedPages says which pages the kernel may have of an open file.
type cachedPages struct {
	older  bool     // from before the file was opened
	filled bool     // by a READ or a cached WRITE since then
	read   fs.Range // covers the READs since the last WRITE

	locked   fs.Range        // the page that a cached WRITE in flight may have locked
	dropping <-chan struct{} // closed when the pages that cached WRITEs have replaced are dropped
}

// writeCoherently does the WRITE of a write(2). Afterwards the kernel has no older pages or
// attributes.
func (f *front) writeCoherently(r *request, o *file, h *vfs.Handle, in *fuse.WriteIn, data []byte) (int, error) {
	written := fs.Range{From: in.Offset, To: in.Offset + uint64(len(data))}
	appends := in.Flags&unix.O_APPEND != 0
	cached := !f.bypassesCache(o.flags) && in.WriteFlags&fuse.WRITE_LOCKOWNER == 0 // O_DIRECT has an owner
	if cached {
		f.pages.setLocked(o.ino, partialPage(written))
		defer f.pages.setLocked(o.ino, fs.Range{})
	} else if !f.can.mapDirect {
		// Otherwise a page that a program has stored to would be written back over the new bytes.
		f.dropWritten(r, o.ino, written)
	}
	write := h.Write
	if in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0 {
		write = h.WriteKillPriv
	}
	n, err := write(r, data, in.Offset)
	if n == 0 {
		return 0, err
	}
	f.pages.filled(o.ino, in.Offset, uint64(n))
	if appends {
		written = f.appendedRange(o.ino, written)
	}
	if cached {
		h.WroteThrough(data[:n], in.Offset)
		f.dropOverwritten(r, o.ino, written, appends)
	} else {
		f.dropWritten(r, o.ino, written)
	}
	f.dropOldAttr(o.ino)
	return n, err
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
func (f *front) appendedRange(ino fs.Ino, assumed fs.Range) fs.Range {
	all := fs.Range{To: fs.SizeMax}
	if a, _, ok := f.fs.Known(ino); ok && a.Size >= assumed.To {
		all.From = assumed.From
	}
	return all
}

// dropWritten drops the pages of a WRITE that bypasses the page cache.
func (f *front) dropWritten(r *request, ino fs.Ino, written fs.Range) {
	c := f.pages.wrote(ino, false)
	if c.read.To > 0 { // a READ may be in flight, and the drop waits for it
		r.mayWait()
	}
	switch {
	case c.filled:
		f.dropRange(ino, written)
	case c.older: // once, so that a file which nobody reads costs nothing afterwards
		f.notify(ino, 0)
		f.pages.emptied(ino)
	}
}

// dropOverwritten is dropWritten for a cached WRITE. The kernel has copied the bytes into its pages
// before. These pages are right, unless the kernel has dropped and read one of them since, or has
// guessed the offset of an append.
//
// The WRITE may have locked its last page, so it cannot wait for the drop. The next GETATTR does.
func (f *front) dropOverwritten(r *request, ino fs.Ino, written fs.Range, appends bool) {
	c := f.pages.wrote(ino, true)
	if !appends && (c.read.To <= written.From || written.To <= c.read.From) {
		return
	}
	r.mayWait()
	dropped := inBackground(func() {
		f.dropRange(ino, written)
		if c.dropping != nil {
			<-c.dropping
		}
	})
	f.pages.withOpen(ino, func(t *told) { t.cached.dropping = dropped })
	if c.locked.To == 0 {
		awaitDrop(dropped, dropPagesTimeout)
	} else {
		awaitDrop(dropped, lockedPageWait)
	}
}

// awaitOverwritten waits for the drops that dropOverwritten has begun.
func (f *front) awaitOverwritten(ctx context.Context, ino fs.Ino) error {
	var dropping <-chan struct{}
	f.pages.withOpen(ino, func(t *told) { dropping = t.cached.dropping })
	if dropping == nil {
		return nil
	}
	select {
	case <-dropping:
		return nil
	default: // ctx.Done costs a thread
	}
	select {
	case <-dropping:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// dropOldAttr is called before a WRITE is answered. If the kernel may have attributes from before
// the change, it makes the kernel ask again. After a write(2) the kernel would do so anyway, but
// not after an io_submit(2).
func (f *front) dropOldAttr(ino fs.Ino) {
	if told, has := f.pages.attrsTold(ino); has {
		f.notify(ino, -1)
		f.pages.attrsDropped(ino, told)
	}
}

// reading is called when a READ for the page cache arrives, before it reads. So a concurrent WRITE
// either is in its data, or finds it here.
func (p *pages) reading(ino fs.Ino, r fs.Range) {
	p.withOpen(ino, func(t *told) {
		c := &t.cached
		if c.read.To > 0 {
			r = fs.Range{From: min(r.From, c.read.From), To: max(r.To, c.read.To)}
		}
		c.filled, c.read = true, r
	})
}

// wrote records a WRITE, and returns the state before it.
func (p *pages) wrote(ino fs.Ino, cached bool) (before cachedPages) {
	p.withOpen(ino, func(t *told) {
		before = t.cached
		t.cached.filled, t.cached.read = before.filled || cached, fs.Range{}
	})
	return before
}

// emptied records that the kernel has no pages from before the file was opened.
func (p *pages) emptied(ino fs.Ino) { p.withOpen(ino, func(t *told) { t.cached.older = false }) }

// setLocked records the page that a cached WRITE may have locked. The kernel sends one such WRITE at
// a time for each file.
func (p *pages) setLocked(ino fs.Ino, page fs.Range) {
	p.withOpen(ino, func(t *told) { t.cached.locked = page })
}

func (p *pages) lockedPage(ino fs.Ino) (page fs.Range) {
	p.withOpen(ino, func(t *told) { page = t.cached.locked })
	return page
}

// mayWait lets other threads serve requests while this one waits for the kernel.
func (r *request) mayWait() { r.front.mayWait(r.unique) }
