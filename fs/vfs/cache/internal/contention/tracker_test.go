package contention

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

const (
	ino    = fs.Ino(7)
	commit = time.Millisecond
	cost   = commitsPerChange * commit
)

func inBubble(t *testing.T, test func(*testing.T, *Tracker)) {
	synctest.Test(t, func(t *testing.T) {
		tr := new(Tracker)
		tr.Committed(commit)
		test(t, tr)
	})
}

func (t *Tracker) takeTurn(wait time.Duration, changes int) {
	time.Sleep(wait)
	t.Granted(ino, time.Now().Add(-wait), wait)
	for range changes {
		t.Changed(ino)
	}
	t.EndTurn(ino)
}

func TestTurns_AreGivenUpOnlyIfTheyDoNotPay(t *testing.T) {
	for name, c := range map[string]struct {
		pause, wait time.Duration
		changes     int
		direct      bool
	}{
		"a shared log":                {0, 20 * cost, 300, false},
		"a counter":                   {0, cost, 1, true},
		"small writes on a slow link": {0, time.Second, 20, true},
		"a change now and then":       {2 * pauseMax, cost, 1, false},
	} {
		inBubble(t, func(t *testing.T, tr *Tracker) {
			for turn := range poorTurnsMax {
				if tr.IsDirect(ino) {
					t.Errorf("%s: direct after %d turns", name, turn)
				}
				time.Sleep(c.pause)
				tr.takeTurn(c.wait, c.changes)
			}
			if tr.IsDirect(ino) != c.direct {
				t.Errorf("%s: direct is %v", name, !c.direct)
			}
		})
	}
}

func TestLease_IsTriedAgainLessAndLessOften(t *testing.T) {
	inBubble(t, func(t *testing.T, tr *Tracker) {
		for range poorTurnsMax - 1 {
			tr.takeTurn(cost, 1)
		}
		for _, want := range []time.Duration{directMin, 2 * directMin, 4 * directMin, directMax, directMax} {
			tr.takeTurn(cost, 1)
			began := time.Now()
			for tr.IsDirect(ino) {
				time.Sleep(time.Millisecond)
			}
			if got := time.Since(began); got != want {
				t.Fatalf("direct for %v, want %v", got, want)
			}
		}
		tr.takeTurn(cost, 100)
		if tr.takeTurn(cost, 1); tr.IsDirect(ino) {
			t.Error("one poor turn after a good one ends the turns")
		}
	})
}

func TestTurns_ArePreferredToDirectWritesThatWereSlow(t *testing.T) {
	inBubble(t, func(t *testing.T, tr *Tracker) {
		for version := range uint64(50) {
			tr.WroteDirect(ino, version, 4*cost)
		}
		for range poorTurnsMax {
			tr.takeTurn(100*cost, 50)
		}
		if tr.IsDirect(ino) {
			t.Error("the mount goes back to direct writes")
		}
	})
}

func TestTurn_EndsWhenItIsOverOrIdle(t *testing.T) {
	for busy, want := range map[bool]time.Duration{true: turnChanges * cost, false: cost} {
		inBubble(t, func(t *testing.T, tr *Tracker) {
			began := time.Now()
			for tr.Granted(ino, began, 0); tr.TurnLeft(ino) > 0; time.Sleep(cost / 4) {
				if busy {
					tr.Changed(ino)
				}
			}
			if got := time.Since(began); got != want {
				t.Errorf("busy %v: the turn took %v, want %v", busy, got, want)
			}
		})
	}
}

func TestLargeWrites_AreDirectWhileOthersWrite(t *testing.T) {
	inBubble(t, func(t *testing.T, tr *Tracker) {
		if tr.takeTurn(0, 1); tr.BeginWrite(ino, largeWrite) {
			t.Fatal("direct because of a reader")
		}
		if tr.OtherWriter(ino); tr.BeginWrite(ino, largeWrite-1) {
			t.Fatal("a small write is direct at once")
		}
		version := uint64(0)
		for _, step := range []uint64{2, 1} { // first with another writer, then alone
			for range 10 {
				if tr.BeginWrite(ino, largeWrite) {
					version += step
					tr.OtherWriter(ino) // the revocation of the mount's own shared lease
					tr.WroteDirect(ino, version, cost)
				}
				time.Sleep(directMax / 4)
			}
			if direct := tr.BeginWrite(ino, largeWrite); direct != (step > 1) {
				t.Errorf("each write raises the Version by %d, and direct is %v", step, direct)
			}
		}
	})
}

func TestRecords_AreBounded(t *testing.T) {
	var tr Tracker
	for n := range fs.Ino(10 * generationMax) {
		tr.EndTurn(n)
	}
	if size := len(tr.young) + len(tr.old); size > 2*generationMax {
		t.Errorf("%d records", size)
	}
}
