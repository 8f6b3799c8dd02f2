package state_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// usageTree has /a/f (1000 bytes), /a/sub/g (3000 bytes) and /b/h (100 bytes), which belong to user 1.
func usageTree(t *testing.T) *cluster {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelAbsences})
	c.dir(2, "a")
	c.dir(3, "b")
	c.make(fs.TypeDir, 2, 4, "sub")
	c.make(fs.TypeRegular, 2, 10, "f")
	c.make(fs.TypeRegular, 4, 11, "g")
	c.make(fs.TypeRegular, 3, 12, "h")
	c.store(10, 0, c.info(1000))
	c.store(11, 0, c.info(3000))
	c.store(12, 0, c.info(100))
	return c
}

func (c *cluster) tryUsage(r fs.DiskUsageRequest, subtree string) (*fs.DiskUsage, error) {
	return c.view().DiskUsage(&r, fs.Scope{Subtree: subtree}, func(int) error { return nil })
}

func (c *cluster) usage(r fs.DiskUsageRequest) *fs.UsageEntry {
	c.t.Helper()
	u, err := c.tryUsage(r, "")
	if err != nil {
		c.t.Fatalf("%+v: %v", r, err)
	}
	return &u.Top
}

// spellUsage writes the number that an order sorts by, as in "=30[a=20 b!=0 +2=10]". ! means denied.
func spellUsage(e *fs.UsageEntry, order fs.UsageOrder) string {
	var parts []string
	for i := range e.Entries {
		parts = append(parts, spellUsage(&e.Entries[i], order))
	}
	if e.More > 0 {
		parts = append(parts, fmt.Sprintf("+%d=%d", e.More, e.Rest.Of(order)))
	}
	text := fmt.Sprintf("%s%s=%d", e.Name, map[bool]string{true: "!"}[e.Denied], e.Of(order))
	if parts != nil {
		text += "[" + strings.Join(parts, " ") + "]"
	}
	return text
}

func (c *cluster) wantUsage(r fs.DiskUsageRequest, want string) {
	c.t.Helper()
	if got := spellUsage(c.usage(r), r.Order); got != want {
		c.t.Errorf("%+v:\n got %s\nwant %s", r, got, want)
	}
}

func (c *cluster) chmod(ino fs.Ino, mode uint32) {
	c.ok(&fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: mode})
}

func TestDiskUsage_ListsTheLargestEntries(t *testing.T) {
	c := usageTree(t)
	c.wantUsage(fs.DiskUsageRequest{}, "=4608")
	c.wantUsage(fs.DiskUsageRequest{Depth: 2}, "=4608[a=4096[sub=3072 f=1024] b=512[h=512]]")
	c.wantUsage(fs.DiskUsageRequest{Depth: 2, Limit: 1}, "=4608[a=4096[sub=3072 +1=1024] +1=512]")
	c.wantUsage(fs.DiskUsageRequest{Depth: 1, Order: fs.OrderFiles}, "=7[a=4 b=2]")
	c.wantUsage(fs.DiskUsageRequest{Path: "a/f", Depth: 1}, "=1024")
	c.wantUsage(fs.DiskUsageRequest{Dir: 2, Path: "../sub/"}, "=3072")

	c.ok(&fs.Link{Ino: 11, Parent: 3, Name: "link"})
	c.wantUsage(fs.DiskUsageRequest{Depth: 2}, "=4608[b=3584[link=3072 h=512] a=1024[f=1024 sub=0]]")
	c.wantUsage(fs.DiskUsageRequest{Path: "/a"}, "=4096")

	c.ok(size(12, 1<<30))
	c.wantUsage(fs.DiskUsageRequest{Path: "/b/h"}, "=512")
	c.wantUsage(fs.DiskUsageRequest{Path: "/b/h", Order: fs.OrderApparent}, fmt.Sprint("=", 1<<30))
	for ino := range fs.Ino(17) {
		c.file(100+ino, fmt.Sprint(ino))
		c.ok(size(100+ino, fs.SizeMax))
	}
	if got := c.usage(fs.DiskUsageRequest{}).ApparentBytes; got != math.MaxUint64 {
		t.Errorf("17 files of the largest size have %d bytes", got)
	}
}

