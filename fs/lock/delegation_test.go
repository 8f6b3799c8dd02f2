package lock

import (
	"slices"
	"testing"

	"dfs/fs"
)

// A mount sends call 1, the first keepalive of a new stream, and call 2. The leader gets call 2 first and
// the keepalive last.
func TestLateKeepalive_KeepsTheLockOfACallThatHasOvertakenAnother(t *testing.T) {
	table := NewTable()
	onByte := func(owner uint64) fs.Lock {
		return fs.Lock{Ino: 5, Kind: fs.LockRange, Owner: owner, Type: fs.LockWrite, Start: owner, End: owner}
	}
	for _, c := range []fs.LockCall{{Seq: 2, Open: []uint64{1}, Lock: onByte(2)}, {Seq: 1, Lock: onByte(1)}} {
		c.Action, c.Delegable = fs.LockTry, true
		if a := table.Do(1, 0, &c); a.State != fs.LockGranted {
			t.Fatalf("call %d: %+v", c.Seq, a)
		}
	}
	table.Reclaim(1, 0, fs.LockReclaim{Seq: 1})
	if a := table.Do(2, 0, &fs.LockCall{Seq: 1, Action: fs.LockTry, Lock: onByte(2)}); a.State != fs.LockBusy {
		t.Errorf("another session asks for the lock of call 2: %+v, want LockBusy", a)
	}
}

func TestLateKeepalive_LeavesADelegationOfALaterCall(t *testing.T) {
	table := NewTable()
	table.Do(1, 0, &fs.LockCall{Seq: 2, Action: fs.LockTry, Delegable: true, Lock: write(5, 1, 0, 9)})
	if table.Reclaim(1, 0, fs.LockReclaim{Seq: 1}); table.Delegation(5) == nil {
		t.Error("a list from before the call has ended its delegation")
	}
}

func TestDelegation_IsReturnedByATestButNotWithTheListOfAnother(t *testing.T) {
	for returns, want := range map[uint64]fs.Lock{1: write(1, 1, 20, 29), 9: write(1, 1, 0, 9)} {
		s := newScript(t)
		s.delegate()
		s.Do(1, 1, &fs.LockCall{Seq: 10, Action: fs.LockTest, Lock: write(1, 1, 0, 0), Returns: returns,
			Held: []fs.Lock{write(1, 1, 20, 29)}})
		if list, _ := s.List(1, 9); s.Delegation(1) != nil || len(list) != 1 || list[0].Lock != want {
			t.Errorf("after the return of delegation %d: %+v, %+v", returns, s.Delegation(1), list)
		}
	}
}

func TestDelegation_KeepsRequestsWaitingForItsSession(t *testing.T) {
	s, unknown := newScript(t), write(1, 1, 20, 29)
	s.delegate()
	s.do(2, fs.LockWait, 1, unknown, fs.LockQueued)
	s.do(3, fs.LockWait, 1, unknown, fs.LockQueued)
	s.Drop(3)
	if woken := s.Take(); len(woken) > 0 {
		t.Errorf("granted: %v", woken)
	}
	if got := s.Obstacles(2, &unknown); !slices.Equal(got, []fs.SessionID{1}) || s.Unreported() != 1 {
		t.Errorf("the obstacles are %v, and %d sessions have unknown locks", got, s.Unreported())
	}
	if old := write(1, 1, 0, 9); s.Blocker(2, &old) != 0 {
		t.Error("a lock from before the delegation is in the way")
	}
}

func TestGracePeriod_GrantsNoDelegationAndNoWaitingRequest(t *testing.T) {
	s, l := newScript(t), write(1, 1, 0, 9)
	s.Owe(1)
	s.Owe(2)
	s.Reclaim(1, 1, fs.LockReclaim{Locks: []fs.Lock{l}})
	s.seq[1]++
	if a := s.Do(1, 1, &fs.LockCall{Seq: 1, Action: fs.LockTry, Lock: l, Delegable: true}); a.Delegated {
		t.Error("the file is delegated")
	}
	s.do(3, fs.LockWait, 1, write(1, 1, 0, 19), fs.LockQueued)
	s.do(1, fs.LockUnlock, 0, l, fs.LockGranted)
	if woken := s.Take(); len(woken) > 0 {
		t.Errorf("granted: %v", woken)
	}
	if got := s.Obstacles(3, &l); !slices.Equal(got, []fs.SessionID{2}) {
		t.Errorf("the obstacles are %v", got)
	}
	for session := range s.WaitingFor(map[fs.SessionID]bool{1: true}) {
		if next := s.awaited(s.sessions[session].waits[1]); next != 0 {
			t.Errorf("the request waits for session %d", next)
		}
	}
	if s.Excuse(2); len(s.Take()) != 1 || s.HasLocks(3, 1) {
		t.Error("when the last session is excused, the request is not woken, or is granted unseen")
	}
}

func TestDelegation_SignalsItsEnd(t *testing.T) {
	s := newScript(t)
	s.delegate()
	d := s.Delegation(1)
	s.Closed(1, 1)
	select {
	case <-d.Ended:
	default:
		t.Error("calls go on waiting for it")
	}
}
