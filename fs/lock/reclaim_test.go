package lock

import (
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

// manyRanges returns n locks on inode 1 that cannot be joined, shared out among some owners.
func manyRanges(n, owners uint64) (c fs.LockReclaim) {
	for i := range n {
		c.Locks = append(c.Locks, write(1, 1+i%owners, 2*i, 2*i))
	}
	return c
}

// Locks that mounts have granted themselves can take the sum beyond the limit.
func TestReclaim_SucceedsBeyondTheLimitOfTheCluster(t *testing.T) {
	table := NewTable()
	table.total = fs.LocksTotalMax
	table.Owe(1)
	if !table.Reclaim(1, 1, manyRanges(2, 1)) {
		t.Fatal("the session loses its locks")
	}
	if a := table.Do(1, 1, &fs.LockCall{Seq: 1, Action: fs.LockTry, Lock: write(2, 1, 0, 0)}); a.State != fs.LockFull {
		t.Errorf("a new lock: %+v", a)
	}
}

func BenchmarkReclaim(b *testing.B) {
	for _, owners := range []uint64{1, fs.LocksMax} {
		b.Run(fmt.Sprint("owners=", owners), func(b *testing.B) {
			c := manyRanges(fs.LocksMax, owners)
			for b.Loop() {
				table := NewTable()
				table.Owe(1)
				table.Reclaim(1, 1, c)
			}
		})
	}
}

// A full queue waits for one byte of a file on which as many other owners hold locks.
func BenchmarkHandOver(b *testing.B) {
	const n = fs.LockWaitsMax
	table, seq := NewTable(), uint64(0)
	table.Owe(1)
	table.Reclaim(1, 1, manyRanges(n, n))
	do := func(action fs.LockAction, owner uint64) {
		seq++
		table.Do(2, 1, &fs.LockCall{Seq: seq, Action: action, Ticket: seq, Lock: write(1, owner, 1, 1)})
	}
	for owner := range uint64(n) {
		do(fs.LockWait, owner)
	}
	for owner := uint64(0); b.Loop(); owner++ {
		do(fs.LockUnlock, owner)
		do(fs.LockWait, owner+n)
	}
}

func TestReclaim_FindsEveryConflictAmongThreeLocks(t *testing.T) {
	var all []fs.Lock
	for end := range uint64(3) {
		for start := range end + 1 {
			read := write(1, 0, start, end)
			read.Type = fs.LockRead
			all = append(all, read, write(1, 0, start, end))
		}
	}
	all = append(all, flock(fs.LockRead, 0), flock(fs.LockWrite, 0))
	for code, n := 0, len(all); code < n*n*n; code++ {
		locks := []fs.Lock{all[code%n], all[code/n%n], all[code/n/n]}
		oneByOne, table := NewTable(), NewTable()
		for i := range locks {
			locks[i].Owner = uint64(i)
			oneByOne.hold(ownerOf(1, &locks[i]), 1, &locks[i])
		}
		table.Owe(1)
		if got := table.Reclaim(1, 1, fs.LockReclaim{Locks: locks}); got != (oneByOne.check() == nil) {
			t.Fatalf("%+v: %v", locks, got)
		}
		table.replace(1, 1, 1, locks)
		must.Succeed(t, table.check())
	}
}

func TestCrowdOfReaders_CostsEachCallABoundedSearch(t *testing.T) {
	const n = 1024
	table, seq := NewTable(), uint64(0)
	do := func(s fs.SessionID, action fs.LockAction, l fs.Lock) fs.LockState {
		seq++
		return table.Do(s, 1, &fs.LockCall{Seq: seq, Action: action, Ticket: l.Owner, Lock: l}).State
	}
	do(1, fs.LockTry, flock(fs.LockWrite, 1))
	for owner := range uint64(n) {
		do(2, fs.LockWait, flock(fs.LockRead, owner+1))
	}
	for late, want := range map[fs.SessionID]int{1: 1, 3: 0} {
		got := 0
		for range table.WaitingFor(map[fs.SessionID]bool{late: true}) {
			got++
		}
		if got != want {
			t.Errorf("%d requests stand for those that need session %d", got, late)
		}
	}
	do(1, fs.LockUnlock, flock(fs.LockWrite, 1))
	woken := table.Take()
	if len(woken) != n || table.Count(2) == n {
		t.Fatalf("%d are woken, and %d granted", len(woken), table.Count(2))
	}
	for _, w := range woken {
		if state := do(2, fs.LockWait, flock(fs.LockRead, w.Ticket)); state != fs.LockGranted {
			t.Fatalf("ticket %d: %v", w.Ticket, state)
		}
	}
	must.Succeed(t, table.check())
}

func TestReclaim_OfTooManyLocksRecordsNone(t *testing.T) {
	table := NewTable()
	table.Owe(1)
	if ok := table.Reclaim(1, 1, manyRanges(fs.LocksMax+1, 1)); ok || table.Count(1) > 0 {
		t.Errorf("accepted: %t, with %d locks", ok, table.Count(1))
	}
}
