package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/leader/internal/trash"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

const (
	mib       = 1 << 20
	diskBytes = 1000 * mib
)

// filled is a leader with a trash, and with the files 2 … 21 of one blob each.
type filled struct {
	*scheduled
	logSpace []LogSpace
}

func testFilled(t *testing.T, test func(*testing.T, *filled)) {
	synctest.Test(t, func(t *testing.T) {
		f := &filled{scheduled: newScheduled(t, state.NewestLevel, fs.DefaultSnapshotSchedule)}
		f.l.log, f.l.space.Compacts = f, true
		f.l.sessions, f.l.announcer.l = newSessionTable(f.l), f.l
		f.do(&command.TendTrash{})
		for ino := fs.Ino(2); ino <= 21; ino++ {
			id := fs.BlobID{Session: f.session.ID, Counter: uint64(ino)}
			f.commit([]fs.BlobInfo{{ID: id, Length: fs.BlobMax, Replicas: []fs.NodeID{"a", "b", "c"}}},
				&fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular},
				&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: fs.BlobMax, Blob: id}}})
		}
		f.report(space.Shown.Bytes(diskBytes), 0)
		test(t, f)
	})
}

func (f *filled) LogSpace() []LogSpace { return f.logSpace }

func (f *filled) Read(_ context.Context, fn func(state.View, uint64) error) error { return f.Local(fn) }

func (f *filled) report(free, beingFreed uint64) {
	for i := range f.nodes {
		f.nodes[i].Load = fs.Load{DiskTotalBytes: diskBytes, DiskFreeBytes: free, DiskFreeingBytes: beingFreed}
	}
	must.Succeed(f.t, f.l.local(f.l.sampleSpace))
}

func (f *filled) remove(inos ...fs.Ino) {
	for _, ino := range inos {
		f.commit(nil, &fs.Unlink{Parent: fs.RootIno, Name: fmt.Sprint(ino)})
	}
	f.do(&command.Reap{Inos: inos})
}

func (f *filled) collect() {
	for _, g := range must.Get(state.NewView(f.kv).Garbage(fs.BlobID{}, 100)) {
		f.do(&command.DeleteBlobs{Blobs: []fs.BlobID{g.ID}})
	}
}

// keeps lets the trash give way, and checks which files are left in it.
func (f *filled) keeps(names ...string) {
	f.t.Helper()
	k := trash.Keeper{Local: f.Local, Logger: f.l.logger, NamesMax: trash.NamesMax, Shortage: f.l.trashShortage, Spent: f.l.noteTrashSpent,
		Change: func(_ context.Context, m command.Command) error { f.do(m); return nil }}
	for did := true; did; {
		did = must.Get(k.Step(f.t.Context()))
	}
	var got []string
	for _, e := range must.Get(state.NewView(f.kv).Whole().Readdir(fs.RootIno.In(fs.Trash), 0, fs.ReaddirMax)).Entries {
		got = append(got, e.Name)
	}
	if !slices.Equal(got, names) {
		f.t.Fatalf("the trash has %q, want %q", got, names)
	}
}

func (f *filled) shows(freeMiB uint64) {
	f.t.Helper()
	if got := must.Get(f.l.Statfs(f.t.Context(), fs.RootIno)).FreeBytes; got/mib != freeMiB {
		f.t.Fatalf("statfs shows %d MiB, want %d", got/mib, freeMiB)
	}
}

func (f *filled) admit(uid uint32, bytes uint64) (wait bool, _ error) {
	return f.l.admitAddition(f.t.Context(), f.session.ID, &fs.Addition{UID: &uid, Usage: fs.Usage{Bytes: bytes}}, true)
}

func TestStatfs_ShowsDeletedDataAtEachStepOfItsWay(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.do(&command.MakeSnapshot{Name: "s", Time: fs.TimeOf(f.now), Origin: fs.OriginHourly})
		f.shows(0)
		for _, step := range []func(){
			func() { f.remove(2, 3) },
			func() { f.keeps() },
			func() { f.pass(time.Minute); f.want() },
			f.collect,
			func() { time.Sleep(time.Hour); f.report(space.Shown.Bytes(diskBytes), 8*mib) },
		} {
			step()
			f.shows(8)
		}
	})
}

