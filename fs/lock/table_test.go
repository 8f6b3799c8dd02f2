package lock

import (
	"testing"

	"dfs/fs"
)

// script sends calls to a table, and numbers them for each session.
type script struct {
	*Table
	t   *testing.T
	seq map[fs.SessionID]uint64
}

func newScript(t *testing.T) *script { return &script{NewTable(), t, map[fs.SessionID]uint64{}} }

func (s *script) do(id fs.SessionID, action fs.LockAction, ticket uint64, l fs.Lock, want fs.LockState) {
	s.t.Helper()
	s.seq[id]++
	c := fs.LockCall{Seq: s.seq[id], Action: action, Ticket: ticket, Lock: l}
	if a := s.Do(id, 1, &c); a.State != want {
		s.t.Fatalf("session %d, action %d, %+v: state %d, want %d", id, action, l, a.State, want)
	}
	if err := s.check(); err != nil {
		s.t.Fatal(err)
	}
}

func write(ino fs.Ino, owner, start, end uint64) fs.Lock {
	return fs.Lock{Ino: ino, Kind: fs.LockRange, Owner: owner, Type: fs.LockWrite, Start: start, End: end}
}

func flock(t fs.LockType, owner uint64) fs.Lock {
	return fs.Lock{Ino: 1, Kind: fs.LockFlock, Owner: owner, Type: t, End: fs.LockEnd}
}

func TestDeadlock_IsReportedToTheCallThatWouldCompleteIt(t *testing.T) {
	s := newScript(t)
	for i := range uint64(3) {
		s.do(fs.SessionID(i+1), fs.LockTry, 0, write(1, 1, i, i), fs.LockGranted)
	}
	s.do(1, fs.LockWait, 1, write(1, 1, 1, 1), fs.LockQueued)
	s.do(2, fs.LockWait, 1, write(1, 1, 2, 2), fs.LockQueued)
	s.do(3, fs.LockWait, 1, write(1, 1, 0, 0), fs.LockDeadlock)
	s.do(3, fs.LockUnlock, 0, write(1, 1, 2, 2), fs.LockGranted)
	s.do(2, fs.LockCancel, 1, write(1, 1, 2, 2), fs.LockGranted)
}

func TestDeadlock_IsNotDetectedForFlock(t *testing.T) {
	s := newScript(t)
	other := flock(fs.LockWrite, 1)
	other.Ino = 2
	s.do(1, fs.LockTry, 0, flock(fs.LockWrite, 1), fs.LockGranted)
	s.do(2, fs.LockTry, 0, other, fs.LockGranted)
	s.do(1, fs.LockWait, 1, other, fs.LockQueued)
	s.do(2, fs.LockWait, 1, flock(fs.LockWrite, 1), fs.LockQueued)
}

// An owner with two threads may wait for one lock and get another one that a third owner waits for.
func TestDeadlock_CompletedByAGrantWakesTheWaitingCall(t *testing.T) {
	s := newScript(t)
	s.do(1, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockGranted)
	s.do(3, fs.LockTry, 0, write(2, 1, 0, 0), fs.LockGranted)
	s.do(2, fs.LockWait, 1, write(1, 1, 0, 0), fs.LockQueued) // 2 waits for 1
	s.do(1, fs.LockWait, 1, write(2, 1, 0, 5), fs.LockQueued) // 1 waits for 3
	s.do(2, fs.LockTry, 0, write(2, 1, 5, 5), fs.LockGranted) // and now for 2 as well
	if woken := s.Take(); len(woken) != 1 || woken[0] != (Wake{1, 1}) {
		t.Fatal(woken)
	}
	s.do(1, fs.LockWait, 1, write(2, 1, 0, 5), fs.LockDeadlock)
}

