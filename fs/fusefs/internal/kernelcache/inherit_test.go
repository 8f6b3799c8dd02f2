package kernelcache

import (
	"testing"
	"testing/synctest"

	"dfs/fs"
)

func TestInherited_TheFirstReplyDropsPagesOnlyIfThereCanBeAny(t *testing.T) {
	page := fs.Range{To: pageSize}
	for name, test := range map[string]struct {
		before func(*Cache, fs.Ino)
		drops  bool
	}{
		"no drop":             {func(*Cache, fs.Ino) {}, true},
		"a drop":              {func(c *Cache, ino fs.Ino) { c.DropPages(ino) }, false},
		"a read, then a drop": {func(c *Cache, ino fs.Ino) { c.Reading(ino, page); c.DropPages(ino) }, false},
		"a drop, then a read": {func(c *Cache, ino fs.Ino) { c.DropPages(ino); c.Reading(ino, page) }, true},
		"a drop, then a cached write": {func(c *Cache, ino fs.Ino) {
			c.DropPages(ino)
			c.wrote(ino, true)
		}, true},
		"a read during the drop": {func(c *Cache, ino fs.Ino) {
			emptied := c.beginEmptying(ino)
			c.Reading(ino, page)
			emptied()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			c, k, a := inheritedFile(t)
			test.before(c, a.Ino)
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
