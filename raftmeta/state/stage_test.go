package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func (c *cluster) stage(near, ino fs.Ino) {
	c.t.Helper()
	c.ok(&fs.Create{Near: near, Ino: ino, Type: fs.TypeDir, Mode: 0o700, Pin: true, Time: c.tick()})
}

func TestStage_HasEntriesUntilItIsReaped(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.dir(2, "near")
	c.stage(2, 3)
	c.make(fs.TypeDir, 3, 4, "kept")
	c.make(fs.TypeDir, 3, 5, "left")
	c.refused(fs.CodeInvalid, &fs.HoldSnapshot{Ino: 2})
	s := fs.SnapshotID(c.ok(&fs.HoldSnapshot{Ino: 3}).N)
	c.refused(fs.CodeExist, &fs.HoldSnapshot{Ino: 3})
	if list, err := c.view().Snapshots(true); err != nil || len(list) > 0 {
		t.Errorf("the list of snapshots is %v, %v", list, err)
	}
	if _, err := c.view().Whole().Lookup(fs.RootIno.In(s), "near"); err != nil {
		t.Error(err)
	}
	c.refused(fs.CodeNotExist, &fs.Rename{Parent: 1, Name: "near", NewParent: 5, NewName: "loop"})
	c.refused(fs.CodePermission, &fs.Link{Ino: 3, Parent: 1, Name: "x"})
	c.ok(&fs.Rename{Parent: 3, Name: "kept", NewParent: 2, NewName: "kept"})

	c.do(&command.Reap{Inos: []fs.Ino{3}, Extents: 1})
	c.refused(fs.CodeNotExist, &fs.Rename{Parent: 3, Name: "left", NewParent: 2, NewName: "left"})
	if _, err := c.view().Whole().Getattr(fs.RootIno.In(s)); fs.CodeOf(err) != fs.CodeNotExist {
		t.Errorf("the snapshot is left: %v", err)
	}
	if tops, err := c.view().Removals(2); err != nil || len(tops) != 1 || tops[0] != 3 {
		t.Errorf("the leader is to empty %v, %v", tops, err)
	}
}

// The stage gets inodes with numbers that the final pass of the quota scan has left behind.
func TestStage_LeavesAQuotaThatIsRemoved(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.EnableQuotas{})
	c.dir(2, "near")
	of := fs.QuotaOf{Path: "/near"}
	c.do(&command.SetQuota{Of: of, Change: fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: 100}}})
	c.do(&command.QuotaScan{Inodes: 100})
	c.stage(2, 50)
	c.make(fs.TypeDir, 50, 51, "d")
	c.do(&command.SetQuota{Of: of, Remove: true})
	for ino := fs.Ino(3); ino < 40; ino++ {
		c.do(&command.QuotaScan{Inodes: 2})
		if ino < 10 {
			c.make(fs.TypeRegular, 51, ino, string(rune('a'+ino)))
		}
	}
	if scanning, err := c.view().QuotaScanning(); scanning || err != nil {
		t.Errorf("the scan goes on: %v", err)
	}
	c.ok(&fs.Rename{Parent: 50, Name: "d", NewParent: 1, NewName: "d"})
}

func TestCloneFromASnapshot_NeedsThePermissionsOfThenAndToday(t *testing.T) {
	c := shared(t)
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	s, _ := c.squashed(onlyAlice)
	clone := func(src fs.Ino) fs.Op { return &fs.Clone{Src: src.In(1), Dst: alices, Len: 5} }
	c.as(s, func() {
		c.ok(clone(public))
		c.refused(fs.CodeAccess, clone(secret))
		c.refused(fs.CodeAccess, clone(inPrivate))
	})
	c.ok(&fs.Setattr{Ino: public, Set: fs.SetMode, Mode: 0o600}, &fs.Setattr{Ino: secret, Set: fs.SetMode, Mode: 0o644})
	c.as(s, func() {
		c.refused(fs.CodeAccess, clone(public))
		c.refused(fs.CodeAccess, clone(secret))
	})
}

func TestCloneFromASnapshot_NeedsTheSnapshotAndAFileInIt(t *testing.T) {
	c := shared(t)
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	c.file(100, "later")
	inNone := &fs.Clone{Src: public.In(2), Dst: alices, Len: 5}
	c.refused(fs.CodeNotExist, inNone)
	c.refused(fs.CodeNotExist, &fs.Clone{Src: fs.Ino(100).In(1), Dst: alices, Len: 5})
	s, _ := c.squashed(onlyAlice)
	c.as(s, func() { c.refused(fs.CodeAccess, inNone) })
}

// Older nodes refuse it, and all nodes must decide alike.
func TestCloneFromASnapshot_IsRefusedToASubtreeBelowTheLevelOfTheTrash(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelTrash - 1})
	c.dir(2, "d")
	c.make(fs.TypeRegular, 2, 3, "f")
	c.make(fs.TypeRegular, 2, 4, "g")
	c.ok(put(3, 0, 5))
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	s, _ := c.bind(fs.Mount{Subtree: "/d"})
	c.as(s, func() { c.refused(fs.CodeAccess, &fs.Clone{Src: fs.Ino(3).In(1), Dst: 4, Len: 5}) })
}

