package memleader

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

const (
	timeout = 10 * time.Second
	// expiry is the longest wait for a silent session: the time-out, its margin, and one round of the leader.
	expiry = timeout + timeout/4 + time.Second
	// absence is long enough for a session to be away.
	absence = 2 * timeout
	// lockGrace is how long it keeps its locks.
	lockGrace = 9 * timeout
)

// peer is a mount that sends keepalives until it falls asleep. It releases no lease.
type peer struct {
	*client
	courteous bool
	held      fs.Held
	locks     fs.LockReclaim
	sleep     func()
}

// scene is a cluster in fake time with a courteous laptop, another mount, a directory and a file that both
// have open.
type scene struct {
	*Cluster
	t             *testing.T
	laptop, other *peer
	dir, file     fs.Ino
}

func inScene(t *testing.T, test func(t *testing.T, s *scene)) { inSceneAt(t, 0, test) }

// inSceneAt takes a Config.Level.
func inSceneAt(t *testing.T, level uint64, test func(t *testing.T, s *scene)) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Config{Expires: true, ReapDelay: time.Second, Level: level})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		s := &scene{Cluster: c, t: t}
		s.laptop, s.other = s.newPeer("/mnt", true), s.newPeer("/mnt", true)
		defer func() { s.laptop.sleep(); s.other.sleep() }()
		s.file, s.dir = s.other.create("file"), s.other.newIno()
		s.other.must(&fs.Create{Parent: fs.RootIno, Name: "dir", Ino: s.dir, Type: fs.TypeDir, Time: 1})
		s.laptop.pin(s.file)
		s.other.pin(s.file)
		test(t, s)
	})
}

func (s *scene) newPeer(path string, courteous bool) *peer {
	m := s.Mount(nil)
	session, err := m.OpenSession(s.t.Context(), fs.Mount{Host: "h", Path: path, PID: 1, Version: "old"})
	if err != nil {
		s.t.Fatal(err)
	}
	p := &peer{client: &client{Mount: m, t: s.t, s: session}, courteous: courteous}
	p.wake()
	return p
}

func (p *peer) newIno() fs.Ino {
	r, err := p.AllocInos(p.t.Context(), p.s, 1)
	if err != nil {
		p.t.Fatal(err)
	}
	return r.From
}

// wake attaches the session, and returns its stream.
func (p *peer) wake() fs.Stream {
	p.t.Helper()
	st, err := p.Attach(p.t.Context(), p.s, p.held)
	if err == nil {
		err = st.Send(fs.Keepalive{Seq: 1, Courteous: p.courteous, ChecksLocks: true, Locks: p.locks, PID: 2, Version: "new"})
	}
	if err != nil {
		p.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(p.t.Context())
	p.sleep = cancel
	go func() {
		for seq := uint64(2); ctx.Err() == nil && st.Send(fs.Keepalive{Seq: seq}) == nil; seq++ {
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
		}
	}()
	return st
}

func (p *peer) pin(ino fs.Ino) {
	p.t.Helper()
	if _, err := p.Pin(p.t.Context(), p.s, ino); err != nil {
		p.t.Fatal(err)
	}
	p.held.Pins = append(p.held.Pins, ino)
}

// wanting returns the context of a call that asks for leases.
func (p *peer) wanting(call *fs.LeaseCall) context.Context {
	call.Session, call.Epoch = p.s.ID, p.s.Epoch
	return fs.WithLeases(p.t.Context(), call)
}

func (p *peer) lease(ino fs.Ino, mode fs.LeaseMode) {
	p.t.Helper()
	call := &fs.LeaseCall{Want: mode}
	if _, err := p.Getattr(p.wanting(call), ino); err != nil || len(call.Got) != 1 || call.Got[0].Mode != mode {
		p.t.Fatalf("granted %v, %v", call.Got, err)
	}
	p.held.Leases = append(p.held.Leases, call.Got...)
}

// lock makes a call about a write lock on a whole file, and repeats it while the leader cannot decide it.
func (p *peer) lock(ino fs.Ino, call fs.LockCall) fs.LockAnswer {
	p.t.Helper()
	call.Lock = fs.Lock{Ino: ino, Kind: fs.LockRange, Owner: 1, Type: fs.LockWrite, End: fs.LockEnd}
	p.locks.Seq++
	for call.Seq = p.locks.Seq; ; time.Sleep(10 * time.Millisecond) {
		a, err := p.Lock(p.t.Context(), p.s, &call)
		if err != nil {
			p.t.Fatal(err)
		}
		if a.State != fs.LockLater {
			return a
		}
	}
}

func (p *peer) mustLock(ino fs.Ino, call fs.LockCall, want fs.LockState) {
	p.t.Helper()
	if a := p.lock(ino, call); a.State != want {
		p.t.Fatalf("lock call %+v: %+v, want state %d", call, a, want)
	}
}

// reserve asks for space for the file until there is nothing to wait for.
func (p *peer) reserve(ino fs.Ino, want fs.Usage) fs.Reservation {
	p.t.Helper()
	for ; ; time.Sleep(100 * time.Millisecond) {
		r, err := p.Reserve(p.t.Context(), p.s, fs.Addition{Ino: ino, Usage: want}, fs.Return{All: true})
		if err != nil {
			p.t.Fatal(err)
		}
		if !r.Wait {
			return r
		}
	}
}

func (s *scene) limitInodes(n uint64) {
	if err := s.SetQuota(fs.QuotaOf{Path: "/"}, &fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: n}}); err != nil {
		s.t.Fatal(err)
	}
}

