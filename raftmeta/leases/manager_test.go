package leases

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

// limit is how long the sessions may take to acknowledge a recall.
const limit = 10 * time.Second

// office is a desk with two sessions, 1 and 2, whose mounts reply when the test says so.
type office struct {
	*Manager
	t     *testing.T
	mu    sync.Mutex
	heard map[fs.SessionID][]fs.Revocation
}

// at runs a test at a desk, in fake time.
func at(t *testing.T, owing []fs.SessionID, fn func(t *testing.T, o *office)) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{Manager: New(7, NewClock(24*time.Hour), owing), t: t, heard: map[fs.SessionID][]fs.Revocation{}}
		for s := fs.SessionID(1); s <= 2; s++ {
			o.Open(s)
			if !slices.Contains(owing, s) {
				o.attach(s)
			}
		}
		fn(t, o)
		o.Close(fs.ErrNotLeader)
		synctest.Wait()
	})
}

func (o *office) attach(s fs.SessionID, held ...fs.Lease) {
	o.t.Helper()
	err := o.Attach(s, limit, func(r []fs.Revocation) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.heard[s] = append(o.heard[s], r...)
	})
	if err == nil {
		err = o.Told(s, held)
	}
	if err != nil {
		o.t.Fatal(err)
	}
}

// recalls are what a session has been sent since it was last asked for, once all is quiet.
func (o *office) recalls(s fs.SessionID) []fs.Revocation {
	synctest.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	list := o.heard[s]
	delete(o.heard, s)
	return list
}

// hold gives a session a lease, which is no longer fresh.
func (o *office) hold(s fs.SessionID, mode fs.LeaseMode, ino fs.Ino) fs.Lease {
	o.t.Helper()
	list, err := o.Read(o.t.Context(), s, mode, ino)
	if err != nil || len(list) != 1 || list[0].Mode != mode || list[0].Ino != ino {
		o.t.Fatalf("session %d is granted %v, %v", s, list, err)
	}
	time.Sleep(overtaking)
	return list[0]
}

// giveBack acknowledges a recall, or comes unasked.
func (o *office) giveBack(s fs.SessionID, l fs.Lease, keep fs.LeaseMode) {
	o.Ack(s, []fs.LeaseRelease{{Ino: l.Ino, Seq: l.Seq, Mode: keep}})
}

// later runs a call that is to wait.
type later struct {
	done chan struct{}
	list []fs.Lease
	work *Transaction
	err  error
}

func (o *office) later(fn func(l *later)) *later {
	l := &later{done: make(chan struct{})}
	go func() {
		defer close(l.done)
		fn(l)
	}()
	return l
}

// waits reports whether a call waits still, once all is quiet.
func (l *later) waits() bool {
	synctest.Wait()
	select {
	case <-l.done:
		return false
	default:
		return true
	}
}

func (o *office) read(ctx context.Context, s fs.SessionID, mode fs.LeaseMode, ino fs.Ino) *later {
	return o.later(func(l *later) { l.list, l.err = o.Read(ctx, s, mode, ino) })
}

func (o *office) begin(ctx context.Context, s fs.SessionID, call fs.LeaseCall, names map[string]fs.Ino, ops ...fs.Op) *later {
	return o.later(func(l *later) {
		l.work, l.err = o.Begin(ctx, s, &fs.Tx{Ops: ops}, call, func(_ fs.Ino, n string) (fs.Ino, error) { return names[n], nil })
	})
}

func write(ino fs.Ino) fs.Op { return &fs.Write{Ino: ino} }

func TestChange_WaitsForAllWhoCacheAndLetsNobodyCacheUntilItsEnd(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		mine, other := o.hold(1, fs.LeaseShared, 5), o.hold(2, fs.LeaseShared, 5)
		w := o.begin(t.Context(), 1, fs.LeaseCall{}, nil, write(5))
		if !w.waits() {
			t.Fatal("a change does not wait for those who cache")
		}
		for s, l := range map[fs.SessionID]fs.Lease{1: mine, 2: other} {
			if got := o.recalls(s); len(got) != 1 || got[0] != (fs.Revocation{Ino: 5, Seq: l.Seq}) {
				t.Errorf("session %d hears %v", s, got)
			}
		}
		o.giveBack(2, other, fs.LeaseNone)
		if !w.waits() {
			t.Error("a change does not wait for its own session's shared lease")
		}
		o.giveBack(1, mine, fs.LeaseNone)
		if w.waits() || w.err != nil {
			t.Fatalf("the change goes on: %v", w.err)
		}
		if list, err := o.Read(t.Context(), 2, fs.LeaseShared, 5); err != nil || len(list) != 0 {
			t.Errorf("during the change somebody is granted %v, %v", list, err)
		}
		w.work.End(true)
		if list, err := o.Read(t.Context(), 2, fs.LeaseShared, 5); err != nil || len(list) != 1 {
			t.Errorf("after it somebody is granted %v, %v", list, err)
		}
	})
}

