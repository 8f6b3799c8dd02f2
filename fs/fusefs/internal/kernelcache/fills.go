package kernelcache

import "dfs/fs"

// fills counts the requests that have put pages of a file into the kernel's cache. A drop of the pages
// makes the kernel ignore the GETATTR in flight, and keep a size that may be too large. fills tells
// when the mount can do without that drop.
type fills struct {
	count   uint64  // one for the time before the first OPEN, and one for each request since
	dropped uint64  // how many came before a drop that has ended
	latest  content // of the last one
	older   uint64  // all but so many had that content
}

// content identifies what a file contains. The zero value is unknown content. A change by this mount
// gets its version only when it is flushed.
type content struct {
	version, size uint64
	mtime         fs.Time
}

func contentOf(a *fs.Attr) content { return content{a.Version, a.Size, a.Mtime} }

func (f *fills) add(c content) {
	if c != f.latest {
		f.latest, f.older = c, f.count
	}
	f.count++
}

// areCurrent reports whether the kernel has no pages that are older than a.
func (f *fills) areCurrent(a *fs.Attr) bool {
	return f.dropped == f.count || f.dropped >= f.older && f.latest != content{} && f.latest == contentOf(a)
}

// Filling is called before a READ for the page cache reads bytes that are no older than a.
func (p *pages) Filling(a fs.Attr) {
	p.withOpen(a.Ino, func(t *fileState) { t.fills.add(contentOf(&a)) })
}

// beginEmptying is called before all cached pages of a file are invalidated. The caller calls the
// returned function if the invalidation has succeeded.
func (p *pages) beginEmptying(ino fs.Ino) (emptied func()) {
	emptied = func() {}
	p.withOpen(ino, func(t *fileState) {
		f, count := &t.fills, t.fills.count
		emptied = func() { p.withOpen(ino, func(*fileState) { f.dropped = max(f.dropped, count) }) }
	})
	return emptied
}
