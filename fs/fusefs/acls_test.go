package fusefs

import (
	"context"
	"sync/atomic"
	"testing"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

func (r *rig) getACL(ino uint64) (string, fuse.Status) {
	in, buf := header(ino), make([]byte, 100)
	n, st := r.GetXAttr(nil, &in, fs.XattrACLAccess, buf)
	return string(buf[:n]), st
}

func TestRootACL_IsNoneOnceTheClusterIsGone(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	var gone atomic.Bool
	r.root.gone = gone.Load
	ino, _, _ := r.create("f", 0)
	var out fuse.AttrOut
	r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: header(1)}, &out))
	if err := r.FS.Close(context.Background()); err != nil { // from here on nothing is served
		t.Fatal(err)
	}
	if _, st := r.getACL(1); st == fuse.OK || st == fuse.ENODATA {
		t.Errorf("the root has an ACL or none although the cluster may still say: %v", st)
	}
	gone.Store(true)
	if _, st := r.getACL(1); st != fuse.ENODATA {
		t.Errorf("%v", st)
	}
	if _, st := r.getACL(ino); st == fuse.OK || st == fuse.ENODATA {
		t.Errorf("a file's ACL comes from memory: %v", st)
	}
}

// A call that the kernel permits during an outage may succeed later, so the ACL must not vanish.
func TestRootACL_IsTheLastKnownOneOnceTheClusterIsGone(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.root.gone = func() bool { return true }
	const anyID = "\xff\xff\xff\xff"
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00" + anyID + "\x02\x00\x00\x00\xe8\x03\x00\x00" + // nothing for user 1000
		"\x04\x00\x05\x00" + anyID + "\x10\x00\x05\x00" + anyID + "\x20\x00\x05\x00" + anyID
	r.ok("setxattr", r.SetXAttr(nil, &fuse.SetXAttrIn{InHeader: header(1)}, fs.XattrACLAccess, []byte(acl)))
	r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: header(1)}, &fuse.AttrOut{}))
	_, st := r.getACL(1)
	r.ok("getxattr", st)
	if err := r.FS.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	if got, st := r.getACL(1); st != fuse.OK || got != acl {
		t.Errorf("%q, %v", got, st)
	}
}

func TestUmask_ComesAlongWithWhatIsMade(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	var out fuse.EntryOut
	r.ok("mkdir", r.Mkdir(nil, &fuse.MkdirIn{InHeader: header(1), Mode: 0o777, Umask: 0o27}, "d", &out))
	if out.Mode != unix.S_IFDIR|0o750 {
		t.Errorf("mkdir made %o", out.Mode)
	}
	r.ok("mknod", r.Mknod(nil, &fuse.MknodIn{InHeader: header(1), Mode: unix.S_IFIFO | 0o666, Umask: 0o77}, "p", &out))
	if out.Mode != unix.S_IFIFO|0o600 {
		t.Errorf("mknod made %o", out.Mode)
	}
	var made fuse.CreateOut
	in := fuse.CreateIn{InHeader: header(1), Flags: unix.O_RDWR, Mode: 0o666, Umask: 0o2}
	r.ok("create", r.Create(nil, &in, "f", &made))
	if made.Mode != unix.S_IFREG|0o664 {
		t.Errorf("create made %o", made.Mode)
	}
	r.ok("tmpfile", r.Tmpfile(nil, &in, &made))
	if made.Mode != unix.S_IFREG|0o664 {
		t.Errorf("tmpfile made %o", made.Mode)
	}
}
