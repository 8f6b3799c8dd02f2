package kernelcache

import (
	"sync"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// The kernel drops a file's pages when it is told another size or mtime. Another mount may change the bytes, though, and
// leave the size and set the mtime back (rsync --inplace --times). So for each open file it is remembered what the kernel
// has been told, and when only the version has changed the kernel is told to drop the pages, before it gets the answer.

// pages remembers that for open files.
type pages struct {
	mu   sync.Mutex
	open map[fs.Ino]*fileState
}

type fileState struct {
	opens   int
	readers int    // how many of the opens can read
	attrs   uint64 // how often the kernel was told attributes
	dropped uint64 // how many of these it has certainly forgotten
	written uint64 // WRITEs of pages of shared mappings
	version uint64 // the kernel has no older pages
	mtime   fs.Time
	size    uint64
	// sizeMin is the least size that the kernel can have once it has processed our answers. An answer to
	// GETATTR or LOOKUP never raises it, because the kernel may ignore these. front.raiseSize does.
	sizeMin uint64
	kernel  kernelSize
	cached  cachedPages
	follow  sizeFollowing
}

// Opened counts an OPEN, after which pages are no older than a.
func (p *pages) Opened(a *fs.Attr, reads bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open = make(map[fs.Ino]*fileState)
	}
	t := p.open[a.Ino]
	if t == nil {
		t = &fileState{version: a.Version, mtime: a.Mtime, size: a.Size, cached: cachedPages{older: true},
			kernel: kernelSize{version: a.Version, size: a.Size, access: accessOf(a)}}
		p.open[a.Ino] = t
	}
	t.opens++
	if reads {
		t.readers++
	}
	t.sizeMin = min(t.sizeMin, a.Size) // O_TRUNC
}

// telling is called before the kernel is told attributes of a file. It reports whether the file is
// open.
func (p *pages) telling(ino fs.Ino) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.open[ino]
	if t != nil {
		t.attrs++
	}
	return t != nil
}

// attrsTold returns how often the kernel has been told attributes of an open file, and whether it
// may still have some of them.
func (p *pages) attrsTold(ino fs.Ino) (times uint64, has bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.open[ino]; t != nil {
		return t.attrs, t.attrs > t.dropped
	}
	return 0, false
}

// attrsDropped notes that the kernel has forgotten what it was told until then.
func (p *pages) attrsDropped(ino fs.Ino, times uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.open[ino]; t != nil {
		t.dropped = max(t.dropped, times)
	}
}

// IsOpen reports whether a program has a file open.
func (p *pages) IsOpen(ino fs.Ino) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open[ino] != nil
}

// Released takes an OPEN back.
func (p *pages) Released(ino fs.Ino, reads bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.open[ino]; t != nil {
		if reads {
			t.readers--
		}
		if t.opens--; t.opens == 0 {
			delete(p.open, ino)
		}
	}
}

// look reports whether the kernel must be told to drop pages when it is told a. If it need not be, a counts as told.
// It also lowers sizeMin.
func (p *pages) look(a *fs.Attr) (drop bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.open[a.Ino]
	if t == nil {
		return false
	}
	t.sizeMin = min(t.sizeMin, a.Size)
	if a.Version <= t.version {
		return false
	}
	if a.Mtime == t.mtime && a.Size == t.size {
		return true
	}
	t.version, t.mtime, t.size = a.Version, a.Mtime, a.Size
	return false
}

// dropped notes that the pages older than version are gone.
func (p *pages) dropped(ino fs.Ino, version uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.open[ino]; t != nil {
		t.version = max(t.version, version)
	}
}

// Changed notes attributes that answer a change made here. The kernel takes them over without a look at its pages, and
// must not be told to drop them while it makes a change, so the version is left for the next look.
func (p *pages) Changed(a *fs.Attr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.open[a.Ino]; t != nil {
		t.mtime, t.size, t.sizeMin = a.Mtime, a.Size, a.Size
		t.kernel.access = accessOf(a)
	}
}

// Filled notes that a request of this mount has written or allocated n bytes at off. The kernel
// raises its size to their end.
func (p *pages) Filled(ino fs.Ino, off, n uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.open[ino]; t != nil && n > 0 {
		t.sizeMin = max(t.sizeMin, off+n)
	}
}

// WroteBack counts a WRITE of pages of a shared mapping.
func (p *pages) WroteBack(ino fs.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.open[ino]; t != nil {
		t.written++
	}
}

// writtenBack is how many there were since the file was opened.
func (p *pages) writtenBack(ino fs.Ino) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.open[ino]; t != nil {
		return t.written
	}
	return 0
}

// BeforeReply is called with the attributes that answer a GETATTR, STATX or LOOKUP, before the answer. In these requests the
// kernel holds no lock that the dropping of pages waits for; it may wait for READs and WRITEs of the same file, which
// are answered independently.
func (c *Cache) BeforeReply(a *fs.Attr) {
	if a.Type != fs.TypeRegular {
		return
	}
	if c.pages.telling(a.Ino) { // from now on, a WRITE invalidates the answer; an earlier one must be in it
		if now, _, ok := c.conn.FS.Known(a.Ino); ok {
			*a = now
		}
	}
	c.pages.NoteSize(a)
	c.dropOldPages(a)
}

// BeforeGetattrReply is tell for a GETATTR or STATX. After these answers the kernel trusts its pages and its
// size of the file. beforeRead says that the request has a file handle.
func (c *Cache) BeforeGetattrReply(r *protocol.Request, a *fs.Attr, beforeRead bool) error {
	if a.Type != fs.TypeRegular {
		return nil
	}
	if err := c.awaitOverwritten(r, a.Ino); err != nil {
		return err
	}
	c.BeforeReply(a)
	if beforeRead || c.pages.mayRaiseForStat(a) {
		c.raiseSize(a, r.MayWait)
	}
	return nil
}

// dropOldPages makes the kernel drop the old pages of a file before it is told the new attributes.
// Usually it drops them itself, because the mtime or the size is another one.
func (c *Cache) dropOldPages(a *fs.Attr) {
	if !c.pages.look(a) {
		return
	}
	switch st := c.kernel.InodeNotify(uint64(a.Ino), 0, 0); st {
	case fuse.OK, fuse.ENOENT: // dropped, or the kernel has forgotten the inode
		c.pages.dropped(a.Ino, a.Version)
	default:
		c.conn.Logger.Warn("cannot make the kernel drop pages", "ino", a.Ino, "status", st.String())
	}
}

// KeepCache returns whether the kernel may keep its cached pages at an OPEN. keep is what vfs says.
func (c *Cache) KeepCache(ino fs.Ino, keep bool) bool {
	_, stale := c.stale.LoadAndDelete(ino)
	return keep && !stale
}

// DropAtNextOpen makes the next KeepCache for a file return false. vfs reports only once that the
// kernel must drop the pages, so a caller that cannot pass this on to the kernel leaves it here.
func (c *Cache) DropAtNextOpen(ino fs.Ino) { c.stale.Store(ino, struct{}{}) }
