package fusefs

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestRaiseSize_OnlyBeforeAReadAndOnceUnderALease(t *testing.T) {
	r := newRig(t, nil)
	k := r.kernel.(*kernel)
	ino, fh, _ := r.create("f", 0)
	getattr := func(when string, flags uint32, raised ...uint64) {
		t.Helper()
		r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: header(ino), Flags_: flags, Fh_: fh}, &fuse.AttrOut{}))
		if !slices.Equal(k.raised, raised) {
			t.Errorf("%s: the size was raised to %v, want %v", when, k.raised, raised)
		}
	}
	r.write(ino, fh, 0, "abc", 0)
	getattr("without a handle", 0)
	getattr("at the first read", fuse.FUSE_GETATTR_FH, 3)
	r.write(ino, fh, 3, "def", 0)
	getattr("after a write of this mount", fuse.FUSE_GETATTR_FH, 3)
	r.DropAttr(fs.Ino(ino))
	getattr("after an invalidation", fuse.FUSE_GETATTR_FH, 3, 6)
}

func TestNoteSize_ARaiseDoesNotUndoATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pages
		long, short := &fs.Attr{Ino: 42, Version: 1, Size: 100}, &fs.Attr{Ino: 42, Version: 2, Size: 10}
		waits := func(want time.Duration) {
			t.Helper()
			start := time.Now()
			p.noteSize(short)
			if took := time.Since(start); took < want || took > want+raisePoll {
				t.Errorf("the truncation waited for %v, want %v", took, want)
			}
		}
		p.opened(long, true)
		size, invalidations := p.beginRaise(long)
		waits(raiseWaitMax)
		time.AfterFunc(raiseWaitMax/2, func() { p.endRaise(long.Ino, size, false, invalidations) })
		waits(raiseWaitMax / 2)
		if size, _ := p.beginRaise(long); size != short.Size {
			t.Errorf("after the truncation, older attributes raise the size to %d", size)
		}
	})
}

// The kernel may not have processed the answer to the WRITE yet. Then the raise makes it ignore the
// GETATTR, and it would keep a last page that ends in zeros.
func TestRaiseSize_DropsThePagesAfterAWriteOfThisMountToo(t *testing.T) {
	r := newRig(t, nil)
	k := r.kernel.(*kernel)
	ino, fh, _ := r.create("f", 0)
	r.write(ino, fh, 0, "abc", 0)
	a, err := r.fs.Getattr(t.Context(), fs.Ino(ino))
	if err != nil {
		t.Fatal(err)
	}
	r.tell(&a)
	before := k.dropped[ino]
	if r.raiseSize(&a, func() {}); len(k.raised) != 1 || k.dropped[ino] == before {
		t.Errorf("the size was raised to %v, and the pages were not dropped", k.raised)
	}
}
