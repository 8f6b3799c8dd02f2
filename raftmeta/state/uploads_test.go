package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// withUploads has a quota of 50 bytes on directory 2. That has file 3, "f", of 40 bytes, and the files 4
// to 6 without names.
func withUploads(t *testing.T) *cluster {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.TendTrash{})
	c.dir(2, "d")
	c.limit(fs.QuotaOf{Path: "/d"}, 50, 0)
	c.make(fs.TypeRegular, 2, 3, "f")
	c.store(3, 0, c.info(40, "n1", "n2", "n3"))
	for ino := fs.Ino(4); ino <= 6; ino++ {
		c.ok(&fs.Create{Near: 2, Ino: ino, Type: fs.TypeRegular})
	}
	return c
}

func writeZeros(ino fs.Ino, n uint64) fs.Op {
	return &fs.Write{Ino: ino, Extents: []fs.Extent{{Len: n, Data: make([]byte, n)}}}
}

func TestAnnounce_ReservesUntilTheFileIsNamedOrGone(t *testing.T) {
	c := withUploads(t)
	c.refused(fs.CodeInvalid, &fs.Announce{Ino: 3, Replaces: 3})
	c.refused(fs.CodeQuota, &fs.Announce{Ino: 4, Length: 1<<64 - 1})
	c.ok(&fs.Announce{Ino: 4, Length: 10})
	c.refused(fs.CodeQuota, &fs.Announce{Ino: 5, Length: 1})
	c.ok(writeZeros(4, 3))
	c.uses(treeID(2), 50, 5)
	c.ok(&fs.Link{Ino: 4, Parent: 2, Name: "short"}, &fs.Announce{Ino: 5, Length: 7})
	c.reapAll(5)
	c.uses(treeID(2), 43, 4)
}

func TestAnnounce_CountsTheReplacedFileOnlyForAReplacement(t *testing.T) {
	c := withUploads(t)
	c.refused(fs.CodeQuota, &fs.Announce{Ino: 4, Length: 51, Replaces: 3})
	c.ok(&fs.Announce{Ino: 4, Length: 50, Replaces: 3}, writeZeros(4, 50))
	c.uses(treeID(2), 50, 4)
	c.refused(fs.CodeQuota, &fs.Link{Ino: 4, Parent: 2, Name: "beside"})
}

func TestParts_ShareTheRoomOfTheReplacedFile(t *testing.T) {
	c := withUploads(t)
	c.ok(&fs.Announce{Ino: 4, Length: 30, Replaces: 3, Part: true}, writeZeros(4, 30))
	c.refused(fs.CodeQuota, &fs.Announce{Ino: 5, Length: 21, Replaces: 3, Part: true})
	c.refused(fs.CodeQuota, &fs.Announce{Ino: 5, Length: 1, Replaces: 3, Part: true}, writeZeros(6, 1))
	c.refused(fs.CodeQuota, &fs.Clone{Src: 3, Dst: 6, Len: 30})
	c.ok(&fs.Clone{Src: 4, Dst: 6, Len: 30}, &fs.Allocate{Ino: 4, Len: 30, Mode: fs.AllocatePunch})
}

func TestKeepContent_CopiesAFileIntoTheTrashForFree(t *testing.T) {
	c := withUploads(t)
	c.ok(&fs.Setxattr{Ino: 3, Name: "user.a", Value: []byte("old")}, &fs.Link{Ino: 3, Parent: 2, Name: "link"})
	c.do(&command.CreateSnapshot{Name: "s"})
	old := c.attr(3)
	c.refused(fs.CodeConflict, &fs.KeepContent{Ino: 3, Parent: 2, Name: "other", Copy: 7})
	c.refused(fs.CodeInvalid, &fs.KeepContent{Ino: 3, Parent: 2, Name: "f", Copy: 4})
	c.ok(&fs.KeepContent{Ino: 3, Parent: 2, Name: "f", Copy: 7}, &fs.Setattr{Ino: 3, Set: fs.SetSize})
	c.uses(treeID(2), 0, 5)
	kept := must.Get(c.view().Whole().Lookup(fs.Ino(2).In(fs.Trash), "f"))
	value := must.Get(c.view().Whole().Getxattr(kept.Ino, "user.a"))
	if kept.Used != 40 || kept.Mode != old.Mode || kept.Mtime != old.Mtime || string(value) != "old" {
		t.Errorf("the trash has %+v with %q, want %+v", kept, value, old)
	}
	c.purgeOldest(false)
	c.ok(&fs.Setxattr{Ino: 2, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)})
	c.ok(&fs.KeepContent{Ino: 3, Parent: 2, Name: "f", Copy: 8})
	c.wantTrash(2, false)
}

