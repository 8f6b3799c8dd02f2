package locktable

import (
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

// handle is a Handle that remembers whether it has lost a lock.
type handle struct{ lost bool }

func (*handle) Ino() fs.Ino { return 1 }
func (h *handle) LoseLock() { h.lost = true }

// grant makes a call whose reply grants l.
func grant(t *Table, generation uint64, s *session.Session, o *Owner, h Handle, l *fs.Lock) (counts bool) {
	c := t.BeginCall(fs.LockCall{Action: fs.LockTry, Lock: *l})
	defer t.EndCall(c)
	return t.Accept(generation, s, o, c, &fs.LockAnswer{State: fs.LockGranted}, func(fs.LockState) { t.Grant(o, h, l) })
}

// A write lock that may have become a read lock is reported as a read lock. If the request is then
// refused, the lock is lost.
func TestReclaim_ReportsTheLeastThatMayBeHeld(t *testing.T) {
	table, s, h := New(), &session.Session{}, &handle{}
	l := fs.Lock{Ino: 1, Kind: fs.LockRange, Owner: 1, Type: fs.LockWrite, End: 9}
	o := table.Use(&l)
	table.Requesting(o, &l)
	grant(table, 0, s, o, h, &l)
	table.Requested(o, &l, true)
	lower := fs.Lock{Ino: 1, Kind: fs.LockRange, Owner: 1, Type: fs.LockRead, Start: 5, End: 20}
	table.Requesting(o, &lower)
	all := table.Reclaim(s)
	if len(all.Locks) != 2 || all.Locks[0].Type != fs.LockWrite || all.Locks[0].End != 4 || all.Locks[1].Type != fs.LockRead {
		t.Errorf("reported: %+v", all.Locks)
	}
	if all := table.Reclaim(&session.Session{}); len(all.Locks) != 0 {
		t.Errorf("reported under another session: %+v", all.Locks)
	}
	table.Requested(o, &lower, false)
	if writes, _ := table.HoldsWrite(o, 5, fs.LockEnd); !h.lost || writes {
		t.Error("the mount relies on a lock that the leader was not told of")
	}
	if owners := table.Close(h); len(owners) != 1 || !table.Holds(o, 0, 0) || !table.Holds(o, 9, 9) {
		t.Error("closing the file does not release the locks that the leader still has")
	}
}

func TestReclaim_LeavesOutAFlockThatIsBeingConverted(t *testing.T) {
	table, s, h := New(), &session.Session{}, &handle{}
	l := fs.Lock{Kind: fs.LockFlock, Owner: 1, Type: fs.LockRead, End: fs.LockEnd}
	o := table.Use(&l)
	grant(table, 0, s, o, h, &l)
	again := l
	table.Requesting(o, &again)
	if all := table.Reclaim(s); len(all.Locks) != 1 {
		t.Errorf("requested once more, it is reported as %+v", all.Locks)
	}
	up := l
	up.Type = fs.LockWrite
	table.Requesting(o, &up)
	if all := table.Reclaim(s); len(all.Locks) != 0 {
		t.Errorf("reported: %+v", all.Locks)
	}
}

func TestAccept_RefusesAnswersFromBeforeALeaderWasTold(t *testing.T) {
	table, s, h := New(), &session.Session{}, &handle{}
	l := fs.Lock{Kind: fs.LockRange, Owner: 1, Type: fs.LockWrite, End: 9}
	o := table.Use(&l)
	generation, changed := table.Generation()
	table.Reclaim(s)
	<-changed
	if grant(table, generation, s, o, h, &l) || table.Holds(o, 0, 9) {
		t.Error("an old answer counts")
	}
}

// The leader has turned a write lock into a read lock, and the reply is lost. So it can grant
// another owner a read lock, and the mount does not know why.
func TestDelegation_DoesNotCountWhileALockMayBeWeakerThanTheMountKnows(t *testing.T) {
	table, s, h := New(), &session.Session{}, &handle{}
	request := func(l *fs.Lock) (delegated bool) {
		o := table.Use(l)
		defer table.Release(o)
		table.Requesting(o, l)
		c := table.BeginCall(fs.LockCall{Action: fs.LockTry, Lock: *l})
		table.Accept(0, s, o, c, &fs.LockAnswer{State: fs.LockGranted, Delegated: true}, func(fs.LockState) {
			table.Grant(o, h, l)
		})
		table.EndCall(c)
		table.Requested(o, l, true)
		delegated, _ = table.Delegated(l.Ino)
		return delegated
	}
	written := fs.Lock{Kind: fs.LockRange, Owner: 1, Type: fs.LockWrite, End: 9}
	o := table.Use(&written)
	grant(table, 0, s, o, h, &written)
	lower, other := written, written
	lower.Type, other.Type, other.Owner = fs.LockRead, fs.LockRead, 2
	table.Requesting(o, &lower)
	if request(&other) {
		t.Error("the mount decides, and takes a read lock for a write lock")
	}
	table.Requested(o, &lower, true)
	if !request(&other) {
		t.Error("the outcome is known, and the mount does not decide")
	}
}

// Otherwise the mount would decide until its reply to the recall is sent, and not know that stores
// in mappings have to be flushed before.
func TestDelegation_DoesNotCountIfItsRecallComesFirst(t *testing.T) {
	table, s := New(), &session.Session{}
	l := fs.Lock{Ino: 3, Kind: fs.LockRange, Owner: 1, Type: fs.LockWrite, End: 9}
	o := table.Use(&l)
	c := table.BeginCall(fs.LockCall{Action: fs.LockTry, Lock: l})
	table.Recalled(l.Ino)
	if !table.Accept(0, s, o, c, &fs.LockAnswer{State: fs.LockGranted, Delegated: true}, func(fs.LockState) {
		table.Grant(o, &handle{}, &l)
	}) {
		t.Fatal("the lock does not count")
	}
	if here, _ := table.Delegated(l.Ino); here {
		t.Error("the mount decides")
	}
}

// The leader may have ended the delegation before its acknowledgement arrives.
func TestDelegation_DoesNotCountOnceItsUnpinIsSent(t *testing.T) {
	table := New()
	call := fs.LockCall{Action: fs.LockTry, Lock: fs.Lock{Ino: 3, Kind: fs.LockRange, Type: fs.LockWrite}}
	o, c, ignore := table.Use(&call.Lock), table.BeginCall(call), func(fs.LockState) {}
	table.Accept(0, &session.Session{}, o, c, &fs.LockAnswer{State: fs.LockGranted, Delegated: true}, ignore)
	table.EndCall(c)
	_, before := table.Decide(o, &call, ignore)
	table.Unpinning(1, []fs.Ino{3})
	if _, after := table.Decide(o, &call, ignore); !before || after {
		t.Errorf("the mount decides before the unpin: %t; after it: %t", before, after)
	}
}
