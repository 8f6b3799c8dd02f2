package kernelcache

import (
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// Inherited counts a handle that an earlier process has opened. The kernel may have any pages and
// attributes of the file, unless Restore says more.
func (c *Cache) Inherited(ino fs.Ino, reads bool) {
	c.countOpen(&fs.Attr{Ino: ino}, reads, func(t *fileState) {
		t.cached.filled, t.unknown = true, true
		t.kernel.invalidations = 1 // another mount may have changed the file since it was opened
		// Delay the first size update by followDelayMax. It invalidates the inode, and the kernel would
		// then ignore the end of file reported by READs that waited for the takeover (DESIGN.md, limit 7).
		t.follow.last = time.Now()
	})
	c.followSize(ino)
}

// Save tells the next process what the kernel has of the open files. It leaves out those with a
// pending drop of pages, which this process may not finish. No request is being served.
func (p *pages) Save() (files []ledger.CachedFile) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ino, t := range p.open {
		if !t.unknown && !isPending(t.cached.dropping) && !isPending(t.cached.uncovered) {
			files = append(files, ledger.CachedFile{Ino: ino, Version: t.version, Mtime: t.mtime, Size: t.size,
				NewestSize: t.kernel.size, SizeMax: t.kernel.sizeMax, Grown: t.kernel.grown})
		}
	}
	return files
}

// Restore is called after Inherited, with the result of Save. After a crash there is none.
func (p *pages) Restore(files []ledger.CachedFile) {
	p.inheritAccess()
	for _, f := range files {
		p.withOpen(f.Ino, func(t *fileState) {
			t.version, t.mtime, t.size, t.unknown = f.Version, f.Mtime, f.Size, false
			t.kernel.size, t.kernel.sizeMax, t.kernel.grown = f.NewestSize, f.SizeMax, f.Grown
		})
	}
}
