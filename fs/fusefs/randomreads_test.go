package fusefs

import (
	"testing"

	"dfs/fs/fusefs/internal/mounthelper"
	"dfs/fs/fusefs/internal/randomreads"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

func TestOpenByTheReaderOfRegions_KeepsPagesAndHidesNoChange(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	const helperPid = 77
	helper := mounthelper.New(nil, mounthelper.Hello{})
	helper.Pid.Store(helperPid)
	r.reader = randomreads.NewReader(r.Conn, helper)
	ino, fh, _ := r.create("f", 0)
	keeps := func(pid uint32) bool {
		t.Helper()
		in, out := fuse.OpenIn{InHeader: header(ino), Flags: unix.O_RDWR}, fuse.OpenOut{}
		in.Pid = pid
		r.ok("open", r.Open(nil, &in, &out))
		r.Release(nil, &fuse.ReleaseIn{InHeader: header(ino), Fh: out.Fh})
		return out.OpenFlags&fuse.FOPEN_KEEP_CACHE != 0
	}
	keeps(1)
	if !keeps(1) {
		t.Fatal("an unchanged file is not cached: the test is void")
	}
	r.write(ino, fh, 0, "x", 0)
	if !keeps(helperPid) {
		t.Error("the helper makes the kernel drop pages that a program uses")
	}
	if keeps(1) {
		t.Error("after the helper's OPEN, nobody drops the pages from before a change")
	}
	if !keeps(1) {
		t.Error("the pages are dropped again and again")
	}
}