func TestDiskUsage_RefusesPaths(t *testing.T) {
	c := usageTree(t)
	c.make(fs.TypeSymlink, 1, 20, "link")
	c.dir(21, "ab")
	c.do(&command.CreateSnapshot{Name: "s"})
	c.dir(22, "new")
	c.ok(&fs.Rename{Parent: 1, Name: "ab", NewParent: 2, NewName: "moved"})
	for _, x := range []struct {
		dir           fs.Ino
		path, subtree string
		want          error
	}{
		{0, "/none", "", fs.ErrNotExist},
		{0, "/a/f/x", "", fs.ErrNotDir},
		{0, "/link/x", "", fs.ErrNotDir},
		{999, "", "", fs.ErrNotExist},
		{0, "/.snapshots", "", fs.ErrInvalid},
		{fs.RootIno.In(fs.SnapshotList), "", "", fs.ErrInvalid},
		{0, "/a/.snapshots/.trash", "", fs.ErrInvalid},
		{fs.RootIno.In(fs.Trash), "", "", fs.ErrInvalid},
		{0, "/.snapshots/none", "", fs.ErrNotExist},
		{0, "/new/.snapshots/s", "", fs.ErrNotExist},
		{0, "/.snapshots/s/a/.snapshots/s", "", fs.ErrNotExist},
		{0, "/", "/a", fs.ErrAccess},
		{0, "/ab", "/a", fs.ErrAccess},
		{0, "/a/../b", "/a", fs.ErrAccess},
		{0, "/.snapshots/s/a", "/a", fs.ErrAccess},
		{0, "/a/moved/.snapshots/s", "/a", fs.ErrAccess}, // it was outside then
		{3, "", "/a", fs.ErrAccess},
		{fs.Ino(3).In(1), "", "/a", fs.ErrAccess},
		{999, "", "/a", fs.ErrAccess},
		{0, "", "/gone", fs.ErrNotExist},
	} {
		if _, err := c.tryUsage(fs.DiskUsageRequest{Dir: x.dir, Path: x.path}, x.subtree); !errors.Is(err, x.want) {
			t.Errorf("%+v: %v", x, err)
		}
	}
	c.chmod(1, 0o700) // above the subtree
	c.chmod(2, 0o777) // their past is only for writers
	c.chmod(4, 0o777)
	for _, r := range []fs.DiskUsageRequest{{}, {Path: "/a"}, {Dir: 2}, {Path: "/a/.snapshots/s"}, {Dir: fs.Ino(2).In(1)}} {
		r.User = &fs.UsageUser{UID: 7}
		if u, err := c.tryUsage(r, "/a"); err != nil || u.Top.Bytes != 4096 {
			t.Errorf("%+v in the subtree /a: %+v, %v", r, u, err)
		}
	}
}