// The search for deadlocks must not block the table for long if thousands of requests wait for each
// other.
func TestDeadlock_SearchIsBounded(t *testing.T) {
	const n = 100
	s := newScript(t)
	seq := uint64(0)
	do := func(action fs.LockAction, ticket uint64, l fs.Lock) {
		seq++
		s.Do(1, 1, &fs.LockCall{Seq: seq, Action: action, Ticket: ticket, Lock: l})
	}
	for i := range uint64(n) {
		do(fs.LockTry, 0, write(1, i, i, i))
		if i > 0 {
			do(fs.LockWait, i, write(1, i, i-1, i-1))
		}
	}
	last := &waiter{owner: owner{1, fs.LockRange, 0}, ticket: n, lock: write(1, 0, n-1, n-1)}
	left := searchMax
	if !s.deadlocked(last, &left) {
		t.Error("it would wait for itself")
	}
	if left = n * n / 4; s.deadlocked(last, &left) || left < -n {
		t.Errorf("it went %d ranges beyond the bound", -left)
	}
}

func TestWithdrawnRequest_IsNotGranted(t *testing.T) {
	s := newScript(t)
	s.do(1, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockGranted)
	s.do(2, fs.LockWait, 1, write(1, 1, 0, 0), fs.LockQueued)
	s.Withdraw(2)
	s.do(1, fs.LockUnlock, 0, write(1, 1, 0, 0), fs.LockGranted)
	s.do(3, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockGranted)
}

func TestDowngradeThatHasWaited_LetsEarlierReadersIn(t *testing.T) {
	s := newScript(t)
	read := func(start, end uint64) fs.Lock {
		l := write(1, 1, start, end)
		l.Type = fs.LockRead
		return l
	}
	s.do(1, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockGranted)
	s.do(3, fs.LockTry, 0, write(1, 1, 1, 1), fs.LockGranted)
	s.do(2, fs.LockWait, 1, read(0, 0), fs.LockQueued)
	s.do(1, fs.LockWait, 1, read(0, 1), fs.LockQueued)
	s.do(3, fs.LockUnlock, 0, write(1, 1, 1, 1), fs.LockGranted)
	if woken := s.Take(); len(woken) != 2 {
		t.Errorf("it has woken %v", woken)
	}
}

func TestFlock_FailedConversionLosesTheLock(t *testing.T) {
	s := newScript(t)
	s.do(1, fs.LockTry, 0, flock(fs.LockRead, 1), fs.LockGranted)
	s.do(1, fs.LockTry, 0, flock(fs.LockRead, 2), fs.LockGranted)
	s.do(1, fs.LockTry, 0, flock(fs.LockWrite, 1), fs.LockBusy)
	s.do(1, fs.LockTry, 0, flock(fs.LockWrite, 2), fs.LockGranted)
}

// A call may arrive after its mount has given it up. Its number shows that.
func TestCall_GivenUpIsNeverExecutedLater(t *testing.T) {
	s := newScript(t)
	late := fs.LockCall{Seq: 5, Action: fs.LockTry, Lock: write(1, 1, 0, 9)}
	open := fs.LockCall{Seq: 6, Open: []uint64{4}, Action: fs.LockUnlock, Lock: write(1, 1, 0, 9)}
	for _, step := range []struct {
		call fs.LockCall
		want fs.LockState
	}{
		{open, fs.LockGranted},
		{late, fs.LockStale},
		{fs.LockCall{Seq: 4, Action: fs.LockTry, Lock: write(1, 1, 0, 0)}, fs.LockGranted},
		{fs.LockCall{Seq: 3, Action: fs.LockTry, Lock: write(1, 1, 0, 0)}, fs.LockStale},
		{fs.LockCall{Seq: 7, Action: fs.LockUnlock, Lock: write(1, 1, 0, 9)}, fs.LockGranted},
		{fs.LockCall{Seq: 4, Action: fs.LockTry, Lock: write(1, 1, 0, 0)}, fs.LockStale},
		{open, fs.LockStale},
	} {
		if a := s.Do(1, 1, &step.call); a.State != step.want {
			t.Fatalf("%+v: %+v", step.call, a)
		}
	}
	s.Owe(2)
	if !s.Reclaim(2, 1, fs.LockReclaim{Seq: 9}) {
		t.Fatal("an empty list of locks was refused")
	}
	if a := s.Do(2, 1, &fs.LockCall{Seq: 9, Action: fs.LockTry, Lock: write(1, 1, 0, 0)}); a.State != fs.LockStale {
		t.Fatalf("a call from before the reclaim: %+v", a)
	}
}

