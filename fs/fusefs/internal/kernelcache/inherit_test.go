package kernelcache

import (
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

func TestInherited_TheFirstReplyDropsPagesOnlyIfTheyCanBeOld(t *testing.T) {
	type step = func(*Cache, fs.Attr)
	drop := func(c *Cache, a fs.Attr) { c.DropPages(a.Ino) }
	read := (*Cache).Filling
	readOld := func(c *Cache, a fs.Attr) { a.Version--; c.Filling(a) }
	write := func(c *Cache, a fs.Attr) { c.wrote(a.Ino, true) }
	writeBack := func(c *Cache, a fs.Attr) { c.WroteBack(a.Ino) }
	duringDrop := func(s step) step {
		return func(c *Cache, a fs.Attr) { defer c.beginEmptying(a.Ino)(); s(c, a) }
	}
	handOver := func(change func(*fileState)) step {
		return func(c *Cache, a fs.Attr) {
			earlier := pages{ledger: ledger.Private()}
			earlier.Opened(&a, true)
			earlier.withOpen(a.Ino, change)
			c.Restore(earlier.Save())
		}
	}
	for name, test := range map[string]struct {
		before []step
		drops  bool
	}{
		"no drop":                     {nil, true},
		"only a read":                 {[]step{read}, true},
		"a drop":                      {[]step{drop}, false},
		"an old read, then a drop":    {[]step{readOld, drop}, false},
		"a drop, then reads":          {[]step{drop, read, read}, false},
		"a drop, then an old read":    {[]step{drop, readOld}, true},
		"an old and a new read":       {[]step{drop, readOld, read}, true},
		"a cached write":              {[]step{drop, write, read}, true},
		"a write-back":                {[]step{drop, read, writeBack, read}, true},
		"a read during the drop":      {[]step{duringDrop(read)}, false},
		"an old read during the drop": {[]step{duringDrop(readOld)}, true},
		"a handover":                  {[]step{handOver(func(*fileState) {})}, false},
		"a handover after growth":     {[]step{handOver(func(t *fileState) { t.kernel.grown = true })}, true},
		"a handover during a drop":    {[]step{handOver(func(t *fileState) { t.cached.uncovered = make(chan struct{}) })}, true},
	} {
		t.Run(name, func(t *testing.T) {
			c, k, a := inheritedFile(t)
			for _, step := range test.before {
				step(c, a)
			}
			before := k.count(a.Ino)
			c.BeforeReply(&a)
			c.raiseSize(&a, func() {})
			if drops := k.count(a.Ino) > before; drops != test.drops {
				t.Errorf("the reply drops the pages: %v, want %v", drops, test.drops)
			}
			a.Version++
			if !c.needsDrop(&a) {
				t.Error("the next version keeps the pages")
			}
		})
	}
}

func TestInherited_NoDropOfUncoveredPagesFollowsTheFirstReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // in real time, the drop could be over before BeforeReply begins
		c, k, a := inheritedFile(t)
		c.Reading(a.Ino, fs.Range{To: pageSize})
		c.Uncovered(a.Ino)
		c.BeforeReply(&a)
		if n := k.count(a.Ino); n != 2 {
			t.Errorf("%d drops came before the reply, want that of the uncovered pages and its own", n)
		}
	})
}

// A page fault under the earlier process may have read another mount's append, under a lease that was handed on.
func TestInherited_TheLastPageMayHaveBytesBeyondTheSize(t *testing.T) {
	c, _, a := inheritedFile(t)
	if before, _ := c.kernelSize(a.Ino); !c.mayHaveBytesBeyondSize(a.Ino, before) {
		t.Error("a truncation keeps the last page")
	}
}

// inheritedFile returns a Cache that has inherited one file with some bytes, and does not follow its size.
func inheritedFile(t *testing.T) (*Cache, *kernel, fs.Attr) {
	t.Helper()
	c, k, a, h := newFile(t)
	if _, err := h.Write(t.Context(), []byte("content"), 0); err != nil {
		t.Fatal(err)
	}
	a, err := c.conn.FS.Getattr(t.Context(), a.Ino)
	if err != nil {
		t.Fatal(err)
	}
	c.Released(a.Ino, true)
	c.Inherited(a.Ino, false)
	return c, k, a
}