func TestChange_OfWhoHoldsItExclusivelyGoesAtOnce(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(1, fs.LeaseExclusive, 5)
		w := o.begin(t.Context(), 1, fs.LeaseCall{}, nil, write(5))
		if w.waits() || w.err != nil {
			t.Fatalf("a flush waits, or %v", w.err)
		}
		w.work.End(true)
		if got := o.recalls(1); len(got) > 0 {
			t.Errorf("it is recalled: %v", got)
		}
	})
}

func TestStray_RevokesSharedLeasesWithoutWaiting(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseShared, 5)
		w := o.begin(t.Context(), 1, fs.LeaseCall{Stray: true}, nil, write(5))
		if w.waits() || w.err != nil {
			t.Fatalf("it waits, or %v", w.err)
		}
		if got := o.recalls(2); len(got) != 1 {
			t.Errorf("the other hears %v", got)
		}
		w.work.End(true)
	})
}

// The holder writes back whole pages, which would undo the stores.
func TestStray_WaitsForAnExclusiveLease(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		held := o.hold(2, fs.LeaseExclusive, 5)
		w := o.begin(t.Context(), 1, fs.LeaseCall{Stray: true}, nil, write(5))
		if !w.waits() {
			t.Error("it does not wait")
		}
		o.giveBack(2, held, fs.LeaseNone)
		if w.waits() || w.err != nil {
			t.Fatalf("it still waits, or %v", w.err)
		}
		w.work.End(true)
	})
}

func TestLateCopyOfACreate_LeavesTheLeaseIfItFails(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		for _, isCarriedOut := range []bool{true, false} {
			w := o.begin(t.Context(), 1, fs.LeaseCall{Want: fs.LeaseExclusive, Journal: true}, nil,
				&fs.Create{Parent: 7, Name: "f", Ino: 5})
			if w.waits() || w.err != nil {
				t.Fatalf("it waits, or %v", w.err)
			}
			w.work.End(isCarriedOut)
		}
		if got := o.table.Holds(1, 5); got != fs.LeaseExclusive {
			t.Errorf("the creator's lease is %v", got)
		}
	})
}

// The read may have seen half of that flush.
func TestLateRead_IsOvertakenByTheFlushOfALaterHolder(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(1, fs.LeaseExclusive, 5)
		before := o.table.Overtaken(2, 5)
		w := o.begin(t.Context(), 1, fs.LeaseCall{}, nil, write(5))
		if w.waits() || w.err != nil {
			t.Fatalf("it waits, or %v", w.err)
		}
		w.work.End(true)
		if after := o.table.Overtaken(2, 5); before || !after {
			t.Errorf("overtaken before the flush: %t, after it: %t", before, after)
		}
	})
}

func TestGivenUpChange_LeavesNothingBehind(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		held := o.hold(2, fs.LeaseShared, 6)
		ctx, cancel := context.WithCancel(t.Context())
		w := o.begin(ctx, 1, fs.LeaseCall{}, nil, write(5), write(6), &fs.Unlink{Parent: 7, Name: "x"})
		if !w.waits() {
			t.Fatal("it does not wait")
		}
		cancel()
		if w.waits() || !errors.Is(w.err, context.Canceled) {
			t.Fatalf("after its caller has gone: %v", w.err)
		}
		for _, ino := range []fs.Ino{5, 7} {
			o.hold(2, fs.LeaseExclusive, ino) // nothing is being changed
		}
		o.giveBack(2, held, fs.LeaseNone)
		o.hold(2, fs.LeaseExclusive, 6)
		if len(o.waiters)+len(o.names) > 0 {
			t.Errorf("%d waiters and %d names are left", len(o.waiters), len(o.names))
		}
	})
}

func TestNames_AreResolvedWhenAllEarlierChangesOfThemAreOver(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		names := map[string]fs.Ino{"x": 5}
		first := o.begin(t.Context(), 1, fs.LeaseCall{}, names, &fs.Rename{Parent: 1, Name: "y", NewParent: 1, NewName: "x"})
		if first.waits() || first.err != nil {
			t.Fatalf("the first waits, or %v", first.err)
		}
		held := o.hold(2, fs.LeaseShared, 6)
		second := o.begin(t.Context(), 2, fs.LeaseCall{}, names, &fs.Unlink{Parent: 1, Name: "x"})
		if !second.waits() {
			t.Fatal("the second goes on while the first may change what the name means")
		}
		if got := o.recalls(2); len(got) > 0 {
			t.Errorf("it has recalled %v by a name that is about to change", got)
		}
		names["x"] = 6
		first.work.End(true)
		if !second.waits() {
			t.Fatal("it does not wait for whoever caches what the name means now")
		}
		if got := o.recalls(2); len(got) != 1 || got[0].Ino != 6 {
			t.Errorf("recalled: %v", got)
		}
		o.giveBack(2, held, fs.LeaseNone)
		if second.waits() || second.err != nil {
			t.Fatalf("it waits, or %v", second.err)
		}
		second.work.End(true)
		if len(o.names) > 0 {
			t.Errorf("%d names are left", len(o.names))
		}
	})
}