func TestStatfs_ShowsWhatCompactionFrees(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		for ino := fs.Ino(2); ino <= 21; ino++ {
			f.commit(nil, &fs.Setattr{Ino: ino, Set: fs.SetSize, Size: 3 * mib})
		}
		f.shows(19) // half a MiB might be spread too thinly
		if needed, hasRoom := f.l.CompactionNeed(); !needed || !hasRoom {
			t.Errorf("compaction is needed: %v, and has room: %v", needed, hasRoom)
		}
		f.nodes[0].State = fs.NodeDead
		f.shows(0)
		f.nodes[0].State, f.l.space.Compacts = fs.NodeAlive, false
		f.shows(0)
	})
}

func TestStatfs_ShowsDeletedFilesUnlessACloneHasTheirData(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.commit(nil, &fs.Clone{Src: 2, Dst: 21, DstOff: fs.BlobMax, Len: fs.BlobMax},
			&fs.Clone{Src: 3, Dst: 21, DstOff: 2 * fs.BlobMax, Len: fs.BlobMax})
		f.remove(2)
		f.shows(0)
		f.remove(4)
		f.shows(4)
	})
}

func TestStatfs_ShowsTheQuotaOfADeletedFileBeforeItIsReaped(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.do(&command.EnableQuotas{})
		f.do(&command.SetQuota{Change: fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 80 * mib}}})
		f.do(&command.QuotaScan{Inodes: 100})
		f.report(diskBytes/2, 0)
		f.shows(0)
		f.commit(nil, &fs.Unlink{Parent: fs.RootIno, Name: "2"})
		f.shows(4)
	})
}

func TestTrash_LosesNoMoreThanNeededHoweverSlowlySpaceReturns(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.remove(2, 3, 4, 5, 6)
		free := space.LeftByTrash(diskBytes) - 8*mib
		f.report(free, 0)
		f.keeps("4", "5", "6")
		f.collect()
		f.keeps("4", "5", "6")
		time.Sleep(time.Hour)
		f.report(free, 8*mib)
		f.keeps("4", "5", "6")
		f.report(free+4*mib, 0) // a writer has taken the rest
		f.keeps("5", "6")
		f.nodes[0].Load.MetaFull = true // but it holds no metadata
		f.nodes[1].State, f.nodes[1].Load.DiskFreeBytes = fs.NodeDead, 0
		f.keeps("5", "6")
		f.logSpace = []LogSpace{{Node: "a", Full: true}}
		f.keeps()
	})
}

func TestTrash_IsNotEmptiedByPurgesThatFreeNothing(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.do(&command.MakeSnapshot{Name: "s", Time: fs.TimeOf(f.now), Origin: fs.OriginHourly})
		f.remove(2, 3, 4)
		f.report(space.LeftByTrash(diskBytes)-mib, 0)
		f.keeps("3", "4")
	})
}

func TestSnapshots_AreNotGivenUpForDeadBytesUntilWritersNeedThem(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		const total = 100 * diskBytes
		for ino := fs.Ino(2); ino <= 4; ino++ {
			f.do(&command.MakeSnapshot{Name: fmt.Sprint(ino), Time: fs.TimeOf(f.now), Origin: fs.OriginHourly})
			f.commit(nil, &fs.Setattr{Ino: ino, Set: fs.SetSize, Size: mib})
		}
		neededAt := func(free uint64) bool {
			for i := range f.nodes {
				f.nodes[i].Load = fs.Load{DiskTotalBytes: total, DiskFreeBytes: free}
			}
			needed, _ := f.l.CompactionNeed()
			return needed
		}
		neededAt(space.LeftBySnapshots(total) - 1)
		f.pass(5 * time.Minute)
		f.want("3", "4")
		if neededAt(total/50) || !neededAt(space.Writes.Bytes(total)) {
			t.Error("beside snapshots, compaction is not the last resort")
		}
	})
}

