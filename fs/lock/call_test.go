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