// A session that holds a directory exclusively flushes names into it; nobody may keep a lock on one
// while he waits for it.
func TestNames_AreNotLockedWhileTheirDirectoryIsWaitedFor(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		dir := o.hold(2, fs.LeaseExclusive, 1)
		other := o.begin(t.Context(), 1, fs.LeaseCall{}, nil, &fs.Unlink{Parent: 1, Name: "x"})
		if !other.waits() {
			t.Fatal("it does not wait")
		}
		flush := o.begin(t.Context(), 2, fs.LeaseCall{}, nil, &fs.Create{Parent: 1, Name: "x", Ino: 9})
		if flush.waits() || flush.err != nil {
			t.Fatalf("the flush waits, or %v", flush.err)
		}
		flush.work.End(true)
		o.giveBack(2, dir, fs.LeaseNone)
		if other.waits() || other.err != nil {
			t.Fatalf("it waits, or %v", other.err)
		}
		other.work.End(true)
	})
}

func TestBorn_AreKeptIfMadeAndOnlyThen(t *testing.T) {
	for _, done := range []bool{false, true} {
		at(t, nil, func(t *testing.T, o *office) {
			w := o.begin(t.Context(), 1, fs.LeaseCall{Want: fs.LeaseExclusive}, nil,
				&fs.Create{Parent: 1, Name: "x", Ino: 9}, write(9))
			if w.waits() || w.err != nil {
				t.Fatalf("it waits, or %v", w.err)
			}
			if b := w.work.Born(); len(b) != 1 || b[0].Ino != 9 || b[0].Mode != fs.LeaseExclusive {
				t.Errorf("created: %v", b)
			}
			r := o.read(t.Context(), 2, fs.LeaseNone, 9)
			if !r.waits() {
				t.Error("a read of what is created does not wait")
			}
			w.work.End(done)
			if r.waits() != done {
				t.Errorf("done %v: the read waits %v", done, !done)
			}
			if !done {
				return
			}
			time.Sleep(overtaking)
			if got := o.recalls(1); len(got) == 0 {
				t.Error("nobody asks the maker")
			}
			o.giveBack(1, w.work.Born()[0], fs.LeaseShared)
			if r.waits() {
				t.Error("the read waits still")
			}
		})
	}
}

func TestNewTerm_AdmitsOnlyCallsThatConflictWithNoSession(t *testing.T) {
	at(t, []fs.SessionID{1, 2}, func(t *testing.T, o *office) {
		look, change := o.read(t.Context(), 0, fs.LeaseNone, 5), o.begin(t.Context(), 1, fs.LeaseCall{}, nil, write(6))
		o.attach(1, fs.Lease{Ino: 6, Mode: fs.LeaseExclusive})
		if change.waits() || change.err != nil {
			t.Error("a session that holds an inode exclusively cannot flush it")
		}
		if !look.waits() {
			t.Error("a read does not wait for who has told nothing")
		}
		o.attach(2, fs.Lease{Ino: 5, Mode: fs.LeaseExclusive})
		if got := o.recalls(2); len(got) == 0 || got[0] != (fs.Revocation{Ino: 5, To: fs.LeaseShared}) {
			t.Errorf("who holds it hears %v", got)
		}
		if !look.waits() {
			t.Error("a read does not wait for who has told that he holds the inode")
		}
		o.giveBack(2, fs.Lease{Ino: 5}, fs.LeaseShared)
		if look.waits() || look.err != nil {
			t.Errorf("the read waits still, or %v", look.err)
		}
	})
}

func TestNewTerm_EndsWaitingWithTheLastSessionToReport(t *testing.T) {
	at(t, []fs.SessionID{1, 2}, func(t *testing.T, o *office) {
		o.attach(1)
		r := o.read(t.Context(), 1, fs.LeaseShared, 5)
		if !r.waits() {
			t.Fatal("it does not wait")
		}
		o.Drop(2)
		if r.waits() || r.err != nil || len(r.list) != 1 {
			t.Errorf("%v, %v", r.list, r.err)
		}
	})
}

func TestContradiction_IsRefused(t *testing.T) {
	at(t, []fs.SessionID{1, 2}, func(t *testing.T, o *office) {
		o.attach(1, fs.Lease{Ino: 5, Mode: fs.LeaseShared})
		if err := o.Told(2, []fs.Lease{{Ino: 5, Mode: fs.LeaseExclusive}}); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("told: %v", err)
		}
		if r := o.read(t.Context(), 1, fs.LeaseShared, 6); !r.waits() {
			t.Error("the session that was refused is taken to have told all")
		}
	})
}

