package locktable

import (
	"context"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

// handle is a Handle that remembers whether it has lost a lock, and counts its owners.
type handle struct {
	lost   bool
	owners int
}

func (*handle) Ino() fs.Ino              { return 1 }
func (h *handle) CountOwners(change int) { h.owners += change }
func (h *handle) LedgerID() uint64       { return 0 }
func (h *handle) LoseLock()              { h.lost = true }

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

func bytesOf(owner uint64, t fs.LockType, start, end uint64) *fs.Lock {
	return &fs.Lock{Ino: 1, Kind: fs.LockRange, Owner: owner, Type: t, Start: start, End: end}
}

// answer makes a call for l that gets the reply a.
func answer(t *Table, s *session.Session, o *Owner, h Handle, l *fs.Lock, a fs.LockAnswer) *Call {
	generation, _ := t.Generation()
	c := t.BeginCall(fs.LockCall{Action: fs.LockTry, Lock: *l})
	defer t.EndCall(c)
	t.Accept(generation, s, o, c, &a, func(state fs.LockState) {
		if state == fs.LockGranted {
			t.Grant(o, h, l)
		}
	})
	return c
}

// writeLocked returns a table in which owner 1 has a write lock on the bytes 0 to 9.
func writeLocked(delegated bool) (*Table, *session.Session, *Owner, *handle) {
	table, s, h, l := New(), &session.Session{}, &handle{}, bytesOf(1, fs.LockWrite, 0, 9)
	o := table.Use(l)
	answer(table, s, o, h, l, fs.LockAnswer{State: fs.LockGranted, Delegated: delegated})
	return table, s, o, h
}

func TestClose_ReleasesLocksWithTheirLastHandle(t *testing.T) {
	table, s, o, first := writeLocked(false)
	second, third := &handle{}, &handle{}
	grant(table, 0, s, o, second, bytesOf(1, fs.LockWrite, 20, 29))
	grant(table, 0, s, o, third, bytesOf(1, fs.LockWrite, 30, 39))
	if owners := table.Close(first); owners != nil || first.owners != 0 {
		t.Errorf("%d owners lose their locks, and the handle counts %d", len(owners), first.owners)
	}
	table.Remove(o, 0, fs.LockEnd)
	if table.Close(second); second.owners != 0 {
		t.Errorf("after an unlock, a closed handle counts %d owners", second.owners)
	}
}

func TestLocks_BelongToOneSession(t *testing.T) {
	table, s, o, h := writeLocked(false)
	other := &session.Session{}
	if grant(table, 0, other, o, h, bytesOf(1, fs.LockWrite, 20, 29)) {
		t.Error("the old lock passes to the next session")
	}
	if table.EndSession(other) || h.lost {
		t.Error("the lock ends with another session")
	}
	generation, _ := table.Generation()
	if !table.EndSession(s) || !h.lost {
		t.Error("the lock outlives its session")
	}
	if grant(table, generation, s, o, h, bytesOf(1, fs.LockWrite, 20, 29)) {
		t.Error("a late grant counts after the end of its session")
	}
}

func TestLoseFile_CountsAsALoss(t *testing.T) {
	table, _, o, h := writeLocked(false)
	if table.LoseFile(1); table.Losses() != 1 || !h.lost || table.Holds(o, 0, 9) {
		t.Errorf("%d losses; the handle fails: %v", table.Losses(), h.lost)
	}
}

func TestOpenElsewhere_ReachesAllOwnersAndOutlastsARefusal(t *testing.T) {
	table, s, o, h := writeLocked(false)
	l := bytesOf(2, fs.LockWrite, 20, 29)
	answer(table, s, table.Use(l), h, l, fs.LockAnswer{State: fs.LockGranted, OpenElsewhere: true})
	answer(table, s, o, h, bytesOf(1, fs.LockWrite, 20, 29), fs.LockAnswer{State: fs.LockBusy})
	if _, shared := table.HoldsWrite(o, 0, 9); !shared {
		t.Error("the first owner's unlock would leave its stores in the kernel")
	}
}

func TestRefusedDowngrade_LosesTheLockWhateverOtherRequestsDo(t *testing.T) {
	table, s, o, h := writeLocked(false)
	lower, beside := bytesOf(1, fs.LockRead, 0, 9), bytesOf(1, fs.LockRead, 0, 19)
	table.Requesting(o, lower)
	table.Requesting(o, beside)
	table.Reclaim(s)
	table.Requested(o, bytesOf(1, fs.LockWrite, 30, 39), true)
	if table.Requested(o, lower, false); !h.lost {
		t.Error("the program relies on a write lock that the leader was not told of")
	}
}

func TestDelegation_DoesNotCountWhileAnotherThreadsDowngradeIsInDoubt(t *testing.T) {
	table, s, o, h := writeLocked(false)
	table.Requesting(o, bytesOf(1, fs.LockRead, 0, 9))
	answer(table, s, o, h, bytesOf(1, fs.LockWrite, 20, 29), fs.LockAnswer{State: fs.LockGranted, Delegated: true})
	if here, _ := table.Delegated(1); here {
		t.Error("the mount decides")
	}
}

func TestReclaim_CountsADowngradeThatReturnsTheDelegation(t *testing.T) {
	table, s, o, _ := writeLocked(true)
	lower := bytesOf(1, fs.LockRead, 0, 19)
	table.Requesting(o, lower)
	c := table.BeginCall(fs.LockCall{Action: fs.LockWait, Lock: *lower})
	if all := table.Reclaim(s); all.Seq != c.Seq || len(all.Locks) != 1 || all.Locks[0].Type != fs.LockRead {
		t.Errorf("reported after call %d: %+v", c.Seq, all)
	}
}

func TestDelegation_IsNotUsedOnceItMayHaveEnded(t *testing.T) {
	for name, end := range map[string]func(*Table, *session.Session){
		"recall":         func(table *Table, _ *session.Session) { table.Recalled(1) },
		"new stream":     func(table *Table, s *session.Session) { table.Reclaim(s) },
		"end of session": func(table *Table, s *session.Session) { table.EndSession(s) },
	} {
		table, s, o, _ := writeLocked(true)
		end(table, s)
		if _, ok := table.Decide(o, &fs.LockCall{Action: fs.LockTry, Lock: o.All()}, func(fs.LockState) {}); ok {
			t.Errorf("%s: the mount decides", name)
		}
	}
}

func TestDelegation_LeavesCancellationsToTheLeader(t *testing.T) {
	table, _, o, _ := writeLocked(true)
	if _, ok := table.Decide(o, &fs.LockCall{Action: fs.LockCancel, Lock: o.All()}, func(fs.LockState) {}); ok {
		t.Error("the mount decides")
	}
}

func TestDelegation_IsReturnedUntilItsKeepaliveIsAcknowledged(t *testing.T) {
	table, _, o, _ := writeLocked(true)
	table.Unpinning(5, []fs.Ino{1})
	table.Acknowledged(4)
	if c := table.BeginCall(fs.LockCall{Lock: o.All()}); c.Returns == 0 {
		t.Error("a call does not return the delegation")
	}
}

// Otherwise the leader forgets the reply to the first call, or refuses to execute it.
func TestCall_ListsThoseInFlight(t *testing.T) {
	table := New()
	first := table.BeginCall(fs.LockCall{})
	table.EndCall(table.BeginCall(fs.LockCall{}))
	if c := table.BeginCall(fs.LockCall{}); !slices.Equal(c.Open, []uint64{first.Seq}) {
		t.Errorf("it lists %v", c.Open)
	}
}

func TestAwaitClosed_WaitsForAllReleases(t *testing.T) {
	table, _, o, h := writeLocked(false)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	table.Closing(1)
	table.Close(h)
	if table.Closed(1); table.AwaitClosed(ended, 1) == nil || table.Idle() {
		t.Error("a request does not wait for the second release")
	}
	if table.Release(o); table.IsSettled() {
		t.Error("the table is settled during the release")
	}
}

func TestOwner_LastsWhileItHasUsers(t *testing.T) {
	table, l := New(), bytesOf(1, fs.LockWrite, 0, 9)
	o := table.Use(l)
	found := table.Find(l)
	if table.Release(o); table.Use(l) != found {
		t.Error("two threads of one owner get different records")
	}
}

func TestEndOfSession_FailsAllHandlesOfAnOwner(t *testing.T) {
	table, s, o, first := writeLocked(false)
	second := &handle{}
	grant(table, 0, s, o, second, bytesOf(1, fs.LockWrite, 20, 29))
	grant(table, 0, s, o, second, bytesOf(1, fs.LockWrite, 40, 49))
	if second.owners != 1 {
		t.Errorf("the handle counts %d owners", second.owners)
	}
	if _, all := table.Held(o); all != 3 {
		t.Errorf("the table counts %d ranges", all)
	}
	other := &fs.Lock{Ino: 2, Kind: fs.LockRange, Type: fs.LockWrite}
	grant(table, 0, s, table.Use(other), &handle{}, other)
	if len(table.Locked()) != 2 {
		t.Errorf("locked: %v", table.Locked())
	}
	if table.EndSession(s); !first.lost || !second.lost || table.Losses() == 0 {
		t.Errorf("the handles fail: %v, %v; %d losses", first.lost, second.lost, table.Losses())
	}
}

func TestDowngrade_LosesNoLockUnlessItIsRefusedAfterAReclaim(t *testing.T) {
	table, s, o, h := writeLocked(false)
	granted, refused := bytesOf(1, fs.LockRead, 0, 4), bytesOf(1, fs.LockRead, 5, 19)
	table.Requesting(o, granted)
	table.Reclaim(s)
	table.Requested(o, granted, true)
	table.Requesting(o, refused)
	if table.Requested(o, refused, false); h.lost {
		t.Error("the handle fails")
	}
}

func TestReclaim_OfADelegatedFileReportsWhatIsHeld(t *testing.T) {
	table, s, o, _ := writeLocked(true)
	table.Requesting(o, bytesOf(1, fs.LockRead, 0, 9))
	if all := table.Reclaim(s); all.Locks[0].Type != fs.LockWrite {
		t.Errorf("reported: %+v", all.Locks)
	}
	if table.Acknowledged(1); table.BeginCall(fs.LockCall{Lock: o.All()}).Returns != 0 {
		t.Error("a call returns the delegation after its end")
	}
}

func TestDelegation_IsReturnedWithAllLocksUntilThatIsAnswered(t *testing.T) {
	table, s, o, h := writeLocked(false)
	early := table.BeginCall(fs.LockCall{Lock: fs.Lock{Ino: 2}})
	answer(table, s, o, h, bytesOf(1, fs.LockWrite, 20, 29), fs.LockAnswer{State: fs.LockGranted, Delegated: true})
	table.Accept(0, s, o, early, &fs.LockAnswer{}, func(fs.LockState) {})
	table.Acknowledged(9)
	if c := answer(table, s, o, h, bytesOf(1, fs.LockWrite, 40, 49), fs.LockAnswer{State: fs.LockBusy}); len(c.Held) != 2 {
		t.Errorf("it is returned with %+v", c.Held)
	}
	if table.BeginCall(fs.LockCall{Lock: o.All()}).Returns != 0 {
		t.Error("it is returned again")
	}
}

func TestDecide_GrantsReleasesAndReportsConflicts(t *testing.T) {
	table, s, h, l := New(), &session.Session{}, &handle{}, bytesOf(1, fs.LockWrite, 0, 9)
	o, wanted := table.Use(l), bytesOf(2, fs.LockWrite, 0, 19)
	answer(table, s, o, h, l, fs.LockAnswer{State: fs.LockGranted, Delegated: true, OpenElsewhere: true})
	for action, want := range map[fs.LockAction]fs.LockAnswer{
		fs.LockUnlock:    {State: fs.LockGranted},
		fs.LockDowngrade: {State: fs.LockGranted},
		fs.LockTry:       {State: fs.LockBusy, Conflict: *l, Own: true},
	} {
		c := &fs.LockCall{Action: action, Lock: *wanted}
		if got, _ := table.Decide(table.Use(wanted), c, func(fs.LockState) {}); got != want {
			t.Errorf("action %d: %+v", action, got)
		}
	}
	table.Decide(o, &fs.LockCall{Action: fs.LockTest, Lock: *l}, func(fs.LockState) {})
	if _, shared := table.HoldsWrite(o, 0, 9); !shared {
		t.Error("after a test, the unlock would leave its stores in the kernel")
	}
}

func TestWake_ReachesAllTicketsOfAnEvent(t *testing.T) {
	table := New()
	first, a := table.NewTicket()
	second, b := table.NewTicket()
	if table.Wake([]uint64{first, 99, second}); len(a)+len(b) != 2 {
		t.Error("a request goes on waiting")
	}
}

func TestCall_AsksForNoDelegationBeyondTheLimit(t *testing.T) {
	table, _, _, _ := writeLocked(false)
	if table.ranges = fs.LocksHereMax; table.BeginCall(fs.LockCall{}).Delegable {
		t.Error("it asks for one")
	}
}
