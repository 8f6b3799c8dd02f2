package memleader

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestClaimOfAnothersLease_IsNotAcknowledged(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.other.lease(s.file, fs.LeaseExclusive)
		s.laptop.sleep()
		s.restart()
		st := must.Get(s.laptop.Attach(t.Context(), s.laptop.s, s.other.held))
		if err := st.Send(fs.Keepalive{Seq: 1}); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
}

// The first event may have been lost with its stream.
func TestRefusedClaimOfALock_IsToldAgainAfterTheFileIsPinned(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.sleep()
		s.restart()
		s.laptop.locks.Locks = []fs.Lock{{Ino: s.file, Kind: fs.LockFlock, Owner: 1, Type: fs.LockWrite, End: fs.LockEnd}}
		for _, s.laptop.held.Pins = range [][]fs.Ino{nil, {s.file}} {
			if event := must.Get(s.laptop.takeStream().Recv()); !slices.Equal(event.LostLocks, []fs.Ino{s.file}) {
				t.Errorf("with the pins %v: %+v", s.laptop.held.Pins, event)
			}
		}
	})
}

func TestPin_ThatTimesOutLeavesTheEarlierOne(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.lease(s.file, fs.LeaseExclusive)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.other.Pin(ctx, s.other.s, s.file); err == nil || s.present().Probe().PinCount(s.file) != 2 {
			t.Errorf("the pin is gone, or the call has not waited: %v", err)
		}
	})
}

// The mount already works under that lease.
func TestRepeatedJournal_BringsTheLeasesOnItsNewInodes(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		p := s.laptop
		tx := p.tx(&fs.Create{Parent: s.dir, Name: "new", Ino: p.newIno(), Type: fs.TypeRegular, Time: 1})
		must.Get(p.Commit(p.wanting(&fs.LeaseCall{Want: fs.LeaseExclusive, Journal: true}), tx))
		p.sleep()
		s.restart()
		p.wake()
		again := &fs.LeaseCall{Want: fs.LeaseExclusive, Journal: true}
		if _, err := p.Commit(p.wanting(again), tx); err != nil || len(again.Got) != 1 {
			t.Errorf("%v, %v", again.Got, err)
		}
	})
}

func TestLocks_OfAFileThatIsOpenElsewhereAreNotDelegated(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		if a := s.laptop.lock(s.file, fs.LockCall{Action: fs.LockTry, Delegable: true}); a.Delegated || !a.OpenElsewhere {
			t.Errorf("%+v", a)
		}
	})
}

func TestRefusedTransaction_LeavesThePinsThatItHasNotMade(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		p, open := s.laptop, s.laptop.newIno()
		err := p.try(p.wanting(&fs.LeaseCall{Open: []fs.Ino{open}}),
			&fs.Create{Parent: fs.RootIno, Name: "file", Ino: s.file, Type: fs.TypeRegular, Pin: true, Time: 1})
		if pins := s.present().Probe().Pins(p.s.ID); err == nil || !slices.Equal(pins, []fs.Ino{s.file, open}) {
			t.Errorf("the session pins %v after %v", pins, err)
		}
	})
}

// The result of the first attempt may describe an old state of the inode.
func TestRepeatedCreate_OutsideAJournalBringsNoLease(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		p, again := s.laptop, &fs.LeaseCall{Want: fs.LeaseExclusive}
		ino := p.newIno()
		tx := p.tx(&fs.Create{Parent: s.dir, Name: "new", Ino: ino, Type: fs.TypeRegular, Time: 1})
		must.Get(p.Commit(t.Context(), tx))
		s.chmod(ino)
		if _, err := p.Commit(p.wanting(again), tx); err != nil || len(again.Got) > 0 {
			t.Errorf("%v, %v", again.Got, err)
		}
	})
}

func TestRemovedFile_CanBeOpenedOnlyWhileAnotherSessionMayHaveItOpen(t *testing.T) {
	open := func(p *peer, ino fs.Ino) error {
		return errOf(p.Pin(p.wanting(&fs.LeaseCall{FirstOpen: true}), p.s, ino))
	}
	inScene(t, func(t *testing.T, s *scene) {
		st := s.laptop.takeStream()
		s.laptop.lease(s.file, fs.LeaseExclusive)
		s.laptop.must(&fs.Unlink{Parent: fs.RootIno, Name: "file", Time: 2})
		done := s.blocked(func() error { return open(s.other, s.file) })
		must.Succeed(t, st.Send(fs.Keepalive{Seq: 3, Unpins: []fs.Ino{s.file}}))
		s.release(s.laptop)
		if err := s.result(done); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("after the last close: %v", err)
		}
	})
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.must(&fs.Unlink{Parent: fs.RootIno, Name: "file", Time: 2})
		s.laptop.sleep()
		s.other.held.Pins = nil
		s.restart()
		done := s.blocked(func() error { return open(s.other, s.file) })
		s.laptop.wake()
		must.Succeed(t, s.result(done))
	})
	inScene(t, func(t *testing.T, s *scene) { // a working directory needs no pin
		s.laptop.must(&fs.Rmdir{Parent: fs.RootIno, Name: "dir", Time: 2})
		must.Succeed(t, open(s.other, s.dir))
	})
}

// The mount may not have heard of it, and uses its leases until they run out.
func TestSessionThatAnOperatorEnds_KeepsItsLeasesForOneTimeOut(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.lease(s.file, fs.LeaseShared)
		must.Succeed(t, s.present().EndSession(t.Context(), s.laptop.s))
		began := time.Now()
		if s.chmod(s.file); time.Since(began) < timeout {
			t.Errorf("the file has changed after %v", time.Since(began))
		}
	})
}

func TestRecall_IsExtendedOnlyByProgressAndTheMountIsTold(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		st, heard := s.laptop.listen()
		s.laptop.sleep()
		s.laptop.lease(s.file, fs.LeaseExclusive)
		s.blocked(func() error { return errOf(s.other.Getattr(t.Context(), s.file)) })
		for i, flushed := range []uint64{5, 5, 6} {
			must.Succeed(t, st.Send(fs.Keepalive{Seq: 3, Flushed: flushed}))
			if extended := heard().Extended; extended != (i == 2) {
				t.Errorf("keepalive %d: extended is %v", i, extended)
			}
		}
	})
}

func TestCourteousSession_SurvivesSilenceBeforeItsFirstKeepalive(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		session := must.Get(s.Mount(nil).OpenSession(t.Context(), fs.Mount{Path: "/mnt", Courteous: true}))
		time.Sleep(absence)
		s.want(&peer{client: &client{s: session}}, "away")
	})
}

func TestAttach_BeginsTheTimeOutAnew(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.sleep()
		for range 3 {
			time.Sleep(timeout - 2*time.Second)
			s.want(s.laptop, "present")
			must.Get(s.laptop.Attach(t.Context(), s.laptop.s, s.laptop.held))
		}
	})
}

func TestCourteousSession_AttachesDespiteAnOldRecallThatNobodyWaitsFor(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.lease(s.file, fs.LeaseExclusive)
		must.Get(s.other.Readdir(t.Context(), fs.RootIno, 0, 10))
		time.Sleep(absence)
		s.laptop.takeStream()
	})
}