func TestRecall_IsRepeatedOnANewStreamAndOverdueInTheEnd(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		l := o.hold(2, fs.LeaseExclusive, 5)
		r := o.read(t.Context(), 1, fs.LeaseShared, 5)
		if got := o.recalls(2); len(got) != 1 || !r.waits() {
			t.Fatalf("recalled: %v", got)
		}
		time.Sleep(9 * time.Second)
		if o.attach(2); len(o.recalls(2)) != 1 {
			t.Error("it is not repeated")
		}
		time.Sleep(9 * time.Second)
		if got := o.Overdue(); len(got) > 0 {
			t.Errorf("overdue %v, 9 s after it was sent again", got)
		}
		time.Sleep(2 * time.Second)
		if got := o.Overdue(); !slices.Equal(got, []fs.SessionID{2}) {
			t.Errorf("overdue: %v", got)
		}
		if err := o.Attach(2, limit, nil); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("attached once more: %v", err)
		}
		o.giveBack(2, l, fs.LeaseShared)
		if got := o.Overdue(); len(got) > 0 || r.waits() {
			t.Errorf("overdue after it was answered: %v", got)
		}
	})
}

// The leader acknowledges keepalives while it is late with a recall, and these prolong the mount's leases.
func TestRecall_IsNotOverdueBeforeItsTimeOnTheStream(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		time.Sleep(time.Second)
		if err := o.Attach(2, limit, func([]fs.Revocation) { time.Sleep(limit / 2) }); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		o.read(ctx, 1, fs.LeaseShared, 5)
		time.Sleep(limit + time.Second)
		if got := o.Overdue(); len(got) > 0 {
			t.Errorf("overdue after half of the time: %v", got)
		}
		time.Sleep(limit / 2)
		if got := o.Overdue(); !slices.Equal(got, []fs.SessionID{2}) {
			t.Errorf("overdue: %v", got)
		}
	})
}

func TestRecall_IsExtendedWhileTheMountMakesProgressButNotForEver(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		l := o.hold(2, fs.LeaseExclusive, 5)
		if o.Extend(2) {
			t.Error("extended though nothing is recalled")
		}
		r := o.read(t.Context(), 1, fs.LeaseShared, 5)
		o.recalls(2)
		began := time.Now()
		for o.Extend(2) {
			time.Sleep(limit - time.Second)
			if len(o.Overdue()) > 0 {
				t.Fatalf("overdue %v after it was recalled, with progress", time.Since(began))
			}
			if err := o.Attach(2, limit, func([]fs.Revocation) {}); err != nil { // the line broke
				t.Fatal(err)
			}
		}
		if all := time.Since(began); all < extensionsMax*limit || all > (extensionsMax+1)*limit {
			t.Errorf("extended for %v", all)
		}
		time.Sleep(limit + time.Second)
		if len(o.Overdue()) == 0 || !r.waits() {
			t.Error("a mount that flushes slowly holds up others for ever")
		}
		o.giveBack(2, l, fs.LeaseShared)
	})
}

func TestRecall_IsExtendedLongerWhileStorageNodesAreMissing(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		l := o.hold(2, fs.LeaseExclusive, 5)
		o.read(t.Context(), 1, fs.LeaseShared, 5)
		o.recalls(2)
		began := time.Now()
		for o.Extend(2) && time.Since(began) < 2*outageMax {
			time.Sleep(limit - time.Second)
			o.NoteOutage()
		}
		if more := time.Since(began) - outageMax; more < extensionsMax*limit || more > (extensionsMax+1)*limit {
			t.Errorf("extended for %v", time.Since(began))
		}
		o.giveBack(2, l, fs.LeaseShared)
	})
}

func TestReadThatTimesOut_LearnsWhetherTheHolderIsStillFlushing(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		l := o.hold(2, fs.LeaseExclusive, 5)
		for _, flushes := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			r := o.read(ctx, 1, fs.LeaseShared, 5)
			o.recalls(2)
			time.Sleep(time.Second)
			if flushes {
				o.Extend(2)
			}
			<-r.done
			cancel()
			if errors.Is(r.err, fs.ErrStillFlushing) != flushes {
				t.Errorf("the holder flushes: %v; the reader learns: %v", flushes, r.err)
			}
		}
		o.giveBack(2, l, fs.LeaseNone)
	})
}

