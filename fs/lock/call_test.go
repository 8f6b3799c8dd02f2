package lock

import (
	"slices"
	"testing"

	"dfs/fs"
)

func TestCall_ThatHadToWaitIsExecutedWhenItIsRepeated(t *testing.T) {
	table, c := NewTable(), fs.LockCall{Seq: 1, Action: fs.LockTry, Lock: write(1, 1, 0, 9)}
	table.Owe(2)
	first := table.Do(1, 1, &c)
	table.Drop(2)
	if second := table.Do(1, 1, &c); first.State != fs.LockLater || second.State != fs.LockGranted {
		t.Errorf("the replies are %+v and %+v", first, second)
	}
}

// The mount still lists call 2, because it waits for the reply.
func TestCall_FromBeforeAReclaimIsNotRevivedByALaterList(t *testing.T) {
	table := NewTable()
	table.Owe(1)
	table.Reclaim(1, 1, fs.LockReclaim{Seq: 2})
	table.Do(1, 1, &fs.LockCall{Seq: 3, Open: []uint64{2}, Action: fs.LockTry, Lock: write(1, 1, 0, 9)})
	if a := table.Do(1, 1, &fs.LockCall{Seq: 2, Action: fs.LockUnlock, Lock: write(1, 1, 0, 9)}); a.State != fs.LockStale {
		t.Errorf("the reply is %+v", a)
	}
}

func TestDowngrade_MayExceedTheLimitOfRequests(t *testing.T) {
	s := newScript(t)
	var held fs.LockReclaim
	for n := range uint64(rangesMax) {
		held.Locks = append(held.Locks, write(1, 1, 10*n, 10*n+5))
	}
	s.Owe(1)
	s.Reclaim(1, 1, held)
	s.do(1, fs.LockDowngrade, 0, write(1, 1, 2, 3), fs.LockGranted)
}

func TestRefusedReclaim_LeavesOnlyTheLocksOfOthers(t *testing.T) {
	table, l := NewTable(), write(1, 1, 0, 9)
	for s, locks := range [][]fs.Lock{{l}, {flock(fs.LockWrite, 1)}, {l}} {
		table.Owe(fs.SessionID(s + 1))
		table.Reclaim(fs.SessionID(s+1), 1, fs.LockReclaim{Locks: locks})
	}
	if !table.HasLocks(2, 1) || table.HasLocks(3, 1) {
		t.Error("the wrong sessions have locks")
	}
	if got := table.Obstacles(4, &l); !slices.Equal(got, []fs.SessionID{1}) {
		t.Errorf("the obstacles are %v", got)
	}
}

func TestDowngrade_LetsWaitingReadersIn(t *testing.T) {
	s, l := newScript(t), write(1, 1, 0, 9)
	s.do(1, fs.LockTry, 0, l, fs.LockGranted)
	l.Type = fs.LockRead
	s.do(2, fs.LockWait, 1, l, fs.LockQueued)
	s.do(1, fs.LockDowngrade, 0, l, fs.LockGranted)
	if woken := s.Take(); !slices.Equal(woken, []Wake{{2, 1}}) {
		t.Errorf("woken: %v", woken)
	}
}

func TestCancel_ReportsAGrantOnlyForTheWholeLock(t *testing.T) {
	s, read := newScript(t), write(1, 1, 0, 9)
	read.Type = fs.LockRead
	s.do(1, fs.LockTry, 0, read, fs.LockGranted)
	s.do(1, fs.LockCancel, 1, write(1, 1, 0, 9), fs.LockBusy)
	read.End++
	s.do(1, fs.LockCancel, 2, read, fs.LockBusy)
}

func TestReclaim_FindsAConflictOnAnyInode(t *testing.T) {
	for ino := range fs.Ino(2) {
		table := NewTable()
		table.Owe(1)
		table.Owe(2)
		table.Reclaim(1, 1, fs.LockReclaim{Locks: []fs.Lock{write(1+ino, 1, 0, 9)}})
		if table.Reclaim(2, 1, fs.LockReclaim{Locks: []fs.Lock{write(1, 1, 0, 9), write(2, 1, 0, 9)}}) {
			t.Errorf("two sessions hold the lock on inode %d", 1+ino)
		}
	}
}

func TestObstacles_AreOnlyOtherSessionsWithConflictingLocks(t *testing.T) {
	s, wanted := newScript(t), write(1, 9, 0, 19)
	for id := range uint64(3) {
		s.do(fs.SessionID(id+1), fs.LockTry, 0, write(1, 1, 10*id, 10*id+9), fs.LockGranted)
	}
	s.Owe(4)
	if got := s.Obstacles(1, &wanted); !slices.Equal(got, []fs.SessionID{2}) {
		t.Errorf("the obstacles are %v", got)
	}
	if got := s.Obstacles(4, &wanted); got != nil {
		t.Errorf("a session that has not reclaimed its locks meets %v", got)
	}
}

func TestConflict_NamesTheProcessThatLockedLast(t *testing.T) {
	s, first, second := newScript(t), write(1, 1, 0, 4), write(1, 1, 5, 9)
	first.PID, second.PID = 8, 7
	s.do(1, fs.LockTry, 0, first, fs.LockGranted)
	s.do(1, fs.LockTry, 0, second, fs.LockGranted)
	if a := s.Do(2, 1, &fs.LockCall{Action: fs.LockTest, Lock: first}); a.Conflict.PID != 7 {
		t.Errorf("the reply is %+v", a)
	}
}

func TestReclaim_ReplacesWhatAProcessThatHasDiedHasLeftOnlyOnce(t *testing.T) {
	s, known, missed, theirs := newScript(t), write(1, 1, 0, 9), write(2, 1, 0, 9), write(3, 1, 0, 9)
	s.do(1, fs.LockTry, 0, known, fs.LockGranted)
	s.do(1, fs.LockTry, 0, missed, fs.LockGranted)
	s.do(2, fs.LockTry, 0, theirs, fs.LockGranted)
	s.do(1, fs.LockWait, 7, theirs, fs.LockQueued)
	s.do(2, fs.LockWait, 7, write(2, 2, 0, 9), fs.LockQueued)
	claim := fs.LockReclaim{Locks: []fs.Lock{known}, Seq: 100, Died: 100}
	if !s.Reclaim(1, 1, claim) || !slices.Equal(s.Take(), []Wake{{2, 7}}) {
		t.Error("the lock that the process has missed does not pass on")
	}
	s.seq[1] = claim.Seq
	s.do(2, fs.LockUnlock, 0, theirs, fs.LockGranted)
	s.do(3, fs.LockTry, 0, theirs, fs.LockGranted)
	s.do(1, fs.LockTry, 0, write(4, 1, 0, 9), fs.LockGranted)
	s.Reclaim(1, 1, claim)
	s.do(3, fs.LockTry, 0, known, fs.LockBusy)
	s.do(3, fs.LockTry, 0, write(4, 1, 0, 9), fs.LockBusy)
}
