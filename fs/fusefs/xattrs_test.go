package fusefs

import (
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// "ls -l" asks for the label of each file until it is told that there are none.
func TestSELinuxLabel_IsUnsupportedUnlessSet(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	ino, _, _ := r.create("f", 0)
	in := header(ino)
	if _, status := r.GetXAttr(nil, &in, selinuxXattr, nil); status != fuse.Status(unix.EOPNOTSUPP) {
		t.Errorf("no label: %v", status)
	}
	r.ok("set", r.SetXAttr(nil, &fuse.SetXAttrIn{InHeader: in}, selinuxXattr, []byte("label")))
	if n, status := r.GetXAttr(nil, &in, selinuxXattr, nil); n != 5 || status != fuse.OK {
		t.Errorf("length %d, %v", n, status)
	}
}