func TestDrop_GivesLeasesToOthersAndEndsWaiting(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		o.hold(1, fs.LeaseExclusive, 6)
		r, own := o.read(t.Context(), 1, fs.LeaseShared, 5), o.begin(t.Context(), 2, fs.LeaseCall{}, nil, write(6))
		if !r.waits() || !own.waits() {
			t.Fatal("they do not wait")
		}
		o.Drop(2)
		if r.waits() || r.err != nil || len(r.list) != 1 {
			t.Errorf("the other is granted %v, %v", r.list, r.err)
		}
		if own.waits() || !errors.Is(own.err, fs.ErrFenced) {
			t.Errorf("its own transaction: %v", own.err)
		}
		if _, err := o.Read(t.Context(), 2, fs.LeaseShared, 7); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("it is granted something after its end: %v", err)
		}
	})
}

// A session may hold many leases. Others need not wait until all are removed.
func TestDrop_GivesManyLeasesToOthers(t *testing.T) {
	const many = 3*stepSize + 1
	var held []fs.Lease
	for ino := range fs.Ino(many) {
		held = append(held, fs.Lease{Ino: ino + 1, Mode: fs.LeaseExclusive})
	}
	at(t, []fs.SessionID{1, 2}, func(t *testing.T, o *office) {
		o.attach(1)
		waiting := o.read(t.Context(), 1, fs.LeaseShared, many+1)
		if !waiting.waits() {
			t.Fatal("it does not wait until all sessions have told their leases")
		}
		o.attach(2, held...)
		if n, _, _ := o.Counts(2); n != many || waiting.waits() || waiting.err != nil {
			t.Fatalf("session 2 holds %d leases, want %d; the waiting call: %v", n, many, waiting.err)
		}
		first, last := o.read(t.Context(), 1, fs.LeaseShared, 1), o.read(t.Context(), 1, fs.LeaseExclusive, many)
		if !first.waits() || !last.waits() {
			t.Fatal("they do not wait")
		}
		o.Drop(2)
		if first.waits() || last.waits() || first.err != nil || last.err != nil {
			t.Errorf("after the end of the session: %v, %v", first.err, last.err)
		}
		if n, _, _ := o.Counts(2); n != 0 {
			t.Errorf("%d leases are left", n)
		}
		o.hold(1, fs.LeaseExclusive, 2)
	})
}

func TestClose_EndsAllWaiting(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		r, w := o.read(t.Context(), 1, fs.LeaseShared, 5), o.begin(t.Context(), 1, fs.LeaseCall{}, nil, write(5))
		if !r.waits() || !w.waits() {
			t.Fatal("they do not wait")
		}
		o.Close(fs.ErrNotLeader)
		if r.waits() || w.waits() || !errors.Is(r.err, fs.ErrNotLeader) || !errors.Is(w.err, fs.ErrNotLeader) {
			t.Errorf("the read: %v; the change: %v", r.err, w.err)
		}
	})
}

// The leader removes sessions after the end of the term as well, and then looks for overdue ones.
func TestClose_EndsAllSessions(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		r := o.read(t.Context(), 1, fs.LeaseShared, 5)
		if !r.waits() {
			t.Fatal("it does not wait")
		}
		time.Sleep(limit + time.Second)
		if got := o.Overdue(); !slices.Equal(got, []fs.SessionID{2}) {
			t.Errorf("overdue: %v", got)
		}
		o.Close(fs.ErrNotLeader)
		o.Drop(2)
		o.Open(3)
		if got := o.Overdue(); len(got) > 0 || len(o.sessions) > 0 {
			t.Errorf("after the end of the term %v are overdue, and there are %d sessions", got, len(o.sessions))
		}
	})
}

func TestRecall_OfAGrantOnItsWayWaitsForIt(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		if _, err := o.Read(t.Context(), 2, fs.LeaseShared, 5); err != nil {
			t.Fatal(err)
		}
		w := o.begin(t.Context(), 1, fs.LeaseCall{}, nil, write(5))
		if got := o.recalls(2); len(got) > 0 || !w.waits() {
			t.Errorf("recalled at once: %v", got)
		}
		time.Sleep(overtaking)
		if got := o.recalls(2); len(got) != 1 {
			t.Errorf("recalled: %v", got)
		}
	})
}

// A mount flushes what it releases together in one transaction.
func TestRecalls_OfOneCallAreSentTogether(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		if _, err := o.Read(t.Context(), 2, fs.LeaseExclusive, 6); err != nil { // still on its way
			t.Fatal(err)
		}
		o.later(func(l *later) { l.list, l.err = o.List(t.Context(), 1, fs.LeaseShared, []fs.Ino{5, 6}) })
		if got := o.recalls(2); len(got) > 0 {
			t.Errorf("recalled at once: %v", got)
		}
		time.Sleep(overtaking)
		if got := o.recalls(2); len(got) != 2 {
			t.Errorf("recalled: %v", got)
		}
	})
}

