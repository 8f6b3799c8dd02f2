package writeback

import (
	"slices"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

func TestChangesInFlight_AreShownAsTheyWillBeCommitted(t *testing.T) {
	c := changes{attr: fs.Attr{Type: fs.TypeRegular, Mode: 0o4755, Nlink: 1}, mtime: 9, inFlight: []*part{
		{segs: dirty.Segments{{Off: 10, Data: []byte("x")}}, mtime: 2, removes: SetID},
		{segs: dirty.Segments{{Data: []byte("y")}}, mtime: 3, set: &fs.Setattr{Set: fs.SetAtime, Atime: 7, Time: 4}}}}
	a := c.mergedAttr()
	if a.Size != 11 || a.Used != 2 || a.Mode != 0o755 || a.Mtime != 3 || a.Atime != 7 || a.Ctime != 4 || !c.hasData() {
		t.Errorf("the attributes are %+v; it has data: %t", a, c.hasData())
	}
	if c.setAttr(fs.Attr{Nlink: 1}); !c.forTrash {
		t.Error("the trash would not get the data of a file with a name")
	}
	if c.setAttr(fs.Attr{Ctime: 8}); c.ctime() != 8 || !c.forTrash {
		t.Errorf("after the removal, the ctime is %d; the data is kept for the trash: %t", c.ctime(), c.forTrash)
	}
}

func TestPendingAttributes_EqualTheCallsInAnyOrder(t *testing.T) {
	type call struct {
		set     *fs.Setattr // nil: a write
		removes Privileges
	}
	calls := []call{{}, {removes: Capabilities}, {removes: SetID | Capabilities},
		{set: &fs.Setattr{Set: fs.SetAtime, Atime: 100}}, {set: &fs.Setattr{Set: fs.SetMtime, Mtime: 200}},
		{set: &fs.Setattr{Set: fs.SetMode, Mode: 0o6750}}, {set: &fs.Setattr{Set: fs.SetUID, UID: 7}},
		{set: &fs.Setattr{Set: fs.SetGID, GID: 8}}, {set: &fs.Setattr{Set: fs.SetMode | fs.SetUID, Mode: 0o4700, UID: 9}}}
	var try func(c changes, want fs.Attr, order []int)
	try = func(before changes, was fs.Attr, order []int) {
		for i, call := range calls {
			c, want, now, order := before, was, was.Ctime+1, append(slices.Clip(order), i)
			if call.set != nil {
				s := *call.set
				s.Time = now
				s.Apply(&want)
				c.setPending(s)
			} else {
				if want.Mtime, want.Ctime = now, now; call.removes&SetID != 0 {
					want.KillPriv()
				}
				c.noteModified(now)
				c.removePrivileges(call.removes)
			}
			got := c.mergedAttr()
			if got.Mode != want.Mode || got.UID != want.UID || got.GID != want.GID || got.Atime != want.Atime ||
				got.Mtime != want.Mtime || got.Ctime != now || c.pending != nil && c.pending.Time != now {
				t.Fatalf("after the calls %v, the attributes are %+v, want %+v", order, got, want)
			}
			if len(order) < 3 {
				try(c, want, order)
			}
		}
	}
	a := fs.Attr{Type: fs.TypeRegular, Mode: 0o6755, Nlink: 1}
	try(changes{attr: a, dirty: dirty.Segments{{Data: []byte("x")}}}, a, nil)
}
