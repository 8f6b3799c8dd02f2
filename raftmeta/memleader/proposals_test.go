package memleader

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestDeposedLeader_ConfirmsNothing(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		log := s.hook()
		st := s.laptop.takeStream()
		log.deposed.Store(true)
		for name, err := range map[string]error{
			"keepalive":     st.Send(fs.Keepalive{Seq: 3}),
			"attach":        errOf(s.laptop.Attach(t.Context(), s.laptop.s, s.laptop.held)),
			"flush":         s.present().FlushMounts(t.Context()),
			"list of locks": errOf(s.present().Locks(t.Context(), 0, 1)),
		} {
			if !errors.Is(err, fs.ErrNotLeader) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// Otherwise the next leader would let the session go on with the leases that another one has had.
func TestSilentSession_KeepsItsLeasesUntilTheStateSaysOtherwise(t *testing.T) {
	for _, canResume := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			s.laptop.held.CanResume = canResume
			log := s.hook()
			s.laptop.lease(s.file, fs.LeaseExclusive)
			s.laptop.sleep()
			time.Sleep(absence)
			stop := withhold[*command.EndSession](log)
			if canResume {
				stop = withhold[*command.Suspend](log)
			}
			read := s.blocked(func() error { return errOf(s.other.Getattr(t.Context(), s.file)) })
			stop()
			time.Sleep(time.Second)
			must.Succeed(t, s.result(read))
		})
	}
}

func TestSessionThatIsAway_GetsNoStreamUnlessTheStateSaysThatItIsBack(t *testing.T) {
	for name, disturb := range map[string]func(*scene, *hookedLog){
		"the return is in doubt": func(_ *scene, log *hookedLog) { withhold[*command.MarkAbsence](log) },
		"it is away again": func(s *scene, log *hookedLog) {
			beforeNext[*command.MarkAbsence](s, log, func(proposal) { time.Sleep(absence) })
		},
	} {
		inScene(t, func(t *testing.T, s *scene) {
			log := s.hook()
			s.laptop.sleep()
			time.Sleep(absence)
			disturb(s, log)
			if _, err := s.laptop.Attach(t.Context(), s.laptop.s, s.laptop.held); !errors.Is(err, fs.ErrUnavailable) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestCommit_InDoubtKeepsThePinsOfOpenFiles(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		apply, created, open := postpone[*command.Tx](s.hook()), s.other.newIno(), s.other.newIno()
		err := s.other.try(s.other.wanting(&fs.LeaseCall{Open: []fs.Ino{open}}),
			&fs.Create{Near: s.dir, Ino: created, Type: fs.TypeRegular, Pin: true, Time: 1},
			&fs.Create{Near: s.dir, Ino: open, Type: fs.TypeRegular, Time: 1})
		if !errors.Is(err, fs.ErrUnavailable) {
			t.Fatal(err)
		}
		apply()
		if must.Succeed(t, s.Reap()); !exists(t, s.Cluster, created) || !exists(t, s.Cluster, open) {
			t.Error("an open file is reaped")
		}
	})
}

func TestOrphan_CannotBePinnedWhileItsReapIsInDoubt(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		log, ino := s.hook(), s.other.create("removed")
		withhold[*command.Reap](log)
		s.other.must(&fs.Unlink{Parent: fs.RootIno, Name: "removed", Time: 2})
		time.Sleep(2500 * time.Millisecond) // between two rounds of the reaper
		if _, err := s.laptop.Pin(t.Context(), s.laptop.s, ino); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got %v", err)
		}
	})
}

func TestFullLog_TakesOnlyWhatProgramsWereToldHasSucceeded(t *testing.T) {
	for name, member := range map[string]leader.LogSpace{
		"full":   {Node: "n1", Bytes: 1 << 20, Full: true},
		"behind": {Node: "n1", Bytes: 1 << 40, Behind: 1<<40 - 1<<20},
	} {
		inScene(t, func(t *testing.T, s *scene) {
			log, p := s.hook(), s.other
			create := func(name string) fs.Op {
				return &fs.Create{Parent: s.dir, Name: name, Ino: p.newIno(), Type: fs.TypeRegular, Time: 1}
			}
			earlier := p.tx(create("earlier"))
			must.Get(p.Commit(t.Context(), earlier))
			log.space.Store(&[]leader.LogSpace{member})
			time.Sleep(15 * time.Second)
			if r := must.Get(p.Commit(t.Context(), earlier)); r.Err != fs.CodeOK {
				t.Errorf("%s: a committed transaction is reported as %v", name, r.Err)
			}
			must.Succeed(t, p.try(p.wanting(&fs.LeaseCall{Journal: true}), create("buffered")))
			if err := p.try(t.Context(), create("new")); !errors.Is(err, fs.ErrNoSpace) {
				t.Errorf("%s: a new file: %v", name, err)
			}
			_, err := p.Reserve(t.Context(), p.s, fs.Addition{Ino: s.file}, fs.Return{})
			if event := s.present().Probe().Event(); !errors.Is(err, fs.ErrNoSpace) || !event.Limits || event.ReservesInodes {
				t.Errorf("%s: mounts may go on buffering: %v, %+v", name, err, event)
			}
		})
	}
}