func TestStage_NeedsItsLevelAPinAndAFreeNumber(t *testing.T) {
	c := newCluster(t)
	c.file(2, "f")
	c.do(&command.RaiseLevel{Level: state.LevelTrash - 1})
	c.refused(fs.CodeInvalid, &fs.Create{Near: 1, Ino: 3, Type: fs.TypeDir, Pin: true})
	c.do(&command.RaiseLevel{Level: state.LevelTrash})
	c.refused(fs.CodeInvalid, &fs.Create{Near: 1, Ino: 3, Type: fs.TypeDir})
	c.refused(fs.CodeInvalid, &fs.Create{Near: 1, Ino: 2, Type: fs.TypeDir, Pin: true})
	c.stage(1, 3)
}

func TestStage_HasTheGroupAndTheQuotaOfItsDirectory(t *testing.T) {
	c := withQuotas(t, state.NewestLevel)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetMode | fs.SetGID, Mode: 0o2755, GID: staff})
	c.stage(2, 3)
	if gid := c.make(fs.TypeRegular, 3, 4, "f").GID; gid != staff {
		t.Errorf("a file in the stage has the group %d, want %d", gid, staff)
	}
	c.uses(treeID(2), 0, 3)
}

func TestStages_HoldALimitedNumberOfHiddenSnapshots(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	var ops []fs.Op
	for ino := fs.Ino(3); ino < 3+fs.TemporarySnapshotsMax; ino++ {
		ops = append(ops, &fs.Create{Near: 1, Ino: ino, Type: fs.TypeDir, Pin: true}, &fs.HoldSnapshot{Ino: ino})
	}
	c.stage(1, 2)
	c.ok(ops...)
	c.refused(fs.CodeBusy, &fs.HoldSnapshot{Ino: 2})
	if l := must.Get(c.view().Whole().Readdir(fs.RootIno.In(fs.SnapshotList), 0, 1)); len(l.Entries) > 0 {
		t.Errorf("the directory of the snapshots lists %q", l.Entries[0].Name)
	}
}

func TestCloneFromASnapshot_TakesTheGivenRangeOfTheGivenSnapshot(t *testing.T) {
	c := withTails(t)
	c.store(2, 0, c.info(10))
	c.store(2, 10, c.info(10))
	c.do(&command.CreateSnapshot{Name: "first"})
	c.file(4, "first")
	c.ok(&fs.Clone{Src: 2, Dst: 4, Len: 20})
	c.store(2, 0, c.info(20))
	c.do(&command.CreateSnapshot{Name: "second"})

	var fromSnapshots, fromCopies []fs.Op
	for n, part := range []struct {
		snapshot    fs.SnapshotID
		same        fs.Ino // has the bytes of the snapshot
		off, length uint64
	}{{1, 4, 0, 20}, {2, 2, 0, 20}, {1, 4, 5, 10}} {
		o := fs.Clone{Src: part.same, Dst: 5, SrcOff: part.off, DstOff: uint64(20 * n), Len: part.length}
		past := o
		past.Src, past.Dst = fs.Ino(2).In(part.snapshot), 3
		fromSnapshots, fromCopies = append(fromSnapshots, &past), append(fromCopies, &o)
	}
	c.file(5, "expected")
	c.ok(fromSnapshots...)
	c.ok(fromCopies...)
	if got, want := c.sourcesOf(3), c.sourcesOf(5); got != want {
		t.Errorf("the file has the bytes %s, want %s", got, want)
	}
}

func TestCloneFromASnapshot_IgnoresTodaysPermissionsOfADeletedFile(t *testing.T) {
	c := shared(t)
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	c.ok(&fs.Unlink{Parent: 1, Name: "public"}, &fs.Setattr{Ino: public, Set: fs.SetMode, Mode: 0o600})
	s, _ := c.squashed(onlyAlice)
	c.as(s, func() { c.ok(&fs.Clone{Src: public.In(1), Dst: alices, Len: 5}) })
}

func TestCloneFromASnapshot_NeedsARegularFileInTheSubtree(t *testing.T) {
	c := withTrash(t)
	c.file(10, "outside")
	c.make(fs.TypeRegular, 4, 11, "copy")
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	c.refused(fs.CodeIsDir, &fs.Clone{Src: fs.Ino(4).In(1), Dst: 11, Len: 1})
	s, _ := c.bind(fs.Mount{Subtree: "/plain"})
	c.as(s, func() { c.refused(fs.CodeAccess, &fs.Clone{Src: fs.Ino(10).In(1), Dst: 11, Len: 1}) })
}

func TestStage_ThatIsAbandonedSetsNoCtimeBack(t *testing.T) {
	c := withTrash(t)
	c.stage(4, 10)
	before := c.make(fs.TypeRegular, 10, 11, "f").Ctime
	c.reapAll(10)
	c.do(&command.PruneTree{Top: 10, Names: []fs.Name{{Dir: 10, Name: "f"}}})
	if after := c.attr(11).Ctime; after < before {
		t.Errorf("the ctime has gone from %d to %d", before, after)
	}
}
