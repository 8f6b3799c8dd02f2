package fusefs

import (
	"syscall"
	"testing"
	"time"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestSetattr_TranslatesEachFlag(t *testing.T) {
	t.Parallel()
	now := time.Unix(100, 5)
	nowTime := fs.TimeOf(now)
	in := fuse.SetAttrIn{}
	in.NodeId, in.Mode, in.Size = 9, syscall.S_IFREG|0o4711, 77
	in.Uid, in.Gid = 1, 2 // embedded twice: these are the header's
	in.SetAttrInCommon.Owner = fuse.Owner{Uid: 11, Gid: 22}
	in.Atime, in.Atimensec, in.Mtime, in.Mtimensec = 3, 4, 5, 6
	for _, c := range []struct {
		valid uint32
		want  fs.Setattr
	}{
		{0, fs.Setattr{}},
		{fuse.FATTR_FH | fuse.FATTR_CTIME | fuse.FATTR_LOCKOWNER, fs.Setattr{}},
		{fuse.FATTR_MODE, fs.Setattr{Set: fs.SetMode, Mode: 0o4711}},
		{fuse.FATTR_UID, fs.Setattr{Set: fs.SetUID, UID: 11}},
		{fuse.FATTR_GID, fs.Setattr{Set: fs.SetGID, GID: 22}},
		{fuse.FATTR_SIZE, fs.Setattr{Set: fs.SetSize, Size: 77}},
		{fuse.FATTR_ATIME, fs.Setattr{Set: fs.SetAtime, Atime: 3e9 + 4}},
		{fuse.FATTR_MTIME, fs.Setattr{Set: fs.SetMtime, Mtime: 5e9 + 6}},
		{fuse.FATTR_ATIME | fuse.FATTR_ATIME_NOW, fs.Setattr{Set: fs.SetAtime, Atime: nowTime}},
		{fuse.FATTR_MTIME | fuse.FATTR_MTIME_NOW, fs.Setattr{Set: fs.SetMtime, Mtime: nowTime}},
	} {
		in.Valid = c.valid
		c.want.Ino, c.want.Time = 9, nowTime
		if got := setattrOf(&in, now); got != c.want {
			t.Errorf("valid %#x:\ngot  %+v\nwant %+v", c.valid, got, c.want)
		}
	}
}

// The kernel sends a GETATTR with a handle before it reads from its page cache, and may cache the
// reply under a lease.
func TestGetattr_BeforeAReadReturnsTheNewAtime(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	ino, fh, _ := r.create("f", 0)
	r.write(ino, fh, 0, "data", 0)
	ask := func(in fuse.GetAttrIn) uint64 {
		t.Helper()
		var out fuse.AttrOut
		r.ok("getattr", r.GetAttr(nil, &in, &out))
		return out.Atime<<30 + uint64(out.Atimensec)
	}
	old := ask(fuse.GetAttrIn{InHeader: header(ino)})
	told := ask(fuse.GetAttrIn{InHeader: header(ino), Flags_: fuse.FUSE_GETATTR_FH, Fh_: fh})
	if told <= old {
		t.Errorf("told %d, before that %d", told, old)
	}
	if next := ask(fuse.GetAttrIn{InHeader: header(ino)}); next != told {
		t.Errorf("told %d, then %d", told, next)
	}
}
