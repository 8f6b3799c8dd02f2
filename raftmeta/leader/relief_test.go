package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func (f *filled) snapshot(name string) {
	f.do(&command.MakeSnapshot{Name: name, Time: fs.TimeOf(f.now), Origin: fs.OriginHourly})
}

func (f *filled) wantEvents(texts ...string) {
	f.t.Helper()
	list := must.Get(state.NewView(f.kv).History(0))
	for i, text := range texts {
		if len(list) != len(texts) || list[i].Kind != fs.HistoryRemoved || !strings.Contains(list[i].Text, text) {
			f.t.Fatalf("the events are %+v, want %q", list, texts)
		}
	}
}

// Node a is full, and the trash and a snapshot keep 60 MiB.
func TestDeletedData_GivesWayOnlyWhereThatHelps(t *testing.T) {
	small := fs.Relocation{Counted: true, NoSpaceBytes: 10 * mib}
	large := fs.Relocation{Counted: true, NoSpaceBytes: 300 * mib}
	none := fs.Relocation{Counted: true}
	fourth := func(f *filled) { f.nodes = append(f.nodes, fs.NodeInfo{ID: "d", State: fs.NodeDead}) }
	allFull := func(f *filled) { f.report(0, 0) }
	writer := func(f *filled) { _, _ = f.admit(1, mib) }
	failed := func(f *filled) { f.nodes[0].Load.Degraded = true }
	secondFull := func(f *filled) { f.nodes[1].Load = f.nodes[0].Load }
	secondTight := func(f *filled) { f.nodes[1].Load.DiskFreeBytes = fs.BlobMax }
	wasStuck := func(f *filled) {
		now := f.l.cfg.RepairStuck
		f.l.cfg.RepairStuck = func() bool { return true }
		must.Get(f.l.trashShortage())
		f.l.cfg.RepairStuck = now
	}
	running := fs.Relocation{Counted: true, LeftBytes: 300 * mib}
	type steps = []func(*filled)
	for name, c := range map[string]struct {
		repair fs.Relocation
		steps  steps
		helps  bool
	}{
		"new data gets all replicas again":     {none, nil, true},
		"the repair can finish":                {small, steps{fourth}, true},
		"no repair needs the node":             {none, steps{fourth}, false},
		"the node is not full":                 {small, steps{fourth, func(f *filled) { f.report(diskBytes/2, 0) }}, false},
		"the repair cannot finish":             {large, steps{writer}, false},
		"a running repair cannot finish":       {running, nil, false},
		"the repair is not counted yet":        {fs.Relocation{}, nil, false},
		"a disk has failed":                    {small, steps{writer, failed}, false},
		"a node restarts beside a failed disk": {none, steps{writer, failed, func(f *filled) { f.nodes[1].State = fs.NodeDead }}, false},
		"a disk hangs beside a failed one":     {none, steps{writer, failed, func(f *filled) { f.nodes[1].Load.ReadOnly = true }}, false},
		"the node stays full":                  {none, steps{func(f *filled) { f.nodes[0].Load.DiskTotalBytes = 1 << 40 }}, false},
		"a second node restarts":               {large, steps{writer, func(f *filled) { f.nodes[1].State = fs.NodeDead }}, false},
		"a lost node has filled the others":    {large, steps{allFull, fourth, writer}, false},
		"all are full, and nobody writes":      {large, steps{allFull}, false},
		"the repair would take the space":      {large, steps{allFull, writer}, false},
		"two refills would take the space":     {none, steps{failed, secondFull, writer}, false},
		"a stuck repair has got some space":    {running, steps{secondFull, wasStuck, writer}, false},
		"the copies go to a node with room":    {running, steps{secondFull, writer}, true},
		"all are full, and the repair fits":    {small, steps{allFull, writer}, true},
		"writers have filled a second node":    {large, steps{failed, secondTight, writer}, true},
	} {
		t.Run(name, func(t *testing.T) {
			testFilled(t, func(t *testing.T, f *filled) {
				f.l.space.Nodes = func() fs.Event { return fs.Event{Nodes: f.nodes, MinReplicas: 2} }
				f.l.cfg.Relocation = func() fs.Relocation { return c.repair }
				f.l.cfg.RepairStuck = func() bool { return c.repair.NoSpaceBytes > 0 }
				f.snapshot("s")
				var names []string
				for ino := fs.Ino(2); ino <= 16; ino++ {
					f.remove(ino)
					names = append(names, fmt.Sprint(ino))
				}
				f.report(diskBytes/2, 0)
				f.nodes[0].Load.DiskFreeBytes = 0
				for _, step := range c.steps {
					step(f)
				}
				snapshots := []string{"s"}
				if c.helps {
					names, snapshots = nil, nil
				}
				f.keeps(names...)
				f.pass(5 * time.Minute)
				if f.want(snapshots...); f.paused && !c.helps {
					t.Error("no snapshots are made")
				}
			})
		})
	}
}

func TestFullDisks_TakeNothingThatAHeldSnapshotHas(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.snapshot("held")
		f.remove(2)
		f.shows(4)
		f.do(&command.SetSnapshotHold{Name: "held", Held: true})
		f.shows(0)
		f.snapshot("same")
		f.write(22)
		f.snapshot("later")
		f.commit(nil, &fs.Unlink{Parent: fs.RootIno, Name: "w"})
		f.do(&command.Reap{Inos: []fs.Ino{22}})
		f.keeps("2")
		f.pass(5 * time.Minute)
		f.want("held", "same")
		f.wantEvents("early: 1, with", "snapshot later was removed early, because the disks are nearly full")

		f.do(&command.SetSnapshotHold{Name: "held"})
		f.keeps()
		f.pass(5 * time.Minute)
		f.want("same") // it keeps nothing
	})
}

func TestEarlyPurges_AddUpInFewEvents(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.report(space.Tight.Bytes(diskBytes), 0)
		for ino := fs.Ino(2); ino <= 4; ino++ {
			if ino == 3 { // it is purged before it is reaped
				f.commit(nil, &fs.Unlink{Parent: fs.RootIno, Name: "3"})
				f.remove(10)
			} else {
				f.remove(ino)
			}
			f.keeps()
			time.Sleep(4 * time.Hour)
		}
		f.wantEvents("3, with 12 MiB, within 241 min; the last because the disks are filling up", "1, with 4 MiB")
	})
}

func TestHeldSnapshot_StaysWhileTheScheduleGoesOn(t *testing.T) {
	const name = "hourly-2026-03-01_11.30"
	s := newScheduled(t, state.NewestLevel, fs.SnapshotSchedule{Hourly: 2})
	s.pass(time.Hour)
	s.do(&command.SetSnapshotHold{Name: name, Held: true})
	s.pass(48 * time.Hour)
	s.want(name, "hourly-2026-03-03_10.30", "hourly-2026-03-03_11.30")
	for _, cmd := range []command.Command{&command.RemoveSnapshot{Name: name},
		&command.ExpireSnapshot{ExpiredSnapshot: fs.ExpiredSnapshot{Name: name, Early: true}}} {
		if _, err := s.l.change(t.Context(), cmd); fs.CodeOf(err) != fs.CodeBusy || s.status().Held != 1 {
			t.Errorf("%T: %v", cmd, err)
		}
	}
	s.do(&command.SetSnapshotHold{Name: name})
	s.pass(time.Hour)
	s.want("hourly-2026-03-03_11.30", "hourly-2026-03-03_12.30")
}
