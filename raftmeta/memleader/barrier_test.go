package memleader

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// beginQuota sets a large quota, and leaves its scan undone.
func (s *scene) beginQuota(path string) error {
	return s.present().SetQuota(s.t.Context(), fs.QuotaOf{Path: path},
		fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1 << 40}})
}

func (s *scene) startTrash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	must.Get(s.apply(&command.TendTrash{}))
}

func TestConfirmation_CountsOnlyForItsOwnRoundAndTerm(t *testing.T) {
	for name, prepare := range map[string]func(*scene) (call func(round int) error){
		"a new quota": func(s *scene) func(int) error { return func(int) error { return s.beginQuota("/") } },
		"the trash is switched on": func(s *scene) func(int) error {
			return func(int) error {
				return s.other.try(s.t.Context(), &fs.Setxattr{Ino: s.dir, Name: fs.XattrTrash, Value: []byte("1h"), Time: 2})
			}
		},
		"a directory moves to where the trash is on": func(s *scene) func(int) error {
			s.startTrash()
			s.other.must(&fs.Setxattr{Ino: s.dir, Name: fs.XattrTrash, Value: []byte(fs.TrashOff), Time: 2})
			for round := range 3 {
				s.other.add(s.dir, fmt.Sprint(round), fs.TypeDir)
				s.other.add(s.dir, fmt.Sprint("stays off", round), fs.TypeDir)
			}
			off := s.other.add(s.dir, "off", fs.TypeDir)
			return func(round int) error {
				name := fmt.Sprint(round)
				move := &fs.Rename{Parent: s.dir, Name: name, NewParent: fs.RootIno, NewName: name, Time: 2}
				within := &fs.Rename{Parent: s.dir, Name: "stays off" + name, NewParent: off, NewName: name, Time: 2}
				return s.other.try(s.t.Context(), move, within)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				call, st, last := prepare(s), s.laptop.takeStream(), fs.Keepalive{Seq: 3}
				for round, newTerm := range []bool{false, false, true} {
					if newTerm {
						s.restart()
					}
					done := s.blocked(func() error { return call(round) })
					if newTerm {
						st = s.laptop.takeStream()
					}
					must.Succeed(t, st.Send(last))
					if time.Sleep(time.Second); len(done) > 0 {
						t.Fatalf("round %d has ended with an old confirmation: %v", round, <-done)
					}
					event := s.present().Probe().Event()
					last.Barrier, last.Tidy = event.Barrier, event.Tidy
					must.Succeed(t, st.Send(last), s.result(done))
				}
			})
		})
	}
}

func TestNewQuota_InDoubtLetsNoMountBuffer(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		apply := postpone[*command.SetQuota](s.hook())
		if err := s.beginQuota("/dir"); !errors.Is(err, fs.ErrUnavailable) {
			t.Fatal(err)
		}
		want := fs.Usage{Bytes: 1, Inodes: 1}
		if r := s.laptop.reserve(s.dir, want); r.Bytes > 0 || !r.Counting {
			t.Errorf("before the outcome is known: %+v", r)
		}
		apply()
		must.Succeed(t, s.countQuotas())
		if r := s.laptop.reserve(s.dir, want); r.Bytes == 0 || r.Counting {
			t.Errorf("afterwards: %+v", r)
		}
	})
}

func TestNewQuota_LetsNoMountBufferDuringItsScan(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		ino := s.other.add(s.dir, "f", fs.TypeRegular)
		synctest.Wait() // otherwise the first step of the new leader may finish the scan
		must.Succeed(t, s.beginQuota("/dir"))
		if r := s.laptop.reserve(ino, fs.Usage{Bytes: 1}); r.Bytes > 0 || !r.Counting {
			t.Errorf("%+v", r)
		}
	})
}

// The state machine would refuse the buffered work if a rename had used up the quota meanwhile.
func TestSmallQuota_LetsNoMountBufferWithoutAnOverdraft(t *testing.T) {
	for level, buffers := range map[uint64]bool{state.LevelOverdraft - 1: false, state.LevelOverdraft: true} {
		inSceneAt(t, level, func(t *testing.T, s *scene) {
			s.limitInodes(100)
			if r := s.laptop.reserve(s.dir, fs.Usage{Inodes: 1}); (r.Inodes > 0) != buffers {
				t.Errorf("level %d: %+v", level, r)
			}
		})
	}
}