func TestCommit_AtAnOlderLevelLeavesOutWhatNeedsANewerOne(t *testing.T) {
	inSceneAt(t, min(state.LevelOverdraft, state.LevelActors)-1, func(t *testing.T, s *scene) {
		tx := s.laptop.tx(&fs.Setattr{Ino: s.file, Set: fs.SetSize, Size: 1, Time: 2})
		tx.Actors.Add(0, fs.Actor{Known: true, UID: 7})
		if r, err := s.laptop.Commit(s.laptop.wanting(&fs.LeaseCall{Acknowledged: true}), tx); err != nil || r.Err != fs.CodeOK {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestSession_SurvivesARecallWhileTheStateMachineDelaysItsFlush(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		busy := leader.Outcome{Answer: state.Reply{Err: fs.CodeBusy}}
		onEach[*command.Tx](s.hook(), func(proposal) leader.Outcome { return busy })
		s.laptop.lease(s.file, fs.LeaseExclusive)
		s.blocked(func() error { return errOf(s.other.Getattr(t.Context(), s.file)) })
		for range 60 {
			if err := s.laptop.try(t.Context()); !errors.Is(err, fs.ErrStillFlushing) {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
		}
	})
}

func TestCommittedBlobs_TakeSpaceBeforeTheNodesReportThem(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		const total, short = 10 << 30, 2 * 256 << 20 // two sessions must reserve below that
		free := max(64<<20, space.Tight.Bytes(total)) + short
		node := fs.NodeInfo{ID: "n1", State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: total, DiskFreeBytes: free}}
		must.Succeed(t, s.Record(node))
		s.Tell([]fs.NodeInfo{node})
		before, id := s.present().Probe().Event().Limits, fs.BlobID{Session: s.other.s.ID, Counter: 1}
		tx := s.other.tx(&fs.Write{Ino: s.file, Extents: []fs.Extent{{Len: 1, Blob: id}}})
		tx.Blobs = []fs.BlobInfo{{ID: id, Length: 1, Replicas: []fs.NodeID{"n1"}}}
		must.Do(fs.FromCode(must.Get(s.other.Commit(t.Context(), tx)).Err))
		if after := s.present().Probe().Event().Limits; before || !after {
			t.Errorf("mounts must reserve before the commit: %v; after it: %v", before, after)
		}
	})
}

func TestRemovalOfANode_NoticesEachBlobThatItMayHaveGained(t *testing.T) {
	for _, outcome := range []leader.Outcome{inDoubt, {Index: 9, Answer: state.Reply{Tx: &fs.TxResult{Index: 9}}}} {
		inScene(t, func(t *testing.T, s *scene) {
			onEach[*command.Tx](s.hook(), func(p proposal) leader.Outcome { p.settled(outcome); return outcome })
			watch, tx := s.present().WatchVotes("n1"), s.other.tx()
			defer watch.Close()
			tx.Blobs = []fs.BlobInfo{{ID: fs.BlobID{Session: s.other.s.ID, Counter: 1}, Length: 1, Replicas: []fs.NodeID{"n1"}}}
			_, _ = s.other.Commit(t.Context(), tx)
			if err := watch.Seal(); !errors.Is(err, fs.ErrBusy) {
				t.Errorf("after %+v: %v", outcome, err)
			}
		})
	}
}

