package fusefs

import (
	"slices"
	"testing"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestRaiseSize_OnlyBeforeAReadAndOnceUnderALease(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	k := r.kernel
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
	r.cache.DropAttr(fs.Ino(ino))
	getattr("after an invalidation", fuse.FUSE_GETATTR_FH, 3, 6)
}

// The kernel may process the reply to the GETATTR before that to the SETATTR. Then stat(2) reports the
// size from before the truncation, which may also be from before another mount's write.
func TestRaiseSize_OnceForAStatAfterAnExtension(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	ino, _, _ := r.create("f", 0)
	in := fuse.SetAttrIn{SetAttrInCommon: fuse.SetAttrInCommon{InHeader: header(ino), Valid: fuse.FATTR_SIZE, Size: 40}}
	r.ok("truncate", r.SetAttr(nil, &in, &fuse.AttrOut{}))
	for range 2 {
		r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: header(ino)}, &fuse.AttrOut{}))
		if !slices.Equal(r.kernel.raised, []uint64{40}) {
			t.Fatalf("the size was raised to %v, want once to 40", r.kernel.raised)
		}
		r.cache.DropAttr(fs.Ino(ino))
	}
}
