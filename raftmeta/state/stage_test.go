package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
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
