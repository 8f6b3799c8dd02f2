package kernelcache

import (
	"testing"

	"dfs/fs"
	"dfs/fs/internal/ledger"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestPages_AreDroppedWhenOnlyTheVersionChanged(t *testing.T) {
	c, k, a, _ := newFile(t)
	ino := uint64(a.Ino)
	step := func(what string, drops int) {
		t.Helper()
		c.dropOldPages(&a)
		if k.dropped[ino] != drops {
			t.Errorf("%s: dropped %d times, want %d", what, k.dropped[ino], drops)
		}
	}
	step("nothing new", 0)
	a.Version++
	step("another version", 1)
	step("the same again", 1)
	a.Version, a.Mtime = a.Version+1, a.Mtime+1
	step("another mtime, which the kernel sees itself", 1)
	a.Version, a.Size = a.Version+1, a.Size+1
	step("another size, which the kernel sees itself", 1)
	a.Version++
	k.status = fuse.EIO
	step("another version, and the kernel refuses", 2)
	k.status = fuse.OK
	step("it is told again", 3)
	step("and then no more", 3)
	a.Version, a.Mtime = a.Version+1, a.Mtime+1
	c.changed(&a)
	step("a change that the kernel made, and took the mtime of", 4)

	c.Released(a.Ino, true)
	a.Version++
	step("a file that is not open", 4)
	if len(c.open) != 0 {
		t.Errorf("%d files are remembered", len(c.open))
	}
}

func TestPages_OfAFileOpenTwiceAreRememberedUntilTheLastClose(t *testing.T) {
	p := pages{ledger: ledger.Private()}
	a := fs.Attr{Ino: 5, Version: 1}
	p.Opened(&a, true)
	a.Version = 2
	p.Opened(&a, true) // its pages are dropped only once the kernel has the reply: the version is not taken over
	p.Released(5, true)
	if !p.needsDrop(&a) {
		t.Error("pages of the first open are forgotten")
	}
	p.dropped(5, 2)
	if p.needsDrop(&a) {
		t.Error("dropped pages are dropped again")
	}
	p.Released(5, true)
	p.Released(5, true)
	if len(p.open) != 0 {
		t.Error("still remembered")
	}
}

func TestPartialPage_IsTheLastOneUnlessTheWriteCoversIt(t *testing.T) {
	first, second := fs.Range{To: pageSize}, fs.Range{From: pageSize, To: 2 * pageSize}
	for written, want := range map[fs.Range]fs.Range{
		{From: 0, To: 1}:            first,
		{From: 1, To: pageSize}:     first,
		{From: 0, To: pageSize}:     {},
		{From: 1, To: pageSize + 1}: second,
		{From: 1, To: 2 * pageSize}: {},
	} {
		if got := partialPage(written); got != want {
			t.Errorf("%v: %v, want %v", written, got, want)
		}
	}
}