func TestList_GrantsWhatItCanAndWaitsAMomentForTheRest(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		shared := o.hold(2, fs.LeaseShared, 5)
		soon, late := o.hold(2, fs.LeaseExclusive, 6), o.hold(2, fs.LeaseExclusive, 7)
		began := time.Now()
		l := o.later(func(l *later) { l.list, l.err = o.List(t.Context(), 1, fs.LeaseExclusive, []fs.Ino{4, 5, 6, 7}) })
		if got := o.recalls(2); len(got) != 2 {
			t.Errorf("recalled: %v", got)
		}
		o.giveBack(2, soon, fs.LeaseShared)
		<-l.done
		if d := time.Since(began); l.err != nil || d != listWait {
			t.Errorf("listed after %v: %v", d, l.err)
		}
		got := ""
		for _, g := range l.list {
			got += fmt.Sprint(g.Ino, " ", g.Mode, ", ")
		}
		if want := "4 exclusive, 5 shared, 6 shared, "; got != want {
			t.Errorf("granted %s, want %s", got, want)
		}
		o.giveBack(2, shared, fs.LeaseNone)
		o.giveBack(2, late, fs.LeaseNone)
		o.hold(2, fs.LeaseExclusive, 7) // the request was taken back
	})
}

func TestPage_WaitsForItsTurnAndForAMomentOnly(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		page := func() *later {
			return o.later(func(l *later) {
				l.list, l.err = o.ReadAs(t.Context(), fs.LeaseCall{Session: 2, Want: fs.LeaseShared, Page: true}, 5)
			})
		}
		w := o.begin(t.Context(), 1, fs.LeaseCall{}, nil, write(5))
		if w.waits() || w.err != nil {
			t.Fatal(w.err)
		}
		p := page()
		if !p.waits() {
			t.Fatalf("a page is served with %v, %v while the file is being changed", p.list, p.err)
		}
		w.work.End(true)
		if p.waits() || p.err != nil || len(p.list) != 1 || p.list[0].Mode != fs.LeaseShared {
			t.Fatalf("after the change it is granted %v, %v", p.list, p.err)
		}
		o.giveBack(2, p.list[0], fs.LeaseNone)
		if w = o.begin(t.Context(), 1, fs.LeaseCall{}, nil, write(5)); w.waits() || w.err != nil {
			t.Fatal(w.err)
		}
		began, p := time.Now(), page()
		<-p.done
		if d := time.Since(began); p.err != nil || len(p.list) != 0 || d != pageWait {
			t.Errorf("after %v it is granted %v, %v", d, p.list, p.err)
		}
		w.work.End(true)
		o.hold(1, fs.LeaseExclusive, 5) // the request was taken back
	})
}

func TestAvailable_GrantsWithoutRevokingAnything(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		const free, read, written, held, changing fs.Ino = 5, 6, 7, 8, 9
		o.hold(2, fs.LeaseShared, read)
		o.hold(2, fs.LeaseExclusive, written)
		o.hold(1, fs.LeaseExclusive, held)
		if o.begin(t.Context(), 2, fs.LeaseCall{}, nil, write(changing)).waits() {
			t.Fatal("a change of a free inode waits")
		}
		for _, c := range []struct {
			want fs.LeaseMode
			get  map[fs.Ino]fs.LeaseMode
		}{
			{fs.LeaseShared, map[fs.Ino]fs.LeaseMode{free: fs.LeaseShared, read: fs.LeaseShared}},
			{fs.LeaseExclusive, map[fs.Ino]fs.LeaseMode{free: fs.LeaseExclusive}},
		} {
			list, err := o.Available(1, c.want, []fs.Ino{free, read, written, held, changing})
			got := map[fs.Ino]fs.LeaseMode{}
			for _, l := range list {
				got[l.Ino] = l.Mode
			}
			if err != nil || !maps.Equal(got, c.get) {
				t.Errorf("wanting %v, the session gets %v, %v", c.want, got, err)
			}
		}
		if list := append(o.recalls(1), o.recalls(2)...); len(list) > 0 {
			t.Errorf("revoked: %v", list)
		}
	})
}

func TestEndedSession_CanNeitherAttachNorReclaim(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		const ended = 3
		if err := o.Attach(ended, limit, func([]fs.Revocation) {}); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("Attach: %v", err)
		}
		for _, held := range [][]fs.Lease{nil, {{Ino: 5, Mode: fs.LeaseExclusive}}} {
			if err := o.Told(ended, held); !errors.Is(err, fs.ErrFenced) {
				t.Errorf("Told of %d leases: %v", len(held), err)
			}
		}
		o.hold(1, fs.LeaseExclusive, 5)
	})
}

func TestRestore_FailsUnlessTheSessionGetsAllLeasesForItsWork(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		work := []fs.Base{{Ino: 5, Mode: fs.LeaseExclusive}}
		end := must.Get(o.Drain(t.Context(), 1))
		if err := o.Restore(t.Context(), 1, limit, work); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("while exclusive leases are withheld: %v", err)
		}
		end()
		must.Succeed(t, o.Restore(t.Context(), 1, limit, work))
	})
}

