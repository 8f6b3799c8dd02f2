package fusefs

import (
	"testing"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// While the kernel has cached the attributes of a directory, it follows ".." without a request, to
// the parent in its cache.
func TestMisplacedDirectory_HasNoCachedAttributes(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	old, other := r.mkdir("old"), r.mkdir("other")
	var made fuse.EntryOut
	r.ok("mkdir", r.Mkdir(nil, &fuse.MkdirIn{InHeader: header(old), Mode: 0o755}, "d", &made))
	timeouts := func() (getattr, statx uint64) {
		var a fuse.AttrOut
		r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: header(made.NodeId)}, &a))
		var x fuse.StatxOut
		r.ok("statx", r.Statx(nil, &fuse.StatxIn{InHeader: header(made.NodeId)}, &x))
		return a.AttrValid + uint64(a.AttrValidNsec), x.AttrValid + uint64(x.AttrValidNsec)
	}
	if a, x := timeouts(); a == 0 || x == 0 {
		t.Fatalf("in its place it is believed for %d and %d: the test is void", a, x)
	}
	// As another mount does: past this handler.
	if err := r.FS.Rename(t.Context(), fs.Ino(old), "d", fs.Ino(other), "d", 0); err != nil {
		t.Fatal(err)
	}
	if a, x := timeouts(); a != 0 || x != 0 {
		t.Errorf("moved by another mount it is believed for %d (getattr) and %d (statx)", a, x)
	}
}
