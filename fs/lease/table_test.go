package lease

import (
	"slices"
	"testing"

	"dfs/fs"
)

func TestReclaim_NeitherWeakensALeaseNorCountsAfterTheList(t *testing.T) {
	table := NewTable([]fs.SessionID{1})
	table.Reclaim(1, 5, Exclusive)
	if table.Reclaim(1, 5, Shared); table.Holds(1, 5) != Exclusive {
		t.Error("a repetition has weakened the lease")
	}
	table.Told(1)
	if table.Reclaim(1, 6, Exclusive) || table.Holds(1, 6) != None {
		t.Error("a lease is reclaimed after the grace period")
	}
}

func TestAvailable_IsNoneWhileTheInodeMayChange(t *testing.T) {
	w := turn{t, NewTable([]fs.SessionID{1})}
	if m := w.Available(2, 5); m != None {
		t.Errorf("in the grace period: %v", m)
	}
	w.Told(1)
	change := w.ask(1, Change, None, false)
	if m := w.Available(2, 5); m != None {
		t.Errorf("during a change: %v", m)
	}
	if w.End(change); w.Available(2, 5) != Exclusive {
		t.Error("an unused inode is not available")
	}
}

func TestOvertaken_OutlastsAnotherGrantOfTheLease(t *testing.T) {
	w := turn{t, NewTable(nil)}
	w.ask(1, Hold, Exclusive, false)
	w.End(w.ask(1, Change, None, false))
	if w.ask(1, Hold, Exclusive, false); !w.Overtaken(2, 5) {
		t.Error("the read need not be repeated")
	}
}

func TestRecalled_IsAboutOneGrant(t *testing.T) {
	w := turn{t, NewTable(nil)}
	first, second := w.ask(1, Hold, Shared, false).Grant, w.ask(1, Hold, Shared, false).Grant
	if w.Revoke(1, 5, None); w.Recalled(1, 5, first.Seq) || !w.Recalled(1, 5, second.Seq) {
		t.Error("the table waits for the release of the wrong grant")
	}
}

func TestBlockers_AreTheSessionsWithConflictingOrUnknownLeases(t *testing.T) {
	w := turn{t, NewTable([]fs.SessionID{1, 2})}
	w.Reclaim(1, 5, Shared)
	w.Told(1)
	for kind, want := range map[Kind][]fs.SessionID{Look: {2}, Stray: {2}, Change: {1, 2}} {
		if got := slices.Sorted(slices.Values(w.Blockers(w.ask(3, kind, None, false)))); !slices.Equal(got, want) {
			t.Errorf("a request of kind %d waits for %v, want %v", kind, got, want)
		}
	}
}

func TestSharedAndExclusiveLeases_AreToldApart(t *testing.T) {
	table := NewTable(nil)
	table.Ask(&Request{Session: 1, Ino: 5, Kind: Hold, Mode: Shared})
	table.Ask(&Request{Session: 1, Ino: 6, Kind: Hold, Mode: Exclusive})
	if table.ExclusiveHolder(5) != 0 || table.ExclusiveHolder(6) != 1 || len(table.Leases(1)) != 2 {
		t.Errorf("exclusive holders %d and %d, leases %v", table.ExclusiveHolder(5), table.ExclusiveHolder(6), table.Leases(1))
	}
	table.TakeShared(1, 5)
	table.TakeShared(1, 6)
	if left := table.Leases(1); !slices.Equal(left, []fs.Ino{6}) {
		t.Errorf("without its shared leases the session has %v", left)
	}
}
