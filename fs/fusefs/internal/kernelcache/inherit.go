package kernelcache

import (
	"time"

	"dfs/fs"
)

// inheritance is the state of a file that an earlier process has opened, up to the first reply with
// its attributes. The mount does not know how old the kernel's pages are, so it must drop them before
// that reply. But then the kernel ignores the reply, and keeps a size that may be too large. So the
// mount counts whether there can be any pages. The methods accept nil, for all other files.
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
		// Ask for the size only after followDelayMax. An earlier raise would meet the READs that have
		// waited for the new session, and the kernel would ignore that they are short (DESIGN.md, gap 7).
		t.follow.last = time.Now()
	})
	c.followSize(ino)
}

// beginEmptying is called before a drop of all pages of a file, and emptied after its success.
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
