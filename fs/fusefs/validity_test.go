package fusefs

import (
	"testing"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// The kernel may accept the attributes in any other reply after they were invalidated.
func TestAttributes_AreValidOnlyInTheReplyToAGetattr(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	var created fuse.CreateOut
	r.ok("create", r.Create(nil, &fuse.CreateIn{InHeader: header(1), Flags: unix.O_RDWR, Mode: 0o644}, "f", &created))
	root, file := header(1), header(created.NodeId)
	root.Pid = 1
	var made, linked, found, byHandle fuse.EntryOut
	r.ok("mkdir", r.Mkdir(nil, &fuse.MkdirIn{InHeader: root, Mode: 0o755}, "d", &made))
	r.ok("link", r.Link(nil, &fuse.LinkIn{InHeader: root, Oldnodeid: created.NodeId}, "g", &linked))
	r.ok("lookup", r.Lookup(nil, &root, "g", &found))
	r.ok("lookup", r.Lookup(nil, &file, ".", &byHandle))
	for request, out := range map[string]*fuse.EntryOut{
		"create": &created.EntryOut, "mkdir": &made, "link": &linked, "lookup": &found, "lookup of a handle": &byHandle,
	} {
		if out.AttrTimeout() != 0 {
			t.Errorf("%s: the attributes are valid for %v", request, out.AttrTimeout())
		}
	}
	var chmod fuse.SetAttrIn
	chmod.InHeader, chmod.Valid = file, fuse.FATTR_MODE
	var set, got fuse.AttrOut
	r.ok("setattr", r.SetAttr(nil, &chmod, &set))
	r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: file}, &got))
	if set.Timeout() != 0 || got.Timeout() == 0 || found.EntryTimeout() == 0 {
		t.Errorf("valid after setattr: %v, after getattr: %v, the name: %v", set.Timeout(), got.Timeout(), found.EntryTimeout())
	}
}

// With io_submit(2), a thread writes several times at once, and others may call stat(2) meanwhile.
func TestAttributesFromBeforeAWrite_AreForgotten(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	k := r.kernel
	node, fh, _ := r.create("f", 0)
	ino := fs.Ino(node)
	before, _, _ := r.FS.Known(ino)
	r.write(node, fh, 0, "x", 0)
	for range 2 { // two replies that were begun before the write
		a := before
		if r.cache.BeforeReply(&a); a.Mtime == before.Mtime {
			t.Error("the kernel is told the mtime from before the write")
		}
	}
	told := k.drops(ino)
	if r.write(node, fh, 0, "x", 0); k.drops(ino) != told+1 {
		t.Error("the attributes were not invalidated")
	}
	if r.write(node, fh, 0, "x", 0); k.drops(ino) != told+1 {
		t.Error("a write invalidates attributes that the kernel does not have")
	}
}

func TestWrite_DropsPagesOnlyIfTheKernelMayHaveSome(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	k := r.kernel
	node, fh, _ := r.create("f", 0)
	write := func(when string, want int) {
		t.Helper()
		before := k.drops(fs.Ino(node))
		if r.write(node, fh, 0, "x", 0); k.drops(fs.Ino(node))-before != want {
			t.Errorf("%s: %d drops, want %d", when, k.drops(fs.Ino(node))-before, want)
		}
	}
	write("a new file", 0)
	r.read(node, fh)
	write("after a read", 1)
	write("other pages may be left", 1)

	r.Release(nil, &fuse.ReleaseIn{InHeader: header(node), Fh: fh})
	var out fuse.OpenOut
	r.ok("open", r.Open(nil, &fuse.OpenIn{InHeader: header(node), Flags: unix.O_WRONLY}, &out))
	fh = out.Fh
	write("pages from an earlier open", 1)
	write("none are left", 0)
}