// state returns "present", "away" or "ended".
func (s *scene) state(p *peer) string {
	synctest.Wait()
	list := s.present().Sessions()
	switch i := slices.IndexFunc(list, func(m fs.SessionStatus) bool { return m.ID == p.s.ID }); {
	case i < 0:
		return "ended"
	case list[i].Away:
		return "away"
	}
	return "present"
}

func (s *scene) want(p *peer, state string) {
	s.t.Helper()
	if got := s.state(p); got != state {
		s.t.Fatalf("session %d is %s, want %s", p.s.ID, got, state)
	}
}

// restart changes the leader while the laptop sleeps.
func (s *scene) restart() {
	s.other.sleep()
	if err := s.Failover(); err != nil {
		s.t.Fatal(err)
	}
	s.other.wake()
}

func (s *scene) chmod(ino fs.Ino) {
	s.other.must(&fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: 0o700, Time: 2})
}

var (
	tryLock  = fs.LockCall{Action: fs.LockTry}
	waitLock = fs.LockCall{Action: fs.LockWait, Ticket: 1}
)

// awaitLock waits in the queue of the file, as a mount does whose events are lost.
func (s *scene) awaitLock() {
	s.other.lock(s.file, waitLock)
	for !slices.ContainsFunc(s.Locks(), func(l fs.LockStatus) bool { return l.Session == s.other.s.ID && !l.Waiting }) {
		time.Sleep(10 * time.Millisecond)
	}
}

func pinAndTry(s *scene) {
	s.other.pin(s.file)
	s.other.mustLock(s.file, tryLock, fs.LockGranted)
}

func TestSilentSession_EndsForARequestOnlyWhenItsLocksHaveLapsed(t *testing.T) {
	locked := func(s *scene) { s.laptop.mustLock(s.file, tryLock, fs.LockGranted) }
	delegated := func(s *scene) {
		s.file = s.laptop.create("own")
		s.laptop.pin(s.file)
		if a := s.laptop.lock(s.file, fs.LockCall{Action: fs.LockTry, Delegable: true}); !a.Delegated {
			s.t.Fatalf("%+v", a)
		}
	}
	for name, test := range map[string]struct{ holds, needs func(*scene) }{
		"F_SETLK":      {locked, pinAndTry},
		"F_SETLKW":     {locked, (*scene).awaitLock},
		"F_GETLK":      {locked, func(s *scene) { s.other.mustLock(s.file, fs.LockCall{Action: fs.LockTest}, fs.LockGranted) }},
		"a delegation": {delegated, pinAndTry},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				test.holds(s)
				s.laptop.sleep()
				time.Sleep(lockGrace - timeout)
				s.other.pin(s.file)
				s.other.mustLock(s.file, tryLock, fs.LockBusy)
				s.other.mustLock(s.file, fs.LockCall{Action: fs.LockTest}, fs.LockBusy)
				s.want(s.laptop, "away")

				time.Sleep(timeout + time.Second)
				began := time.Now()
				if test.needs(s); time.Since(began) > 100*time.Millisecond {
					t.Errorf("the call took %v", time.Since(began))
				}
				s.wantGivenWay(s.laptop)
				s.want(s.other, "present")
			})
		})
	}
}