func TestSnapshots_GiveWayAtOnceAndNoFurtherThanWritersNeed(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		for ino := fs.Ino(2); ino <= 4; ino++ {
			f.do(&command.MakeSnapshot{Name: fmt.Sprint(ino), Time: fs.TimeOf(f.now), Origin: fs.OriginHourly})
			f.truncate(ino)
		}
		free := space.Tight.Bytes(diskBytes) - 8*mib
		f.report(free, 0)
		f.pass(5 * time.Minute)
		f.want("4")
		f.collect()
		time.Sleep(time.Hour)
		f.report(free, 8*mib)
		f.pass(5 * time.Minute)
		f.want("4")
	})
}

func TestSmallWrite_DoesNotWaitForTheGarbageOfAnotherUser(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		const busy, other, small = 1, 2, 64 << 10
		f.report(space.Writes.Bytes(diskBytes), 100*mib)
		if !must.Get(f.admit(busy, mib)) {
			t.Error("a large write takes the headroom")
		}
		for taken := uint64(0); !must.Get(f.admit(busy, small)); taken += small {
			if taken > space.SmallWrites.Bytes(diskBytes) {
				t.Fatal("one user's small writes take the headroom")
			}
		}
		if must.Get(f.admit(other, small)) {
			t.Error("another user's small write waits")
		}
	})
}

func TestSpaceThatDoesNotReturn_IsNotPromisedForEver(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.report(space.Writes.Bytes(diskBytes), 100*mib)
		began := time.Now()
		wait, err := f.admit(1, mib)
		for ; wait && time.Since(began) < reclaimWait; wait, err = f.admit(1, mib) {
			time.Sleep(10 * time.Second)
		}
		if !errors.Is(err, fs.ErrNoSpace) || time.Since(began) < freeing.StallMax {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
		f.shows(0)
		f.report(space.Shown.Bytes(diskBytes)+92*mib, 0)
		f.shows(92)
	})
}

func TestWriters_WaitForLongSearchesButNotForEver(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		const search, pause = 10 * time.Minute, 10 * time.Second
		f.report(space.Writes.Bytes(diskBytes), 100*mib)
		for waited := time.Duration(0); waited < 4*search; waited += pause {
			wait, err := f.admit(1, mib)
			if errors.Is(err, fs.ErrNoSpace) && waited > 3*search {
				return
			}
			if limit := reclaimWait + f.l.space.Full.Extension(); !wait || waited > limit {
				t.Fatalf("after %v of %v: %v, %v", waited, limit, wait, err)
			}
			time.Sleep(pause)
			f.l.NoteSearch((waited+pause)%search == 0)
		}
		t.Error("searches that find nothing keep the writer waiting")
	})
}

func TestAnnouncedLength_IsRefusedIfTheDisksCannotTakeIt(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		check := func(bytes uint64) error {
			return f.l.checkAnnounced(t.Context(), f.session.ID, &fs.Addition{Ino: 21, Announced: bytes})
		}
		f.report(space.Writes.Bytes(diskBytes), 0)
		f.remove(2, 3)
		must.Succeed(t, check(8*mib))
		if err := check(9 * mib); !errors.Is(err, fs.ErrNoSpace) {
			t.Errorf("got %v", err)
		}
		f.nodes[0].Load = fs.Load{} // it is opening a disk
		must.Succeed(t, check(9*mib))
	})
}

func TestSpaceLeft_IsWhatEnoughWritableNodesCanStillTake(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		margin := max(spaceMargin, space.Tight.Bytes(diskBytes))
		for i, free := range []uint64{300 * mib, 200 * mib, 100 * mib} {
			f.nodes[i].Load = fs.Load{DiskTotalBytes: diskBytes, DiskFreeBytes: margin + free}
		}
		f.nodes[0].Load.ReadOnly = true
		f.l.recent.add([]fs.BlobInfo{{Length: mib}})
		if left := f.l.spaceLeft(fs.Event{Nodes: f.nodes, MinReplicas: 2}); left != 99*mib {
			t.Errorf("%d MiB are left, want 99", left/mib)
		}
	})
}

