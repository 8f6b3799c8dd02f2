package memleader

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func wholeFile(ino fs.Ino) fs.Lock {
	return fs.Lock{Ino: ino, Kind: fs.LockRange, Owner: 1, Type: fs.LockWrite, End: fs.LockEnd}
}

// lockOnce is lock without the repetition.
func (p *peer) lockOnce(ino fs.Ino, action fs.LockAction) (fs.LockAnswer, error) {
	p.locks.Seq++
	return p.Lock(p.t.Context(), p.s, &fs.LockCall{Seq: p.locks.Seq, Action: action, Ticket: 1, Lock: wholeFile(ino)})
}

// listen attaches a mount anew. heard returns the sum of the events since its last call.
func (p *peer) listen() (st fs.Stream, heard func() fs.Event) {
	p.sleep()
	st = p.wake()
	events := make(chan fs.Event, 1000)
	go func() {
		for event, err := st.Recv(); err == nil; event, err = st.Recv() {
			events <- event
		}
	}()
	return st, func() (sum fs.Event) {
		for synctest.Wait(); len(events) > 0; {
			e := <-events
			sum.Tickets, sum.LockRecalls = append(sum.Tickets, e.Tickets...), append(sum.LockRecalls, e.LockRecalls...)
			sum.LostLocks, sum.Extended = append(sum.LostLocks, e.LostLocks...), sum.Extended || e.Extended
			sum.Revocations = append(sum.Revocations, e.Revocations...)
		}
		return sum
	}
}

func TestLock_NeedsAPinUnlessItReleases(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		ino := s.other.create("closed")
		s.other.pin(ino)
		s.other.mustLock(ino, tryLock, fs.LockGranted)
		for action, want := range map[fs.LockAction]error{fs.LockTry: fs.ErrAccess, fs.LockTest: fs.ErrAccess,
			fs.LockWait: fs.ErrAccess, fs.LockUnlock: nil, fs.LockDowngrade: nil, fs.LockCancel: nil} {
			if _, err := s.laptop.lockOnce(ino, action); !errors.Is(err, want) {
				t.Errorf("action %d: %v, want %v", action, err, want)
			}
		}
	})
}

// The holder may have closed the file a moment ago.
func TestLock_IsNotRefusedBeforeTheHolderHasCheckedItsOwn(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.mustLock(s.file, tryLock, fs.LockGranted)
		for _, action := range []fs.LockAction{fs.LockTry, fs.LockTest} {
			if a := must.Get(s.other.lockOnce(s.file, action)); a.State != fs.LockLater {
				t.Errorf("action %d: %+v", action, a)
			}
		}
		s.laptop.sleep()
		time.Sleep(absence)
		s.want(s.laptop, "away") // nobody asks for its lock any more
	})
}

func TestQueuedLock_IsToldWhenItsObstacleIsGone(t *testing.T) {
	for name, prepare := range map[string]func(*scene) (free func()){
		"the holder's session ends": func(s *scene) func() {
			s.laptop.mustLock(s.file, tryLock, fs.LockGranted)
			return func() { must.Succeed(s.t, s.laptop.CloseSession(s.t.Context(), s.laptop.s)) }
		},
		"the holder of a delegation closes the file": func(s *scene) func() {
			s.file = s.laptop.create("own")
			s.laptop.pin(s.file)
			st := s.laptop.takeStream()
			s.laptop.mustLock(s.file, fs.LockCall{Action: fs.LockTry, Delegable: true}, fs.LockGranted)
			s.other.pin(s.file)
			return func() { must.Succeed(s.t, st.Send(fs.Keepalive{Seq: 3, Unpins: []fs.Ino{s.file}})) }
		},
		"the last session reports to a new leader": func(s *scene) func() {
			s.laptop.sleep()
			s.restart()
			return func() { s.laptop.wake() }
		},
	} {
		inScene(t, func(t *testing.T, s *scene) {
			free := prepare(s)
			_, heard := s.other.listen()
			s.other.mustLock(s.file, waitLock, fs.LockQueued)
			if free(); !slices.Contains(heard().Tickets, waitLock.Ticket) {
				t.Errorf("%s: the waiting mount hears nothing", name)
			}
		})
	}
}

func TestDelegation_IsRecalledForOthersAndEndsWithThePin(t *testing.T) {
	for name, need := range map[string]func(*scene, fs.Ino){
		"another mount opens the file": func(s *scene, ino fs.Ino) { s.other.pin(ino) },
		"an operator lists the locks":  func(s *scene, _ fs.Ino) { s.Locks() },
	} {
		inScene(t, func(t *testing.T, s *scene) {
			ino := s.laptop.create("own")
			s.laptop.pin(ino)
			st, heard := s.laptop.listen()
			if a := s.laptop.lock(ino, fs.LockCall{Action: fs.LockTry, Delegable: true}); !a.Delegated {
				t.Fatalf("%+v", a)
			}
			if need(s, ino); !slices.Contains(heard().LockRecalls, ino) {
				t.Errorf("%s: the delegation is not recalled", name)
			}
			s.other.pin(ino)
			must.Succeed(t, st.Send(fs.Keepalive{Seq: 9, Unpins: []fs.Ino{ino}}))
			if a := must.Get(s.other.lockOnce(ino, fs.LockTry)); a.State != fs.LockGranted {
				t.Errorf("%s: after the close: %+v", name, a)
			}
		})
	}
}

func TestClaimOfAnothersLock_EndsTheSessionOrIsIgnoredWithoutAPin(t *testing.T) {
	for _, pinned := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			s.laptop.sleep()
			s.other.locks.Locks = []fs.Lock{wholeFile(s.file)}
			s.restart()
			held, want := fs.Held{}, "present"
			if pinned {
				held, want = s.laptop.held, "ended"
			}
			st := must.Get(s.laptop.Attach(t.Context(), s.laptop.s, held))
			if err := st.Send(fs.Keepalive{Seq: 1, Locks: s.other.locks}); (err != nil) != pinned {
				t.Errorf("pinned is %v: %v", pinned, err)
			}
			s.want(s.laptop, want)
		})
	}
}

func TestLock_ThatTheLeaderStillHasIsNotReportedAsLost(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.mustLock(s.file, tryLock, fs.LockGranted)
		s.laptop.locks.Locks, s.laptop.held.Pins = []fs.Lock{wholeFile(s.file)}, nil
		s.laptop.takeStream() // this removes the pin
		if _, heard := s.laptop.listen(); len(heard().LostLocks) > 0 {
			t.Error("the mount is told that it has lost the lock")
		}
	})
}
