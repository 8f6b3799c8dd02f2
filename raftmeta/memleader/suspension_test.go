package memleader

import (
	"testing"
	"time"

	"dfs/fs"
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
			call := fs.LockCall{Action: fs.LockTry,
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
