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

func TestWaitingRequest_IsDecidedWhenItsObstacleIsGone(t *testing.T) {
	for name, remove := range map[string]func(turn, *Request){
		"canceled": func(w turn, r *Request) { w.Cancel(r) },
		"withheld": func(w turn, r *Request) {
			if w.Withhold(2); !r.Decided() || r.Grant.Mode != None {
				t.Errorf("the withheld request is %+v", r)
			}
		},
		"dropped": func(w turn, r *Request) {
			if w.Drop(2); !r.Ended {
				t.Error("the request of an ended session counts as served")
			}
			w.Step()
		},
	} {
		w := turn{t, NewTable(nil)}
		w.ask(1, Hold, Shared, false)
		writer, page := w.ask(2, Hold, Exclusive, false), w.ask(3, Hold, Shared, true)
		if remove(w, writer); page.Grant.Mode != Shared {
			t.Errorf("the writer is %s, and the reader still waits", name)
		}
	}
	for name, remove := range map[string]func(turn, Grant){
		"unborn":     func(w turn, g Grant) { w.Unborn(1, g) },
		"taken away": func(w turn, _ Grant) { w.TakeAway(1, 5) },
	} {
		w := turn{t, NewTable(nil)}
		g, reader := w.Born(1, 5, false), w.ask(2, Look, None, false)
		if remove(w, g); !reader.Decided() {
			t.Errorf("the lease is %s, and the reader still waits", name)
		}
	}
}

func TestWithhold_LeavesChangesWaiting(t *testing.T) {
	w := turn{t, NewTable(nil)}
	w.ask(1, Hold, Shared, false)
	change := w.ask(2, Change, None, false)
	if w.Withhold(2); change.Decided() {
		t.Error("the change goes ahead beside a lease")
	}
}

func TestRevocation_LastsUntilTheLeaseIsWeakEnough(t *testing.T) {
	w := turn{t, NewTable(nil)}
	seq := w.ask(1, Hold, Exclusive, false).Grant.Seq
	w.Again(1, []fs.Ino{5})
	if recalls, _ := w.Take(); len(recalls) > 0 || w.Recalled(1, 5, seq) || !slices.Equal(w.Exclusive(1), []fs.Ino{5}) {
		t.Errorf("before the revocation: %+v; exclusive: %v", recalls, w.Exclusive(1))
	}
	if w.IsHeldByOthers(1, 5) || !w.IsHeldByOthers(2, 5) {
		t.Error("the wrong session holds the lease")
	}
	w.Revoke(1, 5, None)
	w.Take()
	w.Ack(1, Ack{Ino: 5, Seq: seq, Mode: Shared})
	w.Ack(1, Ack{Ino: 5, Seq: seq, Mode: Exclusive})
	w.Again(1, []fs.Ino{5})
	if recalls, _ := w.Take(); !slices.Equal(recalls, []Recall{{Session: 1, Ino: 5, Seq: seq}}) {
		t.Errorf("a new stream gets %+v", recalls)
	}
	if w.Holds(1, 5) != Shared || w.Available(1, 5) != None {
		t.Errorf("the session holds %v, and could get %v", w.Holds(1, 5), w.Available(1, 5))
	}
}

func TestGracePeriod_AdmitsNothingThatAnUnknownLeaseForbids(t *testing.T) {
	w := turn{t, NewTable([]fs.SessionID{1, 2})}
	w.Reclaim(1, 6, Exclusive)
	if w.Reclaim(2, 6, Shared) {
		t.Error("a shared lease is reclaimed beside an exclusive one")
	}
	w.Reclaim(1, 5, Shared)
	upgrade := w.ask(1, Hold, Exclusive, false)
	if got := w.Blockers(upgrade); got != nil {
		t.Errorf("before its own list is complete, the request waits for %v", got)
	}
	w.Told(1)
	if got := w.Blockers(upgrade); !slices.Equal(got, []fs.SessionID{2}) {
		t.Errorf("the request waits for %v", got)
	}
	if w.Cancel(upgrade); upgrade.Grant.Mode != None {
		t.Error("the lease becomes exclusive")
	}
}

func TestOwnSharedLease_HidesNoOtherHolder(t *testing.T) {
	w := turn{t, NewTable(nil)}
	w.ask(1, Hold, Shared, false)
	other := w.ask(2, Hold, Shared, false).Grant
	if w.Available(1, 5) != Shared {
		t.Errorf("the session could get %v", w.Available(1, 5))
	}
	if !w.ask(1, Stray, None, false).Decided() || !w.Recalled(2, 5, other.Seq) {
		t.Error("pages wait for shared leases, or leave the other session's in use")
	}
}

func TestAvailable_IsNoneWhileAWriterWaits(t *testing.T) {
	w := turn{t, NewTable(nil)}
	w.ask(1, Hold, Shared, false)
	if w.ask(2, Change, None, false); w.Available(3, 5) != None {
		t.Errorf("a third session could get %v", w.Available(3, 5))
	}
}
