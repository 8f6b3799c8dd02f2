package fusefs

import (
	"testing"

	"dfs/fs"
	"dfs/test/must"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// The rig's requests come from thread 0, of which /proc says nothing. So each may be a rename.
func TestLookup_OfWhatAnotherMountHasRenamedIsStaleOnceInAPath(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	lookup := func(dir uint64, name string, want fuse.Status) {
		t.Helper()
		in := header(dir)
		if st := r.Lookup(nil, &in, name, new(fuse.EntryOut)); st != want {
			t.Errorf("lookup of %s: %v, want %v", name, st, want)
		}
	}
	rename := func(dir uint64, from, to string) { // as another mount does: past this handler
		t.Helper()
		if err := r.FS.Rename(t.Context(), fs.Ino(dir), from, fs.Ino(dir), to, 0); err != nil {
			t.Fatal(err)
		}
	}
	dir := r.mkdir("d")
	r.ok("mknod", r.Mknod(nil, &fuse.MknodIn{InHeader: header(dir), Mode: 0o644}, "f", new(fuse.EntryOut)))
	rename(1, "d", "e")
	rename(dir, "f", "g")
	search := func(dir uint64) {
		r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: header(dir)}, new(fuse.AttrOut)))
	}
	lookup(1, "e", statusStale)
	search(1)
	lookup(1, "e", fuse.OK) // the kernel retries only once
	lookup(dir, "g", fuse.OK)

	rename(dir, "g", "h")
	lookup(dir, "h", statusStale) // the thread's next call
	lookup(dir, "h", statusStale) // the kernel has only checked a cached name, and goes on
	search(dir)
	lookup(dir, "h", fuse.OK)
}

func TestLookup_OfHardLinksAndOwnRenamesIsNotStale(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	node, _, _ := r.create("f", 0)
	root := header(1)
	r.ok("link", r.Link(nil, &fuse.LinkIn{InHeader: root, Oldnodeid: node}, "g", new(fuse.EntryOut)))
	r.Lookup(nil, &root, "h", new(fuse.EntryOut))
	r.ok("rename", r.Rename(nil, &fuse.RenameIn{InHeader: root, Newdir: 1}, "g", "h"))
	for _, name := range []string{"h", "f", "h"} {
		r.ok("lookup of "+name, r.Lookup(nil, &root, name, new(fuse.EntryOut)))
	}
}

// A repeat keeps its directories only for a limited time. The rig's own renames stand for those of
// another mount after that.
func TestRepeat_DoesNotGetOneInodeUnderBothNames(t *testing.T) {
	t.Parallel()
	for _, names := range [][2]string{{"a", "b"}, {"b", "a"}} { // the repeat itself, and the thread's next call
		th, from, to := thread{newRig(t, nil), new(header(1))}, names[0], names[1]
		th.replace("a")
		th.lookup("a", "b")
		th.replace("a")
		th.want("first attempt", th.rename("a", "b", 0), statusStale)
		if from == "b" {
			must.Succeed(t, th.FS.Rename(t.Context(), fs.RootIno, "a", fs.RootIno, "b", 0))
			th.lookup("a")
		}
		var source, target fuse.EntryOut
		th.ok("lookup of the source", th.Lookup(nil, th.in, from, &source))
		must.Succeed(t, th.FS.Rename(t.Context(), fs.RootIno, from, fs.RootIno, to, 0))
		if st := th.Lookup(nil, th.in, to, &target); st == fuse.OK && target.NodeId == source.NodeId {
			t.Errorf("the kernel takes %s and %s for hard links, and reports a rename that it has not made", from, to)
		}
	}
}