func TestDiskUsage_LeavesOutWhatTheUserMayNotRead(t *testing.T) {
	c := usageTree(t)
	c.chmod(2, 0o777)
	c.do(&command.CreateSnapshot{Name: "open"})
	as := func(path string) fs.DiskUsageRequest {
		return fs.DiskUsageRequest{Path: path, Depth: 3, User: &fs.UsageUser{UID: 7, Groups: []uint32{8}}}
	}
	const hidden, shown = "=1024[f=1024 sub!=0]", "=4096[sub=3072[g=3072] f=1024]"
	for _, mode := range []uint32{0o750, 0o754, 0o751} {
		c.chmod(4, mode)
		c.wantUsage(as("/a"), hidden)
		c.wantUsage(as("/a/.snapshots/open"), hidden)
		for _, path := range []string{"/a/sub", "/.snapshots/open/a/sub"} {
			if _, err := c.tryUsage(as(path), ""); !errors.Is(err, fs.ErrAccess) {
				t.Errorf("%s with mode %o: %v", path, mode, err)
			}
		}
		if _, err := c.tryUsage(as("/a/sub/g"), ""); errors.Is(err, fs.ErrAccess) == (mode == 0o751) {
			t.Errorf("a file in a directory with mode %o: %v", mode, err)
		}
	}
	c.do(&command.CreateSnapshot{Name: "closed"})
	c.setACL(4, fs.XattrACLAccess, "u::rwx g::--- g:8:r-x m::r-x o::---")
	c.wantUsage(as("/a"), shown)
	c.wantUsage(as("/a/.snapshots/open"), hidden) // old names are not for mere readers
	c.setACL(4, fs.XattrACLAccess, "u::rwx g::--- g:8:rwx m::rwx o::---")
	c.wantUsage(as("/a/.snapshots/open"), shown)
	c.wantUsage(as("/a/.snapshots/closed"), hidden)

	// A private directory at the same path protects the older one, too.
	c.ok(&fs.Rename{Parent: 2, Name: "sub", NewParent: 3, NewName: "sub"})
	c.make(fs.TypeDir, 2, 5, "sub")
	c.chmod(5, 0o700)
	c.wantUsage(as("/.snapshots/open/a"), hidden)
}

func TestDiskUsage_SquashesTheUser(t *testing.T) {
	c := usageTree(t)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetMode | fs.SetUID | fs.SetGID, Mode: 0o750}) // for root and its group
	c.chmod(3, 0o700)
	root, all := fs.Squash{UID: fs.Nobody, GID: fs.Nobody}, fs.Squash{All: true, UID: 7, GID: 7}
	count := func(r fs.DiskUsageRequest, s fs.Squash) (*fs.DiskUsage, error) {
		return c.view().DiskUsage(&r, fs.Scope{Squash: s}, func(int) error { return nil })
	}
	for _, x := range []struct {
		squash fs.Squash
		user   *fs.UsageUser
		want   uint64
	}{
		{root, nil, 0},
		{root, &fs.UsageUser{Groups: []uint32{0}}, 0},
		{root, &fs.UsageUser{UID: 1, Groups: []uint32{0}}, 512},
		{all, &fs.UsageUser{UID: 1, Groups: []uint32{0}}, 0},
		{fs.Squash{All: true, UID: 1, GID: 1}, nil, 512},
		{fs.Squash{}, &fs.UsageUser{UID: 1, Groups: []uint32{0}}, 4608},
	} {
		if u, err := count(fs.DiskUsageRequest{User: x.user}, x.squash); err != nil || u.Top.Bytes != x.want {
			t.Errorf("%+v with %q: %+v, %v", x.user, x.squash, u, err)
		}
	}
	if _, err := count(fs.DiskUsageRequest{Dir: 4}, all); !errors.Is(err, fs.ErrAccess) {
		t.Errorf("a public directory below a private one, by its number: %v", err)
	}
}

func TestDiskUsage_CountsWhatOnlySnapshotsKeep(t *testing.T) {
	c := usageTree(t)
	r := fs.DiskUsageRequest{Depth: 2, Retained: true, Order: fs.OrderSnapshots}
	c.chmod(4, 0o700)
	c.do(&command.CreateSnapshot{Name: "s1"})
	c.ok(&fs.Rename{Parent: 3, Name: "h", NewParent: 2, NewName: "h"})
	c.wantUsage(r, "=0[a=0[sub=0 f=0 h=0] b=0]")

	c.store(10, 100, c.info(10)) // the file keeps 990 bytes of the old extent
	c.ok(size(12, 40))
	c.wantUsage(r, "=70[a=70[h=60 f=10 sub=0] b=0]")

	c.do(&command.CreateSnapshot{Name: "s2"})
	c.removeFile(2, 10, "f") // both snapshots have the 990 bytes
	c.removeFile(4, 11, "g")
	c.wantUsage(r, "=4070[a=4070[sub=3000 h=60] b=0]")
	stranger := r
	stranger.User = &fs.UsageUser{UID: 7}
	c.wantUsage(stranger, "=1070[a=1070[h=60 sub!=0] b=0]")

	c.ok(&fs.Rmdir{Parent: 2, Name: "sub"})
	c.do(&command.Reap{Inos: []fs.Ino{4}, Extents: 1})
	c.wantUsage(r, "=4070[a=4070[h=60] b=0]")
	c.wantUsage(stranger, "=1070[a=1070[h=60] b=0]")

	for _, name := range []string{"s1", "s2"} {
		c.do(&command.RemoveSnapshot{Name: name})
		c.usage(stranger)
		c.do(&command.ForgetHistory{Records: 1000})
	}
	c.wantUsage(r, "=0[a=0[h=0] b=0]")
}

