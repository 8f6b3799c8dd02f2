package memleader

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// wantGivenWay expects a session that cannot resume to have ended, at the latest when its mount is
// back.
func (s *scene) wantGivenWay(p *peer) {
	s.t.Helper()
	if _, err := p.Attach(s.t.Context(), p.s, p.held); err == nil {
		s.t.Error("the session goes on, although others have got what it held")
	}
	s.want(p, "ended")
}

func TestSuspendedSession_KeepsItsLockUnlessAnotherMayHaveHadIt(t *testing.T) {
	for _, action := range []fs.LockAction{fs.LockTry, fs.LockWait, fs.LockTest} {
		t.Run(fmt.Sprint(action), func(t *testing.T) { askBesideASuspendedHolder(t, action) })
	}
}

func askBesideASuspendedHolder(t *testing.T, action fs.LockAction) {
	for _, taken := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			locked := s.file
			if !taken {
				locked = s.other.create("unrelated")
			}
			s.laptop.sleep()
			s.restart()
			time.Sleep(absence)
			s.other.pin(locked)
			call := fs.LockCall{Action: action, Ticket: 1,
				Lock: fs.Lock{Ino: locked, Kind: fs.LockFlock, Owner: 1, Type: fs.LockWrite, End: fs.LockEnd}}
			for state := fs.LockLater; state != fs.LockGranted; time.Sleep(time.Second) {
				call.Seq++
				a, err := s.other.Lock(t.Context(), s.other.s, &call)
				if state = a.State; err != nil || call.Seq > 2 {
					t.Fatal(state, err)
				}
			}
			s.restart() // the next leader has only the state
			s.laptop.held.CanResume = true
			notice, err := s.laptop.wake().Recv()
			if s.laptop.sleep(); err != nil || notice.Suspension == 0 {
				t.Fatal(notice, err)
			}
			if s.laptop.held.Work = (fs.Work{Suspension: notice.Suspension, Locked: []fs.Ino{s.file}}); taken {
				s.wantGivenWay(s.laptop)
				return
			}
			s.laptop.wake()
			s.want(s.laptop, "present")
		})
	}
}

// The state does not name the file until the waiting mount asks again. If the request were granted
// before that, the laptop could resume in between, and never learn that another has had its lock.
func TestSuspension_GrantsNoWaitingLockBeforeItsFileIsRecorded(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.sleep()
		s.restart()
		s.other.mustLock(s.file, waitLock, fs.LockQueued)
		time.Sleep(absence)
		if list := s.Locks(); len(list) > 0 {
			t.Errorf("before the mount has asked again: %+v", list)
		}
		s.other.mustLock(s.file, waitLock, fs.LockGranted)
	})
}

func TestSuspendedSession_EndsOnlyIfAnotherHasChangedItsWork(t *testing.T) {
	const old = state.LevelSuspensionNumbers - 1
	for name, c := range map[string]struct {
		level         uint64
		known         int // index of the Version that the mount knows
		changed, ends bool
	}{
		"the record is dropped":         {},
		"the reply to a rename is lost": {known: 1},
		"changed":                       {known: 2, changed: true, ends: true},
		"old level":                     {level: old, known: 2},
		"old level, changed":            {level: old, known: 2, changed: true, ends: true},
	} {
		t.Run(name, func(t *testing.T) {
			inSceneAt(t, c.level, func(t *testing.T, s *scene) {
				s.laptop.sleep()
				s.laptop.held.CanResume = true
				s.laptop.wake()
				before := must.Get(s.laptop.Getattr(t.Context(), fs.RootIno)).Version
				base := fs.Base{Ino: fs.RootIno, Mode: fs.LeaseExclusive, Version: []uint64{0, before, before + 1}[c.known]}
				s.laptop.lease(base.Ino, base.Mode)
				s.laptop.must(&fs.Rename{Parent: base.Ino, Name: "file", NewParent: s.dir, NewName: "file", Time: 2})
				s.laptop.sleep()
				time.Sleep(absence)
				must.Get(s.other.Getattr(t.Context(), base.Ino))
				if c.changed {
					s.other.create("theirs")
				}
				s.restart()
				notice := must.Get(s.laptop.wake().Recv())
				if s.laptop.sleep(); notice.Suspension == 0 {
					t.Fatal("the session is not suspended")
				}
				if s.laptop.held.Work = (fs.Work{Suspension: notice.Suspension, Bases: []fs.Base{base}}); c.ends {
					s.wantGivenWay(s.laptop)
					return
				}
				s.laptop.wake()
				s.want(s.laptop, "present")
			})
		})
	}
}

// The laptop may have closed the file, and dropped its data.
func TestRemovedFile_ThatOnlyASuspendedSessionPinsCannotBeOpened(t *testing.T) {
	for _, failover := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			ino := s.laptop.newIno()
			s.laptop.must(&fs.Create{Near: s.dir, Ino: ino, Type: fs.TypeRegular, Pin: true, Time: 1})
			s.laptop.pin(ino)
			s.laptop.sleep()
			s.laptop.held.CanResume = true
			s.laptop.wake()
			s.laptop.lease(ino, fs.LeaseExclusive)
			if s.laptop.sleep(); failover {
				s.restart()
			}
			time.Sleep(absence)
			if _, err := s.other.Pin(s.other.wanting(&fs.LeaseCall{FirstOpen: true}), s.other.s, ino); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("failover %v: got %v", failover, err)
			}
			s.want(s.laptop, "away")
		})
	}
}