// The mount already uses the new inode as if it had the lease.
func TestJournal_CreatesNoInodeWhoseLeaseCannotBeGranted(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.Open(3) // it has no stream for recalls yet
		call, create := fs.LeaseCall{Want: fs.LeaseExclusive, Journal: true}, &fs.Create{Near: 1, Ino: 5}
		if w := o.begin(t.Context(), 3, call, nil, create); w.waits() || !errors.Is(w.err, fs.ErrUnavailable) {
			t.Errorf("without a stream: %v", w.err)
		}
		o.attach(3)
		if w := o.begin(t.Context(), 3, call, nil, create); w.waits() || w.err != nil || len(w.work.Born()) != 1 {
			t.Errorf("with a stream: %v", w.err)
		}
	})
}

func TestRestore_WaitsForOrFailsByTheChangesOfOthers(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		if o.begin(t.Context(), 2, fs.LeaseCall{}, nil, write(5)).waits() {
			t.Fatal("a change of a free inode waits")
		}
		err := o.Restore(t.Context(), 1, limit, []fs.Base{{Ino: 5, Mode: fs.LeaseShared}})
		if !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("during a change of what the session has cached: %v", err)
		}
		o.hold(2, fs.LeaseExclusive, 6)
		if !o.later(func(l *later) { l.err = o.Restore(t.Context(), 1, limit, []fs.Base{{Ino: 6}}) }).waits() {
			t.Error("another session need not flush an inode that the work depends on")
		}
	})
}

func TestChange_DoesNotBeginIfItsCallerHasGoneOrANameCannotBeRead(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if w := o.begin(gone, 1, fs.LeaseCall{}, nil, write(5)); w.waits() || !errors.Is(w.err, context.Canceled) {
			t.Errorf("without a caller: %v", w.err)
		}
		tx := &fs.Tx{Ops: []fs.Op{&fs.Unlink{Parent: 1, Name: "x"}}}
		fail := func(fs.Ino, string) (fs.Ino, error) { return 0, fs.ErrInternal }
		if _, err := o.Begin(t.Context(), 1, tx, fs.LeaseCall{}, fail); !errors.Is(err, fs.ErrInternal) {
			t.Errorf("with a name that cannot be read: %v", err)
		}
	})
}

func TestChange_WaitsForLeasesOnWhatItReadsAlsoInAJournal(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		o.hold(2, fs.LeaseShared, 7)
		for _, op := range []fs.Op{&fs.Clone{Src: 5, Dst: 6}, write(7)} {
			if !o.begin(t.Context(), 1, fs.LeaseCall{Journal: true}, nil, op).waits() {
				t.Errorf("%T does not wait", op)
			}
		}
	})
}

func TestNames_AreUnlockedOnlyForTheTransactionThatGivesUp(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		unlink := func(name string) *later {
			return o.begin(t.Context(), 1, fs.LeaseCall{}, nil, &fs.Unlink{Parent: 1, Name: name})
		}
		if unlink("b").waits() {
			t.Fatal("the first transaction waits")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		<-o.begin(ctx, 2, fs.LeaseCall{}, nil, &fs.Rename{Parent: 1, Name: "a", NewParent: 1, NewName: "b"}).done
		if a, b := unlink("a").waits(), unlink("b").waits(); a || !b {
			t.Errorf("the free name is locked: %v; that of the first transaction: %v", a, b)
		}
	})
}

func TestSession_GetsNoLeaseWithoutAStreamOrFromASecondList(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.Open(3)
		if got := must.Get(o.Read(t.Context(), 3, fs.LeaseShared, 5)); len(got) > 0 {
			t.Errorf("without a stream: %v", got)
		}
		o.hold(2, fs.LeaseExclusive, 6)
		if o.attach(1, fs.Lease{Ino: 6, Mode: fs.LeaseShared}); o.table.Count(1) > 0 {
			t.Error("an outdated list counts")
		}
	})
}

func TestRecall_IsForgivenOnlyIfNoCallWaitsForIt(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		ctx, cancel := context.WithCancel(t.Context())
		read := o.read(ctx, 1, fs.LeaseShared, 5)
		time.Sleep(2 * limit)
		if o.Forgive(2); len(o.Overdue()) == 0 {
			t.Error("the session gets more time while a read waits")
		}
		cancel()
		<-read.done
		o.later(func(l *later) { l.list, l.err = o.List(t.Context(), 1, fs.LeaseShared, []fs.Ino{5}) }).waits()
		if o.Forgive(2); len(o.Overdue()) > 0 {
			t.Error("the session is overdue, although a listing can do without the lease")
		}
	})
}