func TestSilentSessionWithALock_KeepsItsReservationUntilTheLockHasLapsed(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.limitInodes(100)
		s.laptop.reserve(s.dir, fs.Usage{Inodes: 1})
		s.laptop.mustLock(s.file, tryLock, fs.LockGranted)
		s.laptop.sleep()
		began := time.Now()
		s.other.reserve(s.dir, fs.Usage{Inodes: 40})
		if took := time.Since(began); (took - lockGrace).Abs() > timeout/2 {
			t.Errorf("the call took %v", took)
		}
		s.wantGivenWay(s.laptop)
	})
}

// The other mount asks right after the laptop has fallen asleep, or long after.
func TestSilentSession_EndsWhenSomebodyNeedsWhatItHolds(t *testing.T) {
	restarted := func(s *scene) { s.laptop.sleep(); s.restart() }
	for name, test := range map[string]struct{ holds, needs func(*scene) }{
		"a read of a file that it has changed": {func(s *scene) { s.laptop.lease(s.file, fs.LeaseExclusive) },
			func(s *scene) { s.other.lease(s.file, fs.LeaseShared) }},
		"a change of a directory that it has changed": {func(s *scene) { s.laptop.lease(s.dir, fs.LeaseExclusive) },
			func(s *scene) { s.chmod(s.dir) }},
		"a change of a file that it has read": {func(s *scene) { s.laptop.lease(s.file, fs.LeaseShared) },
			func(s *scene) { s.chmod(s.file) }},
		"a reservation": {func(s *scene) { s.limitInodes(100); s.laptop.reserve(s.dir, fs.Usage{Inodes: 1}) },
			func(s *scene) { s.other.reserve(s.dir, fs.Usage{Inodes: 40}) }},
		"a lease of a new leader": {restarted, func(s *scene) { s.other.lease(s.dir, fs.LeaseShared) }},
		"a lock of a new leader":  {restarted, pinAndTry},
		"a reservation of a new leader": {func(s *scene) { s.limitInodes(100); restarted(s) },
			func(s *scene) { s.other.reserve(s.dir, fs.Usage{Inodes: 1}) }},
	} {
		for after, waitMax := range map[time.Duration]time.Duration{0: expiry, absence: 100 * time.Millisecond} {
			t.Run(name+" after "+after.String(), func(t *testing.T) {
				inScene(t, func(t *testing.T, s *scene) {
					test.holds(s)
					s.laptop.sleep()
					asleep := time.Now()
					if time.Sleep(after); after > 0 {
						s.want(s.laptop, "away")
					}
					began := time.Now()
					test.needs(s)
					if took := time.Since(began); took > waitMax || time.Since(asleep) < timeout {
						t.Errorf("the call took %v", took)
					}
					s.wantGivenWay(s.laptop)
					s.want(s.other, "present")
				})
			})
		}
	}
}