func TestGracePeriod_EndsWhenAllSessionsHaveReclaimed(t *testing.T) {
	s := newScript(t)
	s.Owe(1)
	s.Owe(2)
	s.do(1, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockLater)
	if !s.Reclaim(1, 1, fs.LockReclaim{Locks: []fs.Lock{write(1, 1, 0, 9)}, Seq: 1}) {
		t.Fatal("refused")
	}
	s.do(3, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockBusy)
	s.do(3, fs.LockTry, 0, write(1, 1, 10, 10), fs.LockLater)
	s.do(3, fs.LockWait, 1, write(1, 1, 10, 10), fs.LockQueued)
	s.do(1, fs.LockTry, 0, write(1, 1, 2, 3), fs.LockGranted) // held already
	if s.Reclaim(2, 1, fs.LockReclaim{Locks: []fs.Lock{write(1, 7, 20, 20), write(1, 7, 9, 9)}}) {
		t.Fatal("two sessions reclaimed conflicting locks")
	}
	if len(s.Take()) != 0 {
		t.Fatal("a lock was granted in the grace period")
	}
	s.Drop(2)
	if woken := s.Take(); len(woken) != 1 || woken[0] != (Wake{3, 1}) {
		t.Fatal(woken)
	}
	s.do(3, fs.LockWait, 1, write(1, 1, 10, 10), fs.LockGranted)
}

// delegate has session 1 lock bytes 0 to 9 of inode 1, whose locks it decides about from then on.
func (s *script) delegate() {
	s.t.Helper()
	s.seq[1]++
	if a := s.Do(1, 1, &fs.LockCall{Seq: s.seq[1], Action: fs.LockTry, Lock: write(1, 1, 0, 9), Delegable: true}); !a.Delegated {
		s.t.Fatalf("not delegated: %+v", a)
	}
}

func TestDelegation_EndsWhenTheSessionClosesTheFile(t *testing.T) {
	s := newScript(t)
	s.delegate()
	s.do(2, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockLater)
	s.do(2, fs.LockWait, 7, write(1, 1, 0, 0), fs.LockQueued)
	s.Closed(2, 1)
	s.do(2, fs.LockTry, 0, write(1, 1, 20, 20), fs.LockLater)
	s.Closed(1, 1)
	if woken := s.Take(); len(woken) != 1 || woken[0] != (Wake{2, 7}) {
		t.Errorf("woken: %v", woken)
	}
	s.do(2, fs.LockWait, 7, write(1, 1, 0, 0), fs.LockGranted)
}

// Nobody sees the deadlock before the delegation is returned.
func TestDeadlock_IsFoundWhenADelegationEnds(t *testing.T) {
	s := newScript(t)
	s.delegate()
	s.do(2, fs.LockTry, 0, write(2, 1, 0, 9), fs.LockGranted)
	s.do(1, fs.LockWait, 5, write(2, 1, 0, 9), fs.LockQueued)
	s.do(2, fs.LockWait, 6, write(1, 1, 0, 9), fs.LockQueued)
	s.seq[1]++
	s.Do(1, 1, &fs.LockCall{Seq: s.seq[1], Action: fs.LockCancel, Ticket: 7, Lock: write(1, 9, 0, 9), Returns: 1,
		Held: []fs.Lock{write(1, 1, 0, 9)}})
	if woken := s.Take(); len(woken) != 1 || woken[0] != (Wake{2, 6}) {
		t.Errorf("woken: %v", woken)
	}
	s.do(2, fs.LockWait, 6, write(1, 1, 0, 9), fs.LockDeadlock)
}