func TestRecall_IsExtendedAgainAfterTheLeaderHasDelayedTheFlush(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		o.read(t.Context(), 1, fs.LeaseShared, 5)
		time.Sleep(2 * extensionsMax * limit)
		if o.Excuse(2); !o.Extend(2) {
			t.Error("the delay counts against the session")
		}
	})
}

func TestUpgradeAndShare_NeitherRevokeNorQueue(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(1, fs.LeaseShared, 5)
		o.hold(2, fs.LeaseShared, 5)
		o.hold(2, fs.LeaseExclusive, 6)
		upgraded, shared := must.Get(o.Upgrade(1, []fs.Ino{5, 7})), must.Get(o.Share(1, []fs.Ino{6}))
		if recalls := o.recalls(2); len(upgraded)+len(shared)+len(recalls) > 0 {
			t.Errorf("granted %v and %v, revoked %v", upgraded, shared, recalls)
		}
	})
}

func TestList_FailsIfItsCallerOrTheTermEnds(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		ctx, cancel := context.WithTimeout(t.Context(), listWait/2)
		defer cancel()
		if _, err := o.List(ctx, 1, fs.LeaseShared, []fs.Ino{5}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the caller has given up: %v", err)
		}
		time.AfterFunc(listWait/2, func() { o.Close(fs.ErrNotLeader) })
		if _, err := o.List(t.Context(), 1, fs.LeaseShared, []fs.Ino{5}); !errors.Is(err, fs.ErrNotLeader) {
			t.Errorf("the term has ended: %v", err)
		}
	})
}

func TestListing_NeedsNoLeaseAndAGuessIsNeverOverdue(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		o.hold(2, fs.LeaseExclusive, 6)
		o.later(func(l *later) { l.list, l.err = o.ListBefore(t.Context(), 1, fs.LeaseShared, []fs.Ino{5}, []fs.Ino{6}) })
		recalls := o.recalls(2)
		_, required, _ := o.Counts(2)
		if needs := o.Needs(map[fs.SessionID]bool{2: true}); len(recalls) != 2 || required != 1 || len(needs) > 0 {
			t.Errorf("%d of %v are required; needs: %v", required, recalls, needs)
		}
	})
}

func TestRecall_OfALaterGrantBecomesOverdueToo(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		for range 2 {
			o.hold(2, fs.LeaseShared, 5)
			w := o.begin(t.Context(), 1, fs.LeaseCall{Stray: true}, nil, write(5))
			if w.waits() {
				t.Fatal("a stray write waits")
			}
			w.work.End(true)
			time.Sleep(limit + time.Second)
			if !slices.Contains(o.Overdue(), 2) {
				t.Fatal("the recall is not overdue")
			}
			// The lease ends without a release, so the manager still has its recall.
			must.Succeed(t, o.do(func() error { o.table.TakeAway(2, 5); return nil }))
		}
	})
}

func TestRecall_BecomesOverdueAlsoWithoutAStreamOrAfterAWrongRelease(t *testing.T) {
	at(t, []fs.SessionID{2}, func(t *testing.T, o *office) {
		must.Succeed(t, o.Told(2, []fs.Lease{{Ino: 5, Mode: fs.LeaseExclusive}}))
		o.read(t.Context(), 1, fs.LeaseShared, 5).waits()
		o.giveBack(2, fs.Lease{Ino: 5, Seq: 1 << 50}, fs.LeaseExclusive)
		if time.Sleep(limit + time.Second); !slices.Contains(o.Overdue(), 2) {
			t.Error("the reader would wait for ever")
		}
	})
}

func TestLease_IsRevokedIfTheMountSaysThatItHasLess(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(1, fs.LeaseExclusive, 5)
		o.hold(2, fs.LeaseExclusive, 6)
		o.giveBack(1, fs.Lease{Ino: 5}, fs.LeaseNone)
		o.Prune(2, []fs.Lease{{Ino: 6, Mode: fs.LeaseShared}})
		if released, listed := o.recalls(1), o.recalls(2); len(released) != 1 || len(listed) != 1 {
			t.Errorf("after a release without a number: %v; after a list with a weaker mode: %v", released, listed)
		}
	})
}

func TestOpen_LeavesALiveSessionAsItIs(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.Open(1)
		o.hold(1, fs.LeaseShared, 5)
	})
}

func TestSession_IsHeldUpOnlyByItsOwnWait(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(1, fs.LeaseExclusive, 5)
		o.hold(2, fs.LeaseExclusive, 6)
		o.read(t.Context(), 2, fs.LeaseShared, 5)
		time.Sleep(limit / 2)
		before := o.IsHeldUp(1)
		if o.read(t.Context(), 1, fs.LeaseShared, 6).waits(); before || !o.IsHeldUp(1) {
			t.Errorf("before its own call, it is held up: %v", before)
		}
	})
}