func TestSilentSession_SurvivesWhatDoesNotNeedIt(t *testing.T) {
	changed := func(s *scene) { s.laptop.lease(s.file, fs.LeaseExclusive) }
	list := func(call fs.LeaseCall) func(*scene) {
		return func(s *scene) {
			if _, err := s.other.Readdir(s.other.wanting(&call), fs.RootIno, 0, 10); err != nil {
				s.t.Fatal(err)
			}
		}
	}
	for name, test := range map[string]struct{ holds, does func(*scene) }{
		"a listing":             {changed, list(fs.LeaseCall{Want: fs.LeaseShared})},
		"a speculative listing": {changed, list(fs.LeaseCall{Want: fs.LeaseShared, Speculative: true, Name: "file"})},
		"a call that is given up": {changed, func(s *scene) {
			if s.state(s.laptop) == "present" {
				ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
				defer cancel()
				if _, err := s.other.Getattr(ctx, s.file); !errors.Is(err, context.DeadlineExceeded) {
					s.t.Fatal(err)
				}
			}
		}},
		"a snapshot": {changed, func(s *scene) {
			if err := s.CreateSnapshot(s.t.Context(), "s", 1); err != nil {
				s.t.Fatal(err)
			}
		}},
		"a change of a directory that it has read": {func(s *scene) { s.laptop.lease(s.dir, fs.LeaseShared) },
			func(s *scene) { s.chmod(s.dir) }},
		"a list of locks": {func(s *scene) {
			own := s.laptop.create("own")
			s.laptop.pin(own)
			s.laptop.mustLock(own, fs.LockCall{Action: fs.LockTry, Delegable: true}, fs.LockGranted)
		}, func(s *scene) { s.Locks() }},
		"a reservation that fits": {func(s *scene) { s.limitInodes(100); s.laptop.reserve(s.dir, fs.Usage{Inodes: 1}) },
			func(s *scene) { s.other.reserve(s.dir, fs.Usage{Inodes: 1}) }},
		"a change under a reclaimed lease": {func(s *scene) {
			s.other.lease(s.file, fs.LeaseExclusive)
			s.laptop.sleep()
			s.restart()
		}, func(s *scene) { s.chmod(s.file) }},
	} {
		for after, waitMax := range map[time.Duration]time.Duration{0: expiry, absence: 0} {
			t.Run(name+" after "+after.String(), func(t *testing.T) {
				inScene(t, func(t *testing.T, s *scene) {
					test.holds(s)
					s.laptop.sleep()
					time.Sleep(after)
					began := time.Now()
					test.does(s)
					if took := time.Since(began); took > waitMax {
						t.Errorf("the call took %v", took)
					}
					time.Sleep(absence)
					s.want(s.laptop, "away")
					s.laptop.wake()
					s.laptop.create("back")
					s.want(s.laptop, "present")
				})
			})
		}
	}
}

func TestSharedLeaseOnADirectory_IsNotTakenWhileTheMountMayUseIt(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.lease(s.dir, fs.LeaseShared)
		time.AfterFunc(1500*time.Millisecond, s.laptop.sleep) // its last keepalive follows the revocation
		began := time.Now()
		if s.chmod(s.dir); time.Since(began) < time.Second+timeout || time.Since(began) > expiry {
			t.Errorf("the lease was taken after %v", time.Since(began))
		}
		s.want(s.laptop, "present")
	})
}

func TestCourteousSession_EndsIfItDoesNotReleaseALeaseThatIsNeeded(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.lease(s.dir, fs.LeaseShared)
		began := time.Now()
		if s.chmod(s.dir); time.Since(began) < timeout || time.Since(began) > expiry {
			t.Errorf("the call took %v", time.Since(began))
		}
		s.want(s.laptop, "ended")
	})
}

func TestSessionThatIsNotCourteous_EndsBySilenceAlone(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		old, gateway := s.newPeer("/mnt", false), s.newPeer(fs.RestPath+"n1", false)
		old.sleep()
		time.Sleep(expiry)
		s.want(old, "ended")
		gateway.sleep()
		s.laptop.sleep()
		s.restart()
		time.Sleep(expiry)
		s.want(gateway, "ended")
		s.want(s.laptop, "away")
	})
}

func TestNewLeader_DoesNotWaitForTheOldLeadersCompactor(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.sleep()
		time.Sleep(absence)
		compactor := s.newPeer(fs.CompactorPath, false)
		compactor.sleep()
		s.restart()
		began := time.Now()
		if s.chmod(s.dir); time.Since(began) > 0 {
			t.Errorf("the call took %v", time.Since(began))
		}
		s.want(compactor, "ended")
	})
}

func TestOpenSession_LetsNoMountHideAsACompactor(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		for role, want := range map[string]error{"mount": fs.ErrPermission, "node": nil} {
			ctx := fs.WithCaller(t.Context(), fs.Caller{Owner: fs.Owner{Name: "a", Role: role}})
			if _, err := s.present().OpenSession(ctx, fs.Mount{Path: fs.CompactorPath}); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", role, err, want)
			}
		}
	})
}

func TestNewLeader_WaitsOnlyForSessionsThatAreNotAway(t *testing.T) {
	for _, back := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			s.laptop.sleep()
			if time.Sleep(absence); back {
				s.laptop.wake()
				s.laptop.sleep()
			}
			s.restart()
			began := time.Now()
			s.chmod(s.dir)
			if took := time.Since(began); back && took < timeout || !back && took > 0 {
				t.Errorf("the laptop was back: %v; the call took %v", back, took)
			}
			s.wantGivenWay(s.laptop)
		})
	}
}

