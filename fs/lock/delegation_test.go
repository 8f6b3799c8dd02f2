package lock

import (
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