func TestKeepContent_StaysInTheSubtreeOfItsSession(t *testing.T) {
	c := withUploads(t)
	s, free := c.bind(fs.Mount{Subtree: "/d"})
	c.as(s, func() {
		c.refused(fs.CodeAccess, &fs.KeepContent{Ino: 3, Parent: 1, Name: "f", Copy: free})
		c.refused(fs.CodeAccess, &fs.KeepContent{Ino: 3, Parent: 2, Name: "f", Copy: 7})
		c.ok(&fs.KeepContent{Ino: 3, Parent: 2, Name: "f", Copy: free})
	})
}

func TestAnnounce_GivesTheCreditToOneUploadAtATime(t *testing.T) {
	c := withUploads(t)
	c.ok(&fs.Announce{Ino: 4, Length: 40, Replaces: 3})
	c.refused(fs.CodeQuota, &fs.Announce{Ino: 5, Length: 11, Replaces: 3})
	c.ok(&fs.Announce{Ino: 5, Length: 10, Replaces: 3})
	c.reapAll(4)
	c.ok(&fs.Announce{Ino: 6, Length: 40, Replaces: 3})
}

func TestParts_BecomeNoLastingFileBeyondTheQuota(t *testing.T) {
	for _, deletes := range []bool{false, true} {
		c := withUploads(t)
		c.make(fs.TypeDir, 2, 7, "upload")
		c.make(fs.TypeRegular, 7, 8, "assembly")
		c.make(fs.TypeRegular, 2, 9, "empty")
		c.ok(&fs.Setxattr{Ino: 7, Name: fs.XattrUploadParts})
		c.ok(&fs.Announce{Ino: 4, Length: 50, Replaces: 3, Part: true}, writeZeros(4, 50))
		c.refused(fs.CodeQuota, &fs.Link{Ino: 4, Parent: 2, Name: "beside"})
		c.ok(&fs.Link{Ino: 4, Parent: 7, Name: "part"})
		c.ok(&fs.Clone{Src: 4, Dst: 8, Len: 50}, &fs.Allocate{Ino: 4, Len: 50, Mode: fs.AllocatePunch})
		c.refused(fs.CodeQuota, &fs.Clone{Src: 8, Dst: 9, Len: 50}, &fs.Allocate{Ino: 8, Len: 50, Mode: fs.AllocatePunch})
		c.refused(fs.CodeQuota, &fs.Rename{Parent: 2, Name: "f", NewParent: 7, NewName: "assembly", Flags: fs.RenameExchange})
		publish := []fs.Op{&fs.Check{Ino: 8, Version: c.attr(8).Version},
			&fs.Rename{Parent: 7, Name: "assembly", NewParent: 2, NewName: "f"}}
		c.ok(&fs.Link{Ino: 3, Parent: 2, Name: "link"})
		c.refused(fs.CodeQuota, publish...)
		c.ok(&fs.Unlink{Parent: 2, Name: "link"})
		if deletes {
			c.ok(&fs.Unlink{Parent: 2, Name: "f"})
		}
		c.ok(publish...)
	}
}

func TestPromise_CountsUntilItIsWrittenOrTakenBack(t *testing.T) {
	c := withUploads(t)
	c.make(fs.TypeRegular, 2, 7, "g")
	c.refused(fs.CodeInvalid, &fs.Promise{Ino: 2, Bytes: 1, End: 1})
	c.refused(fs.CodeQuota, &fs.Promise{Ino: 7, Bytes: 1<<64 - 1, End: 1<<64 - 1})
	c.ok(&fs.Promise{Ino: 7, Bytes: 4, End: 4}, &fs.Promise{Ino: 7, Bytes: 6, End: 10}, &fs.Promise{Ino: 7, Bytes: 10, End: 10})
	c.refused(fs.CodeQuota, writeZeros(4, 1))
	c.ok(&fs.Setattr{Ino: 7, Set: fs.SetSize, Size: 10}, writeZeros(7, 8))
	c.uses(treeID(2), 50, 6)
	c.ok(&fs.Allocate{Ino: 7, Mode: fs.AllocatePunch, KeepSize: true, Off: 7, Len: 100})
	c.uses(treeID(2), 47, 6)
	c.ok(&fs.Promise{Ino: 7, Bytes: 3, End: 10}, &fs.Setattr{Ino: 7, Set: fs.SetSize, Size: 8})
	c.uses(treeID(2), 48, 6)
	c.ok(&fs.Unlink{Parent: 2, Name: "g"})
	c.reapAll(7)
	c.uses(treeID(2), 40, 5)
}