func TestFullLog_RefusesATransactionIfAnyOperationAddsSomething(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.hook().space.Store(&[]leader.LogSpace{{Node: "n1", Bytes: 1 << 20, Full: true}})
		time.Sleep(2 * time.Second)
		for i, ops := range [][]fs.Op{
			{&fs.Create{Parent: s.dir, Name: "new", Ino: s.other.newIno(), Type: fs.TypeRegular, Time: 1},
				&fs.Unlink{Parent: fs.RootIno, Name: "file", Time: 2}},
			{&fs.Setxattr{Ino: s.dir, Name: "user.a", Value: []byte("1"), Time: 2}},
			{&fs.Setxattr{Ino: s.dir, Name: fs.XattrEmptyTrash, Value: []byte("long"), Time: 2}},
		} {
			if err := s.other.try(t.Context(), ops...); !errors.Is(err, fs.ErrNoSpace) {
				t.Errorf("transaction %d: %v", i, err)
			}
		}
	})
}

func TestLogSpace_ShrinksWithEachCommitAndIsFullOnlyAfterOneLongDelay(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		log, probe := s.hook(), s.present().Probe()
		before, _, _ := probe.LogSpace()
		s.other.create("new")
		if after, _, _ := probe.LogSpace(); after >= before {
			t.Errorf("%d bytes were left, and now %d", before, after)
		}
		for range 10 {
			for _, behind := range []int64{1<<40 - 1<<20, 0} {
				log.space.Store(&[]leader.LogSpace{{Node: "n1", Bytes: 1 << 40, Behind: behind}})
				time.Sleep(2 * time.Second)
				if _, full, _ := probe.LogSpace(); full {
					t.Fatal("a member that keeps catching up counts as full")
				}
			}
		}
	})
}

type countingBacklog struct {
	writes int
	isFull bool
}

func (b *countingBacklog) Add(*fs.Write) { b.writes++ }
func (b *countingBacklog) HasRoom() bool { return !b.isFull }

func TestBacklog_IsOfferedOnlyWithRoomAndGetsOnlyCommittedWritesThatAskForIt(t *testing.T) {
	for _, backlog := range []*countingBacklog{{}, {isFull: true}} {
		c := must.Get(New(Config{Backlog: backlog}))
		t.Cleanup(c.Close)
		p := &peer{client: newClient(t, c, nil)}
		st := must.Get(p.Attach(t.Context(), p.s, fs.Held{}))
		must.Succeed(t, st.Send(fs.Keepalive{Seq: 1}))
		if event := must.Get(st.Recv()); event.Compacts == backlog.isFull {
			t.Errorf("%+v: Compacts is %v", backlog, event.Compacts)
		}
		asked, other := p.create("asked"), p.create("other")
		write := func(ino fs.Ino) fs.Op { return &fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 1, Data: []byte("x")}}} }
		ctx := p.wanting(&fs.LeaseCall{Compact: []fs.Ino{asked}})
		must.Succeed(t, p.try(ctx, write(asked), write(other)))
		if err := p.try(ctx, write(asked), &fs.Unlink{Parent: fs.RootIno, Name: "missing"}); err == nil || backlog.writes != 1 {
			t.Errorf("%d writes are in the backlog after %v", backlog.writes, err)
		}
	}
}

func TestChangedFile_LosesItsCapabilitiesIfTheMountNamesIt(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		p := s.other
		p.must(&fs.Setxattr{Ino: s.file, Name: fs.CapabilityXattr, Value: []byte("cap"), Time: 2})
		must.Succeed(t, p.try(p.wanting(&fs.LeaseCall{Changed: []fs.Ino{s.file}}),
			&fs.Setattr{Ino: s.file, Set: fs.SetSize, Size: 1, Time: 3},
			&fs.Setattr{Ino: s.dir, Set: fs.SetMode, Mode: 0o700, Time: 4}))
		_, err := p.Getxattr(t.Context(), s.file, fs.CapabilityXattr)
		if a := must.Get(p.Getattr(t.Context(), s.file)); !errors.Is(err, fs.ErrNoXattr) || a.Ctime != 3 {
			t.Errorf("the ctime is %d; the capabilities: %v", a.Ctime, err)
		}
	})
}

func TestOrphan_ThatIsLinkedWhileItsReapIsInDoubtIsNotReportedAsMissing(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		withhold[*command.Reap](s.hook())
		ino := s.other.newIno()
		s.other.must(&fs.Create{Near: s.dir, Ino: ino, Type: fs.TypeRegular, Time: 1})
		time.Sleep(2500 * time.Millisecond) // between two rounds of the reaper
		s.other.must(&fs.Link{Ino: ino, Parent: s.dir, Name: "linked", Time: 2})
		if _, err := s.laptop.Pin(t.Context(), s.laptop.s, ino); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
}
