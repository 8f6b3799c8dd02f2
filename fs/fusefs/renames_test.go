package fusefs

import (
	"syscall"
	"testing"

	"dfs/fs"
	"dfs/test/must"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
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
	const stale = fuse.Status(syscall.ESTALE)
	dir := r.mkdir("d")
	r.ok("mknod", r.Mknod(nil, &fuse.MknodIn{InHeader: header(dir), Mode: 0o644}, "f", new(fuse.EntryOut)))
	rename(1, "d", "e")
	rename(dir, "f", "g")
	search := func(dir uint64) {
		r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: header(dir)}, new(fuse.AttrOut)))
	}
	lookup(1, "e", stale)
	search(1)
	lookup(1, "e", fuse.OK) // the kernel retries only once
	lookup(dir, "g", fuse.OK)

	rename(dir, "g", "h")
	lookup(dir, "h", stale) // the thread's next call
	lookup(dir, "h", stale) // the kernel has only checked a cached name, and goes on
	search(dir)
	lookup(dir, "h", fuse.OK)
}

func TestLookup_OfHardLinksAndOwnRenamesIsNotStale(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	node, _, _ := r.create("f", 0)
	root := header(1)
	r.ok("link", r.Link(nil, &fuse.LinkIn{InHeader: root, Oldnodeid: node}, "g", new(fuse.EntryOut)))
	r.ok("rename", r.Rename(nil, &fuse.RenameIn{InHeader: root, Newdir: 1}, "g", "h"))
	for _, name := range []string{"h", "f", "h"} {
		r.ok("lookup of "+name, r.Lookup(nil, &root, name, new(fuse.EntryOut)))
	}
}

// The kernel exchanges the names as it has cached them. If it then finds the inode of one name under
// the other one, too, it returns 0 for the next rename without sending it.
func TestLookup_IsStaleAfterAnExchangeThatAnotherMountHasOvertaken(t *testing.T) {
	t.Parallel()
	for overtaken, want := range map[bool]fuse.Status{false: fuse.OK, true: fuse.Status(syscall.ESTALE)} {
		r, root := newRig(t, nil), header(1)
		r.create("b", 0)
		r.create("c", 0)
		if overtaken {
			must.Succeed(t, r.FS.Rename(t.Context(), fs.RootIno, "b", fs.RootIno, "c", fs.RenameExchange))
		}
		r.ok("exchange", r.Rename(nil, &fuse.RenameIn{InHeader: root, Newdir: 1, Flags: unix.RENAME_EXCHANGE}, "b", "c"))
		if st := r.Lookup(nil, &root, "b", new(fuse.EntryOut)); st != want {
			t.Errorf("overtaken: %v; the lookup gives %v, want %v", overtaken, st, want)
		}
	}
}
