package state_test

import (
	"errors"
	"reflect"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

func TestRaiseLevel_NeverLowersTheLevel(t *testing.T) {
	kv := state.NewMemory()
	for index, step := range []struct {
		cmd   command.Command
		level uint64
	}{
		{&command.Init{Cluster: "c", Replicas: 1, MinReplicas: 1, SessionTimeout: 1}, 0},
		{&command.RaiseLevel{Level: state.NewestLevel}, state.NewestLevel},
		{&command.RaiseLevel{Level: 0}, state.NewestLevel},
		{&command.PutNode{Node: fs.NodeInfo{ID: "n", Addr: "a:1"}}, state.NewestLevel},
	} {
		if reply, err := state.Apply(kv, uint64(index+1), step.cmd); err != nil || reply.Err != fs.CodeOK {
			t.Fatalf("%T: %+v, %v", step.cmd, reply, err)
		}
		if level, err := state.NewView(kv).Level(); err != nil || level != step.level {
			t.Errorf("after %+v the level is %d, %v; want %d", step.cmd, level, err, step.level)
		}
	}
	if _, err := state.Apply(kv, 9, &command.RaiseLevel{Level: state.NewestLevel + 1}); !errors.Is(err, state.ErrTooOld) {
		t.Errorf("a level of a newer version: %v", err)
	}
}

func TestVersions_CountTheChangesOfEachInodeFromLevel1On(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	c.file(3, "b")
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetMode, Mode: 0o600, Time: 5})
	before := map[fs.Ino]uint64{1: c.attr(1).Version, 2: c.attr(2).Version, 3: c.attr(3).Version}
	if before[2] <= before[3] {
		t.Fatalf("at level 0 the versions are %v, and not from one counter", before)
	}
	c.do(&command.RaiseLevel{Level: 1})
	c.file(4, "c")
	c.ok(&fs.Setattr{Ino: 3, Set: fs.SetMode, Mode: 0o600, Time: 6}, &fs.Setattr{Ino: 3, Set: fs.SetMode, Mode: 0o640, Time: 6})
	for ino, want := range map[fs.Ino]uint64{1: before[1] + 1, 2: before[2], 3: before[3] + 2, 4: 1} {
		if got := c.attr(ino).Version; got != want {
			t.Errorf("inode %d has version %d, want %d", ino, got, want)
		}
	}
}

func TestCheckKnown_EveryOperationHasALevel(t *testing.T) {
	released := map[uint64]int{7: 14, 15: 16, 16: 18} // how many operations the releases know, by their levels
	for i, typ := range command.OpTypes() {
		tx := &command.Tx{Tx: fs.Tx{Ops: []fs.Op{reflect.New(typ).Interface().(fs.Op)}}}
		if err := state.CheckKnown(tx, func() (uint64, error) { return state.NewestLevel, nil }); err != nil {
			t.Errorf("%v: %v", typ, err)
		}
		for level, known := range released {
			if err := state.CheckKnown(tx, func() (uint64, error) { return level, nil }); (err == nil) != (i < known) {
				t.Errorf("%v at level %d: %v", typ, level, err)
			}
		}
	}
}

func TestCheckKnown_KeepsOverdraftsSuspensionsAndTailsFromOlderNodes(t *testing.T) {
	for cmd, needs := range map[command.Command]uint64{
		&command.Tx{Acknowledged: true}: 12, &command.Suspend{}: 12, &command.FreeTail{}: 15,
	} {
		for level, want := range map[uint64]error{needs - 1: fs.ErrNotSupported, needs: nil} {
			if err := state.CheckKnown(cmd, func() (uint64, error) { return level, nil }); !errors.Is(err, want) {
				t.Errorf("%T at level %d: %v, want %v", cmd, level, err, want)
			}
		}
	}
}
