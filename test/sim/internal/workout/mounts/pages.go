package mounts

import (
	"bytes"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
)

// pageCaches is a vfs.Kernel that keeps the pages of mapped files until it is told to drop them.
type pageCaches map[fs.Ino]*mapping

// mapping is an open file with all of its pages, or none.
type mapping struct {
	*handle
	mount   *mount
	locked  chan struct{} // held while the pages are read or written back
	pages   []byte
	isDirty bool
}

func (pageCaches) DropNames()      {}
func (pageCaches) DropAttr(fs.Ino) {}

func (c pageCaches) DropPages(ino fs.Ino) bool {
	if c[ino] == nil {
		return true
	}
	done := make(chan struct{})
	go func() {
		c[ino].writeBack(false)
		close(done)
	}()
	select {
	case <-done:
		return true
	case <-time.After(time.Second):
		return false
	}
}

func (m *mapping) writeBack(keep bool) {
	m.locked <- struct{}{}
	defer func() { <-m.locked }()
	if m.isDirty {
		_, err := m.WritePages(m.mount.site.Ctx, m.pages, 0)
		m.mount.site.Must("msync", err)
	}
	if m.isDirty = false; !keep {
		m.pages = nil
	}
}

// touch calls access while the mapping has the pages of a file of some size.
func (m *mapping) touch(size int, access func()) {
	m.locked <- struct{}{}
	isCovered := true
	if m.pages == nil {
		parts, covered, err := m.FillPages(m.mount.site.Ctx, make([]byte, (size/mapped.PageSize+1)*mapped.PageSize), 0, func(fs.Attr) {})
		m.mount.site.Must("content", err)
		m.pages, isCovered = bytes.Join(parts, nil), covered
	}
	access()
	if <-m.locked; !isCovered {
		m.writeBack(false)
	}
}
