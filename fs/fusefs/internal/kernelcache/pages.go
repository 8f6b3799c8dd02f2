package kernelcache

import (
	"sync"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
)

// pages records what the kernel has cached of each open file.
type pages struct {
	ledger *ledger.Ledger

	mu   sync.Mutex
	open map[fs.Ino]*fileState
}

// fileState is what the kernel has cached of one open file.
type fileState struct {
	opens   int
	readers int    // how many of the opens can read
	attrs   uint64 // number of replies with attributes; those before the first OPEN count as one
	dropped uint64 // how many of these replies have certainly been invalidated
	written uint64 // number of WRITEs of pages of shared mappings
	writing int    // number of other WRITEs in progress

	version uint64  // the kernel has no older pages
	mtime   fs.Time // in the last reply, like size
	size    uint64
	// sizeMin is the least size that the kernel can have once it has processed our replies. A reply to
	// GETATTR or LOOKUP never raises it, because the kernel may ignore these. raiseSize does.
	sizeMin uint64
	kernel  kernelSize
	cached  cachedPages
	follow  sizeFollowing
	fills   fills
	// access is what the kernel had at the first open, or got with the last SETATTR; nil: not known.
	access *ledger.Access
	// unknown is true after a takeover, while version, mtime and size are not known.
	unknown bool
}

// withOpen calls fn under the lock, if the file is open. It reports whether it has.
func (p *pages) withOpen(ino fs.Ino, fn func(*fileState)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.open[ino]
	if t != nil {
		fn(t)
	}
	return t != nil
}

// Opened counts an OPEN, after which the kernel has no pages older than a.
func (p *pages) Opened(a *fs.Attr, reads bool) {
	p.countOpen(a, reads, func(t *fileState) { p.noteAccess(t, a) })
}

// countOpen counts a handle. If it is the file's only one, countOpen calls first under the lock.
func (p *pages) countOpen(a *fs.Attr, reads bool, first func(*fileState)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open = make(map[fs.Ino]*fileState)
	}
	t := p.open[a.Ino]
	if t == nil {
		t = &fileState{version: a.Version, mtime: a.Mtime, size: a.Size, cached: cachedPages{older: true},
			attrs: 1, fills: fills{count: 1},
			kernel: kernelSize{version: a.Version, size: a.Size, sizeMax: a.Size}}
		p.open[a.Ino] = t
		first(t)
	}
	t.opens++
	if reads {
		t.readers++
	}
	t.sizeMin = min(t.sizeMin, a.Size) // O_TRUNC
}

// Released counts a RELEASE.
func (p *pages) Released(ino fs.Ino, reads bool) {
	p.withOpen(ino, func(t *fileState) {
		if reads {
			t.readers--
		}
		if t.opens--; t.opens == 0 {
			p.ledger.Access.Remove(t.access)
			delete(p.open, ino)
		}
	})
}

// IsOpen reports whether a program has a file open.
func (p *pages) IsOpen(ino fs.Ino) bool { return p.withOpen(ino, func(*fileState) {}) }

// WroteBack counts a WRITE of pages of a shared mapping.
func (p *pages) WroteBack(ino fs.Ino) {
	p.withOpen(ino, func(t *fileState) {
		t.written++
		t.fills.latest = content{} // write-back may zero the last page beyond the kernel's size
	})
}

// writtenBack returns the number of such WRITEs since the file was opened.
func (p *pages) writtenBack(ino fs.Ino) (n uint64) {
	p.withOpen(ino, func(t *fileState) { n = t.written })
	return n
}

// BeforeReply is called with the attributes for the reply to a GETATTR, STATX or LOOKUP, and may update
// them. During these requests the kernel holds no lock that the dropping of pages waits for. The drop
// may wait for READs and WRITEs of the same file, which are served independently.
func (c *Cache) BeforeReply(a *fs.Attr) {
	if a.Type != fs.TypeRegular {
		return
	}
	// From now on, a WRITE invalidates the reply. An earlier WRITE must be in it.
	if c.withOpen(a.Ino, func(t *fileState) { t.attrs++ }) {
		if now, _, ok := c.conn.FS.Known(a.Ino); ok {
			*a = now
		}
	}
	c.NoteSize(a)
	c.dropOldPages(a)
}

// BeforeGetattrReply is BeforeReply for a GETATTR or STATX. After these replies the kernel trusts its
// pages and its size of the file. beforeRead says that the request has a file handle.
func (c *Cache) BeforeGetattrReply(r *protocol.Request, a *fs.Attr, beforeRead bool) error {
	if a.Type != fs.TypeRegular {
		return nil
	}
	if err := c.awaitOverwritten(r, a.Ino); err != nil {
		return err
	}
	c.BeforeReply(a)
	if beforeRead || c.mayRaiseForStat(a) {
		c.raiseSize(a, r.MayWait)
	}
	return nil
}

// dropOldPages makes the kernel drop the old pages of a file before it gets the new attributes.
// Usually the kernel does that itself, because the mtime or the size differs. But another mount may
// change the bytes, keep the size and set the mtime back (rsync --inplace --times).
func (c *Cache) dropOldPages(a *fs.Attr) {
	if !c.needsDrop(a) {
		return
	}
	c.awaitUncovered(a.Ino)
	if c.notify(a.Ino, 0) {
		c.dropped(a.Ino, a.Version)
	}
}

// needsDrop reports whether only the version in a is new to the kernel. Otherwise it records that the
// kernel gets a. It also lowers sizeMin.
func (p *pages) needsDrop(a *fs.Attr) (drop bool) {
	p.withOpen(a.Ino, func(t *fileState) {
		t.sizeMin = min(t.sizeMin, a.Size)
		if t.unknown {
			t.mtime, t.size = a.Mtime, a.Size
			if drop = !t.fills.areCurrent(a); !drop {
				t.version, t.unknown = a.Version, false
			}
			return
		}
		if a.Version <= t.version {
			return
		}
		if drop = a.Mtime == t.mtime && a.Size == t.size; !drop {
			t.version, t.mtime, t.size = a.Version, a.Mtime, a.Size
		}
	})
	return drop
}

// dropped records that the pages older than version are gone.
func (p *pages) dropped(ino fs.Ino, version uint64) {
	p.withOpen(ino, func(t *fileState) { t.version, t.unknown = max(t.version, version), false })
}

// KeepCache returns whether the kernel may keep its cached pages at an OPEN. keep is what vfs says.
func (c *Cache) KeepCache(ino fs.Ino, keep bool) bool {
	_, stale := c.stale.LoadAndDelete(ino)
	return keep && !stale
}

// DropAtNextOpen makes the next KeepCache for a file return false. vfs reports only once that the
// kernel must drop the pages, so a caller that cannot pass this on to the kernel leaves it here.
func (c *Cache) DropAtNextOpen(ino fs.Ino) { c.stale.Store(ino, struct{}{}) }
