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