// A session attaches again. Its first call reaches the leader before its first keepalive does, and
// the reply delegates an inode. The keepalive, which was made before, knows nothing of that.
func TestReclaim_DoesNotEndADelegationThatIsNewer(t *testing.T) {
	s := newScript(t)
	claim := fs.LockReclaim{Seq: s.seq[1]}
	s.delegate()
	s.Reclaim(1, 1, claim)
	s.do(2, fs.LockTry, 0, write(1, 1, 20, 20), fs.LockLater)
	claim = fs.LockReclaim{Seq: s.seq[1], Locks: []fs.Lock{write(1, 2, 20, 29)}}
	s.Reclaim(1, 1, claim)
	s.do(2, fs.LockTry, 0, write(1, 1, 20, 20), fs.LockBusy)
	s.do(2, fs.LockTry, 0, write(1, 1, 0, 9), fs.LockGranted)
}

func TestLimits_ApplyToEachSession(t *testing.T) {
	s := newScript(t)
	seq := uint64(0)
	do := func(action fs.LockAction, ticket uint64, l fs.Lock) fs.LockState {
		seq++
		return s.Do(1, 1, &fs.LockCall{Seq: seq, Action: action, Ticket: ticket, Lock: l}).State
	}
	for i := range uint64(rangesMax) {
		if state := do(fs.LockTry, 0, write(fs.Ino(i+1), 1, 0, 2)); state != fs.LockGranted {
			t.Fatal(i, state)
		}
	}
	if state := do(fs.LockTry, 0, write(1, 1, 4, 4)); state != fs.LockFull {
		t.Error("one more:", state)
	}
	if state := do(fs.LockUnlock, 0, write(1, 1, 1, 1)); state != fs.LockFull {
		t.Error("a hole in one:", state)
	}
	if state := do(fs.LockUnlock, 0, write(1, 1, 0, fs.LockEnd)); state != fs.LockGranted {
		t.Error("one less:", state)
	}
	s.do(2, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockGranted)
	for i := range uint64(fs.LockWaitsMax) {
		if state := do(fs.LockWait, i+1, write(1, 1, 0, 0)); state != fs.LockQueued {
			t.Fatal(i, state)
		}
	}
	if state := do(fs.LockWait, fs.LockWaitsMax+1, write(1, 1, 0, 0)); state != fs.LockFull {
		t.Error("one more in line:", state)
	}
	if e := s.sessions[1]; len(e.replies) > 1 || len(e.open) > 1 {
		t.Errorf("%d answers, %d open calls are remembered", len(e.replies), len(e.open))
	}
	if list, more := s.List(1, 10); len(list) != 10 || more != fs.LockWaitsMax-9 || list[0].Waiting || !list[1].Waiting {
		t.Errorf("%+v and %d more", list, more)
	}
}

func TestDelegation_IsNotGrantedBesideTheLockOfAnotherSession(t *testing.T) {
	s := newScript(t)
	s.do(1, fs.LockTry, 0, write(1, 1, 0, 0), fs.LockGranted)
	s.do(2, fs.LockTry, 0, write(1, 1, 1, 1), fs.LockGranted)
	for id := fs.SessionID(1); id <= 2; id++ {
		call := fs.LockCall{Seq: 2, Action: fs.LockTry, Lock: write(1, 1, 10*uint64(id), 10*uint64(id)), Delegable: true}
		if a := s.Do(id, 1, &call); a.State != fs.LockGranted || a.Delegated {
			t.Errorf("session %d: %+v", id, a)
		}
	}
}

// The table does not know the locks on a delegated inode, so they cannot name the session.
func TestRequest_WaitsForTheSessionThatHasTheDelegation(t *testing.T) {
	s := newScript(t)
	s.delegate()
	s.do(2, fs.LockWait, 1, write(1, 1, 20, 20), fs.LockQueued)
	for id, want := range map[fs.SessionID]bool{1: true, 3: false} {
		waits := false
		for waiter := range s.WaitingFor(map[fs.SessionID]bool{id: true}) {
			waits = waits || waiter == 2
		}
		if waits != want {
			t.Errorf("the request waits for session %d: %t", id, waits)
		}
	}
}
