package state_test

import (
	"cmp"
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
)

const slots = fs.SnapshotList + 1

// age changes the counters as years of use would.
func age(t *testing.T, kv state.KV, change func(*record.Counters)) {
	var n record.Counters
	_, err := record.ReadCounters(kv, &n)
	change(&n)
	if err := cmp.Or(err, kv.Set([]byte(record.KeyCounters), record.Encode(&n))); err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) skipSnapshotsTo(last fs.SnapshotID) {
	age(c.t, c.kv, func(n *record.Counters) { n.LastSnapshot = last })
}

func TestSnapshots_UseOnlySlotsThatHaveLongBeenFree(t *testing.T) {
	c := withFiles(t, 1)
	snapshot := func(id fs.SnapshotID) { // in which the size of the file is the expected number
		c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: uint64(id)})
		c.do(&command.CreateSnapshot{Name: fmt.Sprint(id)})
	}
	remove := func(name string) {
		c.do(&command.RemoveSnapshot{Name: name})
		c.do(&command.ForgetHistory{Records: 100})
	}
	snapshot(1)
	snapshot(2)
	snapshot(3)
	remove("3")
	c.skipSnapshotsTo(fs.Trash - 2)
	remove("2")
	if err := state.Check(c.kv); err != nil {
		t.Error(err)
	}
	snapshot(fs.Trash - 1)
	snapshot(slots + 3)
	c.skipSnapshotsTo(2 * slots)
	snapshot(2*slots + 2)
	snapshot(2*slots + 4)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize})

	v := c.view().Whole()
	list, err := v.Readdir(fs.RootIno.In(fs.SnapshotList), 0, 100)
	if err != nil || len(list.Entries) != 5 {
		t.Fatal(list, err)
	}
	for _, e := range list.Entries {
		a, err := v.Lookup(e.Attr.Ino, "0")
		if err != nil || fmt.Sprint(a.Size) != e.Name || a.Ino != fs.Ino(2).In(fs.SnapshotID(a.Size)) || e.Cookie >= list.End {
			t.Errorf("snapshot %s with cookie %d has %+v, %v", e.Name, e.Cookie, a, err)
		}
	}
}

func TestClones_GoOnAfterTenYears(t *testing.T) {
	const minutes = 10 * 366 * 24 * 60
	c := withFiles(t, 1)
	c.skipSnapshotsTo(2 * minutes)
	c.stage(1, 3)
	s := fs.SnapshotID(c.ok(&fs.HoldSnapshot{Ino: 3}).N)
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize})
	c.make(fs.TypeRegular, 3, 4, "copy")
	c.ok(&fs.Clone{Src: fs.Ino(2).In(s), Dst: 4, Len: 10})
	if a := c.attr(4); a.Used != 10 || s > fs.SnapshotIDMax { // older mounts do not cut the number
		t.Errorf("the copy from slot %d is %+v", s, a)
	}
}

func TestSnapshots_GoOnAfterTheUpgradeOfAClusterWithoutNumbers(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: record.LevelSnapshotSlots - 1})
	c.skipSnapshotsTo(fs.Trash - 1)
	c.refuse(fs.CodeTooLarge, &command.CreateSnapshot{Name: "a"})
	c.do(&command.RaiseLevel{Level: record.LevelSnapshotSlots})
	c.do(&command.CreateSnapshot{Name: "a"})
}

func TestAllocInos_StaysBelowTheSlot(t *testing.T) {
	c := withFiles(t, 1)
	age(t, c.kv, func(n *record.Counters) { n.NextIno = fs.InoMax })
	one := &command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: 1}
	c.do(one)
	c.refuse(fs.CodeNoSpace, one)
}

func TestSnapshot_KeepsItsSlotUntilItsHistoryIsDeleted(t *testing.T) {
	c := withTails(t)
	c.do(&command.CreateSnapshot{Name: "old"})
	c.do(&command.RemoveSnapshot{Name: "old"})
	c.skipSnapshotsTo(slots)
	c.do(&command.CreateSnapshot{Name: "new"})
	if _, err := c.view().Whole().Lookup(fs.RootIno.In(2), "a"); err != nil {
		t.Errorf("the new snapshot is not in the next slot: %v", err)
	}
}