// A late keepalive does not show that the mount has flushed what it wrote under the reservation.
func TestReservation_EndsOnlyWithATimelyKeepalive(t *testing.T) {
	for name, c := range map[string]struct {
		gap        time.Duration
		late, ends bool
	}{
		"timely":            {gap: fs.ReservationUse, ends: true},
		"the mount says so": {gap: fs.ReservationUse, late: true},
		"after a long gap":  {gap: 2 * fs.ReservationUse},
	} {
		inScene(t, func(t *testing.T, s *scene) {
			s.limitInodes(100)
			st := s.laptop.takeStream()
			s.laptop.reserve(s.dir, fs.Usage{Inodes: 1})
			for range 10 {
				time.Sleep(c.gap)
				must.Succeed(t, st.Send(fs.Keepalive{Seq: 3, Late: c.late}))
			}
			if ended := s.present().Probe().NothingReserved(); ended != c.ends {
				t.Errorf("%s: the reservation has ended: %v", name, ended)
			}
		})
	}
}

// Such a mount cannot be asked for its pins. It may have opened the file just before the removal.
func TestFullQuota_LeavesAnOlderMountTimeToPinARemovedFile(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		ino := s.other.create("removed")
		s.limitInodes(2)
		s.other.must(&fs.Unlink{Parent: fs.RootIno, Name: "removed", Time: 2})
		create := &fs.Create{Parent: s.dir, Name: "new", Ino: s.other.newIno(), Type: fs.TypeRegular, Time: 2}
		done := s.blocked(func() error { return s.other.try(t.Context(), create) })
		s.laptop.pin(ino)
		if err := <-done; !errors.Is(err, fs.ErrQuota) || !exists(t, s.Cluster, ino) {
			t.Errorf("got %v, or the file is reaped", err)
		}
	})
}

func TestReservation_NamesNoFinalTreeForAFileWithNamesInTwo(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.other.must(&fs.Link{Ino: s.file, Parent: s.dir, Name: "link", Time: 2})
		must.Succeed(t, s.beginQuota("/dir"), s.countQuotas())
		if r := s.laptop.reserve(s.file, fs.Usage{Bytes: 1}); !r.Counting {
			t.Errorf("%+v", r)
		}
	})
}

func TestQuota_BelowItsUsageReservesNoInode(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.limitInodes(1)
		if r := s.laptop.reserve(s.dir, fs.Usage{Inodes: 1}); r.Inodes > 0 {
			t.Errorf("%+v", r)
		}
	})
}

func TestReservation_EndsWithItsSession(t *testing.T) {
	for _, inFlight := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			log, p := s.hook(), s.laptop
			s.limitInodes(100)
			time.Sleep(absence) // the reservations of the last term run out
			end := func() { must.Succeed(t, p.CloseSession(t.Context(), p.s)) }
			if inFlight {
				log.before.Store(&end)
			}
			_, err := p.Reserve(t.Context(), p.s, fs.Addition{Ino: s.dir, Usage: fs.Usage{Inodes: 1}}, fs.Return{})
			if end(); (err != nil) != inFlight || !s.present().Probe().NothingReserved() {
				t.Errorf("in flight is %v: space stays reserved, or %v", inFlight, err)
			}
		})
	}
}

func TestNewLeader_ReservesNothingThatTheLastOneMayHavePromised(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.limitInodes(100)
		s.hook()
		add := fs.Addition{Ino: s.dir, Usage: fs.Usage{Inodes: 1}}
		if r := must.Get(s.other.Reserve(t.Context(), s.other.s, add, fs.Return{})); r.Inodes > 0 {
			t.Errorf("%+v", r)
		}
	})
}

func TestFullQuota_EndsNoAwaySessionThatKeepsNoneOfItsSpace(t *testing.T) {
	for _, inQuota := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			removed := s.other.add(s.dir, "removed", fs.TypeRegular)
			s.other.add(s.dir, "kept", fs.TypeRegular)
			s.other.pin(removed)
			must.Succeed(t, s.beginQuota("/"), s.countQuotas())
			limit := func(inodes uint64) error {
				return s.SetQuota(fs.QuotaOf{Path: "/dir"}, &fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: inodes}})
			}
			must.Succeed(t, limit(100))
			s.laptop.reserve(s.dir, fs.Usage{Inodes: 1})
			must.Succeed(t, limit(1))
			if inQuota {
				s.other.must(&fs.Unlink{Parent: s.dir, Name: "removed", Time: 2})
			} else {
				s.other.must(&fs.Unlink{Parent: fs.RootIno, Name: "file", Time: 2})
			}
			s.laptop.sleep()
			time.Sleep(absence)
			s.other.reserve(s.dir, fs.Usage{Inodes: 1})
			s.want(s.laptop, "away")
		})
	}
}

// Only reservations tell a mount which links would cross the border of a tree.
func TestQuotaWithoutLimits_MakesMountsReserve(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		must.Succeed(t, s.SetQuota(fs.QuotaOf{Path: "/dir"}, &fs.LimitChange{SetBytes: true}))
		if event := s.present().Probe().Event(); !event.Limits {
			t.Errorf("%+v", event)
		}
	})
}