func TestSessionThatIsAway_ComesBackToANewLeader(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		for range 2 {
			s.laptop.sleep()
			time.Sleep(absence)
			s.restart()
			s.want(s.laptop, "away")
			s.laptop.wake()
			s.chmod(s.dir)
			s.want(s.laptop, "present")
		}
	})
}

// The mount's calls reach the leader before its stream does.
func TestSessionThatIsAway_GetsOneTimeOutToAttachAfterItsFirstCall(t *testing.T) {
	for _, attaches := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			s.laptop.mustLock(s.file, tryLock, fs.LockGranted)
			s.laptop.sleep()
			time.Sleep(lockGrace + timeout)
			s.laptop.pin(s.dir)
			s.other.mustLock(s.file, waitLock, fs.LockQueued)
			time.Sleep(timeout / 2)
			s.laptop.pin(s.dir)
			want := "ended"
			if attaches {
				s.laptop.wake()
				want = "present"
			}
			time.Sleep(expiry - timeout/2)
			s.want(s.laptop, want)
		})
	}
}

func TestSessionsThatAreAway_ComeBackTogetherToANewLeader(t *testing.T) {
	for _, follows := range []bool{false, true} {
		inScene(t, func(t *testing.T, s *scene) {
			s.laptop.sleep()
			s.other.sleep()
			time.Sleep(absence)
			if err := s.Failover(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(absence)
			s.other.wake()
			want, began := "ended", time.Now()
			if follows {
				want = "present"
				time.AfterFunc(timeout/2, func() { s.laptop.wake() })
			}
			if s.chmod(s.dir); time.Since(began) > expiry {
				t.Errorf("the call took %v", time.Since(began))
			}
			if !follows {
				s.wantGivenWay(s.laptop)
			}
			s.want(s.laptop, want)
		})
	}
}

func TestSessionThatIsAway_EndsAfterADay(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.sleep()
		probe := s.present().Probe()
		if marked := probe.Silence(s.laptop.s.ID, fs.AwayMax-time.Minute); marked != nil {
			t.Errorf("%v end too early", marked)
		}
		if marked := probe.Silence(s.laptop.s.ID, fs.AwayMax+time.Minute); len(marked) != 1 {
			t.Errorf("%v end", marked)
		}
	})
}

func TestSessionThatIsAway_IsGrantedNoLock(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.other.mustLock(s.file, tryLock, fs.LockGranted)
		s.laptop.mustLock(s.file, waitLock, fs.LockQueued)
		s.laptop.sleep()
		time.Sleep(absence)
		s.other.mustLock(s.file, fs.LockCall{Action: fs.LockUnlock}, fs.LockGranted)
		s.other.mustLock(s.file, tryLock, fs.LockGranted)
		s.want(s.laptop, "away")
		s.laptop.wake()
		s.laptop.mustLock(s.file, waitLock, fs.LockQueued)
		s.other.mustLock(s.file, fs.LockCall{Action: fs.LockUnlock}, fs.LockGranted)
		s.laptop.mustLock(s.file, waitLock, fs.LockGranted)
	})
}

func TestSessionThatIsAway_KeepsItsReservations(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.limitInodes(100)
		first := s.laptop.reserve(s.dir, fs.Usage{Inodes: 1})
		s.laptop.sleep()
		time.Sleep(6 * time.Minute)
		if r := s.other.reserve(s.dir, fs.Usage{Inodes: 1}); r.Inodes >= first.Inodes {
			t.Errorf("%d inodes are reserved after %d", r.Inodes, first.Inodes)
		}
	})
}

func TestRemovedFile_IsKeptForASessionThatIsAwayUntilItsSpaceIsNeeded(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.limitInodes(10)
		removed := s.other.create("removed")
		s.laptop.pin(removed)
		s.laptop.sleep()
		s.other.must(&fs.Unlink{Parent: fs.RootIno, Name: "removed", Time: 2})
		time.Sleep(absence)
		if s.other.reserve(s.dir, fs.Usage{Inodes: 5}); !exists(t, s.Cluster, removed) {
			t.Error("the file is deleted")
		}
		s.want(s.laptop, "away")
		s.other.reserve(s.dir, fs.Usage{Inodes: 9})
		s.want(s.laptop, "ended")
	})
}