func TestDiskUsage_CountsTheTrashWhereFilesWereDeleted(t *testing.T) {
	c := usageTree(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.TendTrash{})
	c.chmod(4, 0o700)
	c.do(&command.CreateSnapshot{Name: "s"})
	r := fs.DiskUsageRequest{Depth: 1, Retained: true, Order: fs.OrderTrash}
	stranger := r
	stranger.User = &fs.UsageUser{UID: 7}

	c.ok(&fs.Link{Ino: 10, Parent: 3, Name: "link"}, &fs.Unlink{Parent: 2, Name: "f"})
	c.wantUsage(r, "=0[a=0 b=0]") // the file has another name
	c.ok(&fs.Unlink{Parent: 3, Name: "link"}, &fs.Unlink{Parent: 4, Name: "g"}, &fs.Rmdir{Parent: 2, Name: "sub"})
	for range 2 { // as orphans, and after they were reaped
		c.wantUsage(r, "=4096[a=3072 b=1024]")
		c.wantUsage(stranger, "=1024[b=1024 a=0]")
		c.do(&command.Reap{Inos: []fs.Ino{10, 11, 4}, Extents: 100})
	}
	if top := c.usage(r); top.Bytes != 512 || top.SnapshotBytes != 0 {
		t.Errorf("files in the trash count elsewhere too: %+v", top.TreeSize)
	}

	for range 4 {
		c.purgeOldest(true)
	}
	if top := c.usage(r); top.TrashBytes != 0 || top.SnapshotBytes != 4000 {
		t.Errorf("after the trash was emptied: %+v", top.TreeSize)
	}
}

func TestDiskUsage_WorkAndReplyAreBounded(t *testing.T) {
	t.Parallel()
	c := usageTree(t)
	c.do(&command.CreateSnapshot{Name: "s"})
	const dirs, files = 3, 4000
	for d := range dirs {
		inos := c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: files + 1}).Inos
		ops := []fs.Op{&fs.Create{Parent: 3, Name: fmt.Sprint(d), Ino: inos.From, Type: fs.TypeDir}}
		for n := range fs.Ino(files) {
			ops = append(ops, &fs.Create{Parent: inos.From, Name: fmt.Sprint(n), Ino: inos.From + 1 + n, Type: fs.TypeRegular})
		}
		c.ok(ops...)
	}
	c.make(fs.TypeRegular, 2, c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: 1}).Inos.From, "last")

	read := 0
	_, err := c.view().DiskUsage(&fs.DiskUsageRequest{Path: "/a", Retained: true}, fs.Scope{}, func(n int) error { read = n; return nil })
	if err != nil || read > 100 {
		t.Errorf("a directory with three files took %d records: %v", read, err)
	}
	stop := errors.New("stop")
	if _, err := c.view().DiskUsage(&fs.DiskUsageRequest{}, fs.Scope{}, func(int) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("a count that was stopped: %v", err)
	}

	top := c.usage(fs.DiskUsageRequest{Path: "/b", Depth: 2})
	listed, more := len(top.Entries), uint64(0)
	for _, e := range top.Entries {
		listed, more = listed+len(e.Entries), more+e.More
	}
	if top.Files != dirs*files+1 || top.More != 0 || listed != fs.UsageEntriesMax || uint64(listed)+more != top.Files+dirs {
		t.Errorf("of %d files, the reply lists %d entries and leaves out %d", top.Files, listed, more+top.More)
	}
}
