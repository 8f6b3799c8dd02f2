package memleader

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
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

// suspendLaptop lets the laptop fall asleep with work on the file, which the other mount then reads.
func (s *scene) suspendLaptop() {
	s.laptop.takeStream()
	s.laptop.lease(s.file, fs.LeaseExclusive)
	version := must.Get(s.laptop.Getattr(s.laptop.wanting(&fs.LeaseCall{}), s.file)).Version
	s.laptop.held.Work.Bases = []fs.Base{{Ino: s.file, Mode: fs.LeaseExclusive, Version: version}}
	time.Sleep(absence)
	must.Get(s.other.Getattr(s.t.Context(), s.file))
}

// learnSuspension expects the leader to tell the laptop of a suspension, which its next Attach answers.
func (s *scene) learnSuspension() {
	s.t.Helper()
	event := must.Get(s.laptop.takeStream().Recv())
	if s.laptop.held.Work.Suspension = event.Suspension; event.Suspension == 0 {
		s.t.Fatal("the session is not suspended")
	}
}

func TestSuspendedSession_IsNotServed(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.suspendLaptop()
		p := s.laptop
		lock := &fs.LockCall{Action: fs.LockTry, Seq: 1,
			Lock: fs.Lock{Ino: s.file, Kind: fs.LockFlock, Owner: 1, Type: fs.LockWrite, End: fs.LockEnd}}
		for name, err := range map[string]error{
			"commit": p.try(t.Context(), &fs.Setattr{Ino: s.file, Set: fs.SetSize, Size: 1, Time: 2}),
			"lock":   errOf(p.Lock(t.Context(), p.s, lock)),
			"read":   errOf(p.Getattr(p.wanting(&fs.LeaseCall{Want: fs.LeaseExclusive}), s.file)),
		} {
			if !errors.Is(err, fs.ErrUnavailable) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if held, _, _ := s.present().Probe().Leases().Counts(p.s.ID); held > 0 {
			t.Errorf("the session has %d leases", held)
		}
	})
}

// The mount would take a Version that another session has made for the base of its own work.
func TestSuspension_FailsTheReadsThatAreInFlight(t *testing.T) {
	for name, read := range map[string]func(*peer, fs.Ino) error{
		"getattr": func(p *peer, ino fs.Ino) error { return errOf(p.Getattr(p.wanting(&fs.LeaseCall{}), ino)) },
		"pin":     func(p *peer, ino fs.Ino) error { return errOf(p.Pin(p.wanting(&fs.LeaseCall{}), p.s, ino)) },
	} {
		inScene(t, func(t *testing.T, s *scene) {
			s.hook().before.Store(new(func() { s.suspendLaptop(); s.chmod(s.file) }))
			if err := read(s.laptop, s.file); !errors.Is(err, fs.ErrUnavailable) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestSuspendedSession_DoesNotResumeWithTheWorkOfAnEarlierSuspension(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		for range 2 {
			s.suspendLaptop()
			s.learnSuspension()
		}
	})
}

func TestSuspendedSession_ResumesOnlyAfterOthersHaveFlushed(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.suspendLaptop()
		s.learnSuspension()
		s.other.lease(s.file, fs.LeaseExclusive)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.laptop.Attach(ctx, s.laptop.s, s.laptop.held); err == nil {
			t.Fatal("the session resumes while another one has the lease")
		}
		done := s.blocked(func() error { return errOf(s.laptop.Attach(t.Context(), s.laptop.s, s.laptop.held)) })
		s.chmod(s.file)
		s.release(s.other)
		if s.result(done) == nil {
			t.Error("the session resumes although its file has changed")
		}
		s.want(s.laptop, "ended")
	})
}

func TestSuspendedSession_LosesALockWhoseFirstRecordHasFailed(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		log := s.hookAlone()
		time.Sleep(absence)
		must.Get(s.other.Getattr(t.Context(), s.file))
		stop := withhold[*command.Suspend](log)
		call := &fs.LockCall{Action: fs.LockTry, Seq: 1,
			Lock: fs.Lock{Ino: s.file, Kind: fs.LockFlock, Owner: 1, Type: fs.LockWrite, End: fs.LockEnd}}
		if a, err := s.other.Lock(t.Context(), s.other.s, call); err == nil {
			t.Fatalf("without a record: %+v", a)
		}
		stop()
		s.other.mustLock(s.file, tryLock, fs.LockGranted)
		s.learnSuspension()
		s.laptop.held.Work.Locked = []fs.Ino{s.file}
		s.wantGivenWay(s.laptop)
	})
}