func TestTrash_DoesNotGiveWayToTheMetadataOfADeadNode(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.remove(2)
		f.report(diskBytes/2, 0)
		f.nodes[0].State, f.logSpace = fs.NodeDead, []LogSpace{{Node: "a"}}
		f.keeps("2")
	})
}

func TestSpaceLeft_IsZeroWhileTooFewNodesWork(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.report(diskBytes, 0)
		f.nodes[0].State = fs.NodeDead
		if left := f.l.spaceLeft(fs.Event{Nodes: f.nodes, MinReplicas: 3}); left != 0 {
			t.Errorf("%d bytes are left", left)
		}
	})
}

func TestSnapshots_GiveWayToMetadataOnlyIfALiveNodeReportsAFullDisk(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.l.logSpace.full.Store(&f.nodes[0].ID)
		for _, nodeState := range []fs.NodeState{fs.NodeAlive, fs.NodeDead} {
			for _, full := range []bool{false, true} {
				f.nodes[0].State, f.nodes[0].Load.MetaFull = nodeState, full
				if short := must.Get(f.findShortage(must.Get(f.l.disks()))); short.metadata != (full && nodeState == fs.NodeAlive) {
					t.Errorf("state %v, full is %v: %+v", nodeState, full, short)
				}
			}
		}
	})
}

func TestSnapshots_GiveWayNoFurtherWhileTheLastOneIsBeingForgotten(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		for ino := fs.Ino(2); ino <= 4; ino++ {
			f.do(&command.MakeSnapshot{Name: fmt.Sprint(ino), Time: fs.TimeOf(f.now), Origin: fs.OriginHourly})
			f.truncate(ino)
		}
		f.report(space.Tight.Bytes(diskBytes)-mib, 0)
		must.Succeed(t, f.step(f.now), f.step(f.now))
		f.want("3", "4")
	})
}

// Such a snapshot would have a half of a round.
func TestSchedule_MakesNoSnapshotWhileAMirrorAppliesChanges(t *testing.T) {
	s := newScheduled(t, state.NewestLevel, fs.DefaultSnapshotSchedule)
	s.do(&command.SetMirror{Mirror: fs.Mirror{Version: 1, Role: fs.MirrorRewinding, Writer: fs.MirrorWriterPrefix + "1",
		Applying: true}})
	s.pass(time.Hour + time.Minute)
	s.want()
}

func TestSnapshots_WaitForTheTrashInEachShortage(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		short := space.Tight.Bytes(diskBytes) - 8*mib
		f.remove(2)
		f.report(short, 0)
		f.pass(time.Minute)
		f.keeps()
		f.collect()
		time.Sleep(time.Hour)
		f.report(diskBytes/2, 0)
		f.pass(time.Minute)
		f.remove(3)
		f.do(&command.MakeSnapshot{Name: "s", Time: fs.TimeOf(f.now), Origin: fs.OriginHourly})
		f.truncate(4)
		time.Sleep(time.Hour)
		f.report(short, 0)
		f.pass(5 * time.Minute)
		f.want("s")
	})
}

func TestWrite_OnASmallFullDiskFailsAtOnce(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		const total = 40 * mib
		for i := range f.nodes {
			f.nodes[i].Load = fs.Load{DiskTotalBytes: total, DiskFreeBytes: space.Writes.Bytes(total) + mib - 1}
		}
		if wait, err := f.admit(0, mib); wait || !errors.Is(err, fs.ErrNoSpace) || f.l.GivesWay() {
			t.Errorf("nothing can be freed, and the write waits: %v, %v", wait, err)
		}
		f.remove(2)
		if wait, err := f.admit(0, mib); !wait || err != nil {
			t.Errorf("the trash has a blob, and the write waits: %v, %v", wait, err)
		}
	})
}