func TestNewLeader_KeepsOnlyOldOrphansForASessionThatIsAway(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		early, late := s.other.create("early"), s.other.create("late")
		s.laptop.pin(early)
		s.other.must(&fs.Unlink{Parent: fs.RootIno, Name: "early", Time: 2})
		s.other.lease(fs.RootIno, fs.LeaseExclusive)
		s.other.lease(late, fs.LeaseExclusive)
		s.laptop.sleep()
		s.restart()
		time.Sleep(absence)
		s.want(s.laptop, "away")
		s.other.must(&fs.Unlink{Parent: fs.RootIno, Name: "late", Time: 2})
		time.Sleep(3 * time.Second) // the reaper's rounds
		s.want(s.laptop, "away")
		if !exists(t, s.Cluster, early) || exists(t, s.Cluster, late) {
			t.Error("the wrong orphan is left")
		}
	})
}

// The mount has released a lease, but the leader has not heard that.
func TestLeaseThatIsNotListed_IsRevokedWhenTheSessionAttachesAgain(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.lease(s.dir, fs.LeaseExclusive)
		s.laptop.lease(s.file, fs.LeaseExclusive)
		s.laptop.sleep()
		time.Sleep(time.Second)
		dir, file := s.laptop.held.Leases[0], s.laptop.held.Leases[1]
		s.laptop.held.Leases = []fs.Lease{{Ino: s.dir, Mode: fs.LeaseExclusive}}
		st := s.laptop.wake()
		wantRevoked := func(l fs.Lease) {
			t.Helper()
			synctest.Wait()
			event, err := st.Recv()
			if err != nil || !slices.Equal(event.Revocations, []fs.Revocation{{Ino: l.Ino, Seq: l.Seq}}) {
				t.Fatalf("%+v, %v", event, err)
			}
		}
		wantRevoked(file)
		if err := st.Send(fs.Keepalive{Seq: 2, Releases: []fs.LeaseRelease{{Ino: s.dir}}}); err != nil {
			t.Fatal(err)
		}
		wantRevoked(dir)
	})
}

func TestSessions_ShowTheProcessThatContinuesThem(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		if m := s.present().Sessions()[0].Mount; m.PID != 2 || m.Version != "new" || !m.Courteous {
			t.Errorf("%+v", m)
		}
	})
}

func TestSnapshotUnderANewLeader_WaitsUntilTheMountsAreBack(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.sleep()
		s.restart()
		done := make(chan error, 1)
		go func() { done <- s.CreateSnapshot(t.Context(), "s", 1) }()
		time.Sleep(100 * time.Millisecond)
		if len(done) > 0 {
			t.Fatalf("the call has not waited: %v", <-done)
		}
		s.laptop.wake()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestLease_IsNotTakenBeforeTheTimeOutBetweenTwoRoundsOfTheLeader(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		time.Sleep(100 * time.Millisecond)
		s.laptop.takeStream()
		s.laptop.lease(s.dir, fs.LeaseShared)
		began := time.Now()
		if s.chmod(s.dir); time.Since(began) <= timeout {
			t.Errorf("the lease was taken after %v", time.Since(began))
		}
	})
}

func TestCourteousSession_EndsBySilenceIfTheStateCannotRecordAbsences(t *testing.T) {
	inSceneAt(t, state.LevelAbsences-1, func(t *testing.T, s *scene) {
		s.laptop.sleep()
		time.Sleep(absence)
		s.want(s.laptop, "ended")
	})
}

func TestSessionThatCannotResume_DoesNotEndForTheMemoryOfItsLeases(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.lease(s.file, fs.LeaseExclusive)
		s.laptop.lease(s.dir, fs.LeaseExclusive)
		s.laptop.sleep()
		time.Sleep(absence)
		s.present().Probe().Leases().SetBudget(1)
		time.Sleep(absence)
		s.want(s.laptop, "away")
	})
}

func TestSessionThatIsAway_DoesNotEndForSpaceThatItNeedsItself(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.limitInodes(10)
		s.other.must(&fs.Unlink{Parent: fs.RootIno, Name: "file", Time: 2})
		s.laptop.sleep()
		for range 2 { // after its first call it has time to attach
			time.Sleep(absence)
			s.laptop.reserve(s.dir, fs.Usage{Inodes: 10})
		}
		s.want(s.laptop, "away")
	})
}
