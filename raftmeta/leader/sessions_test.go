package leader

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lifecycle"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/reservations"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// testTable returns a table without sessions in which every call of markSilent is a tick.
func testTable() *sessionTable {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // it has no log to propose to
	t := newSessionTable(&Leader{ctx: ctx, reservations: reservations.NewTable(), logger: slog.New(slog.DiscardHandler)})
	t.clock = leases.NewClock(2 * time.Second)
	t.leases = leases.New(1, t.clock, nil)
	return t
}

// markSilent makes one check, and returns the sessions that are ending.
func markSilent(t *sessionTable) (list []*session) {
	t.checkSilent()
	for _, e := range t.sessions {
		if e.life.Phase() == lifecycle.Ending {
			list = append(list, e)
		}
	}
	return list
}

func TestClaims_OfASessionThatNeverBeatsAreBounded(t *testing.T) {
	table := testTable()
	table.add(&state.SessionRecord{Session: fs.Session{ID: 1}}, false)
	e := table.sessions[1]
	if err := table.pins.registerPins(e, []fs.Ino{1}, pinsToldMax); err != nil {
		t.Fatal(err)
	}
	if err := table.pins.registerPins(e, make([]fs.Ino, pinsToldMax), pinsToldMax); !errors.Is(err, fs.ErrTooLarge) ||
		len(e.pins) != 1 {
		t.Errorf("%d pins, %v", len(e.pins), err)
	}
}

// With ErrTooLarge the mount would take the transaction for undecided, but an earlier attempt may
// have been applied.
func TestCreate_BeyondTheLimitOfPinsMayBeRetried(t *testing.T) {
	table, s := testTable(), fs.Session{ID: 1}
	table.add(&state.SessionRecord{Session: s}, true)
	must.Get(table.pins.pinCreated(t.Context(), s, []fs.Ino{5}))
	_, err := table.pins.pinCreated(t.Context(), s, make([]fs.Ino, pinsMax))
	if !errors.Is(err, fs.ErrUnavailable) || len(table.pins.counts) != 1 {
		t.Errorf("%d pins, %v", len(table.pins.counts), err)
	}
}

func TestRefusedCreate_OfAnotherEpochRemovesNoPin(t *testing.T) {
	table, s := testTable(), fs.Session{ID: 1, Epoch: 2}
	table.add(&state.SessionRecord{Session: s}, true)
	must.Get(table.pins.pinCreated(t.Context(), s, []fs.Ino{5}))
	if table.pins.unpinRefused(fs.Session{ID: 1, Epoch: 1}, []fs.Ino{5}); len(table.pins.counts) != 1 {
		t.Error("the pin is gone")
	}
}

func TestEndedSession_LosesAllItsPins(t *testing.T) {
	table := testTable()
	table.add(&state.SessionRecord{Session: fs.Session{ID: 1}}, true)
	e := table.sessions[1]
	for ino := range fs.Ino(2*releaseStep + 1) {
		table.pins.pin(e, ino)
	}
	table.remove(e, 1)
	table.release(e)
	if len(table.pins.counts) > 0 {
		t.Errorf("%d inodes are still pinned", len(table.pins.counts))
	}
}

// The loops of a term go on for a moment after its lease manager was closed.
func TestSilentSession_IsFoundAfterTheLeaseManagerWasClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := testTable()
		table.add(&state.SessionRecord{Session: fs.Session{ID: 1, TimeoutMillis: 1000}}, true)
		table.add(&state.SessionRecord{Session: fs.Session{ID: 2, TimeoutMillis: 1000}}, true)
		for id := fs.SessionID(1); id <= 2; id++ {
			if err := table.leases.Attach(id, time.Second, func([]fs.Revocation) {}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := table.leases.Read(t.Context(), 1, fs.LeaseExclusive, 5); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _ = table.leases.Read(ctx, 2, fs.LeaseShared, 5) // session 1 must release its lease
		table.leases.Close(fs.ErrNotLeader)
		table.mu.Lock()
		gone := table.sessions[1]
		table.remove(gone, 1)
		table.mu.Unlock()
		table.release(gone)
		time.Sleep(time.Second)
		if marked := markSilent(table); len(marked) != 1 || marked[0].ID != 2 {
			t.Errorf("marked: %v", marked)
		}
	})
}

// After SIGSTOP and SIGCONT, or while a virtual machine was suspended, all sessions look silent.
func TestLeaderThatWasStopped_EndsNoSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := testTable()
		const timeout = 10 * time.Second
		for id := fs.SessionID(1); id <= 2; id++ {
			table.add(&state.SessionRecord{Session: fs.Session{ID: id, TimeoutMillis: timeout.Milliseconds()}}, true)
			if err := table.leases.Attach(id, time.Hour, func([]fs.Revocation) {}); err != nil {
				t.Fatal(err)
			}
		}
		look := func(seconds int) (marked []*session) { // as the leader does while it runs
			for range seconds {
				time.Sleep(time.Second)
				marked = markSilent(table)
			}
			return marked
		}
		if _, err := table.leases.Read(t.Context(), 1, fs.LeaseExclusive, 5); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := table.leases.Read(ctx, 2, fs.LeaseShared, 5); !errors.Is(err, context.DeadlineExceeded) { // session 1 must release its lease
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if marked := look(5); len(marked) > 0 {
			t.Fatalf("%d sessions end because the leader was stopped for an hour", len(marked))
		}
		if err := table.leases.Attach(1, timeout, func([]fs.Revocation) {}); err != nil {
			t.Errorf("a session cannot attach after the leader was stopped: %v", err)
		}
		if marked := look(10); len(marked) != 2 {
			t.Errorf("%d silent sessions end, want 2", len(marked))
		}
	})
}

// staleLog is a Log whose local state is that of an earlier moment.
type staleLog struct {
	Log
	view  state.View
	index uint64
}

func (l *staleLog) Local(fn func(state.View, uint64) error) error { return fn(l.view, l.index) }

// The loop that looks for new sessions may have opened its snapshot just before a session ended.
func TestEndedSession_DoesNotComeBackFromAnOldSnapshot(t *testing.T) {
	kv := state.NewMemory()
	for index, cmd := range []command.Command{&command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1,
		SessionTimeout: 1000}, &command.OpenSession{}} {
		if a, err := state.Apply(kv, uint64(index+1), cmd); err != nil || a.Err != fs.CodeOK {
			t.Fatal(a.Err, err)
		}
	}
	table, log := testTable(), &staleLog{view: state.NewView(kv), index: 2}
	table.l.log = log
	if err := table.sync(true); err != nil || len(table.sessions) != 1 {
		t.Fatalf("%d sessions, %v", len(table.sessions), err)
	}
	table.mu.Lock()
	for _, e := range table.sessions {
		table.remove(e, 3)
	}
	table.mu.Unlock()
	if err := table.sync(true); err != nil || len(table.sessions) != 0 {
		t.Errorf("%d sessions, %v", len(table.sessions), err)
	}
	log.index = 4
	if err := table.sync(true); err != nil || len(table.sessions) != 1 {
		t.Errorf("from a later state, %d sessions, %v", len(table.sessions), err)
	}
}

func TestOneCertificate_HasLimitedSessions(t *testing.T) {
	table := testTable()
	for id := range fs.SessionID(ownerSessionsMax) {
		table.add(&state.SessionRecord{Session: fs.Session{ID: id + 1}, Owner: fs.Owner{Name: "a"}}, true)
	}
	if err := table.admitSession("a", "another host"); !errors.Is(err, fs.ErrBusy) {
		t.Errorf("one more session: %v", err)
	}
	must.Succeed(t, table.admitSession("b", ""))
}

func TestCertificateBeyondALimit_LosesOnlyItsLargestSessions(t *testing.T) {
	table := testTable()
	table.pins.byOwner["a"] = ownerPinsMax // a refused report would end any session
	for i, owner := range []string{"a", "a", "a", "b"} {
		id := fs.SessionID(i + 1)
		table.add(&state.SessionRecord{Session: fs.Session{ID: id}, Owner: fs.Owner{Name: owner}}, true)
		must.Succeed(t, table.pins.registerPins(table.sessions[id], []fs.Ino{1, 2, 3, 4}[:id], pinsMax))
	}
	table.limitMemory()
	table.endLargest(4, "open files", func(e *session) int { return len(e.pins) })
	for id, e := range table.sessions {
		if phase := e.life.Phase(); e.life.IsEnding() != (id == 3) || phase == lifecycle.Ending {
			t.Errorf("session %d is in phase %d; only session 3 must be evicted", id, phase)
		}
	}
	table.pins.dropAll(table.sessions[3])
	if got := table.pins.byOwner["a"] - ownerPinsMax; got != 3 {
		t.Errorf("%d pins are counted", got)
	}
}

// lateViews is a fake Log. Each read returns the next state of a prepared list.
type lateViews struct {
	Log
	views []*staleLog
}

func (l *lateViews) Read(_ context.Context, fn func(state.View, uint64) error) error {
	next := l.views[0]
	l.views = l.views[1:]
	return next.Local(fn)
}

func TestOldView_NeitherEndsANewSessionNorLoadsAnEndedOne(t *testing.T) {
	kv := state.NewMemory()
	must.Get(state.Apply(kv, 1, &command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1, SessionTimeout: 1000}))
	without := state.NewView(kv.Clone())
	s := must.Get(state.Apply(kv, 2, &command.OpenSession{})).Session
	table := testTable()
	table.add(&state.SessionRecord{Session: s}, true)
	table.l.log = &staleLog{view: without, index: 1}
	if err := table.sync(true); err != nil || len(table.sessions) != 1 {
		t.Fatalf("%d sessions, %v", len(table.sessions), err)
	}
	table.remove(table.sessions[s.ID], 3)
	table.l.log = &lateViews{views: []*staleLog{{view: state.NewView(kv), index: 2}, {view: without, index: 3}}}
	if _, err := table.find(t.Context(), s); !errors.Is(err, fs.ErrFenced) {
		t.Errorf("after its end: %v", err)
	}
}

func TestKeepalive_ThatANewStreamOvertakesRemovesNoPin(t *testing.T) {
	table, s := testTable(), fs.Session{ID: 1}
	table.add(&state.SessionRecord{Session: s}, true)
	old := newStream(table, s, nil)
	old.confirmed, table.sessions[1].stream = true, newStream(table, s, nil)
	table.pins.pin(table.sessions[1], 5)
	if err := old.process(t.Context(), &fs.Keepalive{Unpins: []fs.Ino{5}}, 0); err == nil || !table.pins.isPinned(5) {
		t.Errorf("the pin is gone, or the keepalive is accepted: %v", err)
	}
}

func TestOrphans_BeyondTheListOfANewLeaderCountAsOld(t *testing.T) {
	pins := testTable().pins
	for ino := range fs.Ino(reapRound) {
		pins.oldOrphans = append(pins.oldOrphans, 2*ino)
	}
	if within, beyond := pins.isOldOrphan(3), pins.isOldOrphan(2*reapRound+1); within || !beyond {
		t.Errorf("an inode that is not listed counts as old: %v; one after the end of the list: %v", within, beyond)
	}
}

func TestSessionThatIsNotCourteous_EndsIfItKeepsARevokedLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := testTable()
		table.add(&state.SessionRecord{Session: fs.Session{ID: 1, TimeoutMillis: time.Hour.Milliseconds()}}, true)
		must.Succeed(t, table.leases.Attach(1, time.Second, func([]fs.Revocation) {}))
		must.Get(table.leases.Read(t.Context(), 1, fs.LeaseExclusive, 5))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := table.leases.Read(ctx, 0, fs.LeaseNone, 5); err == nil || len(markSilent(table)) != 1 {
			t.Errorf("the session goes on; the read returns %v", err)
		}
	})
}

// The mount may have buffered changes under an exclusive lease.
func TestSilentSession_LosesOnlyItsSharedLeasesOnDirectories(t *testing.T) {
	table := testTable()
	table.add(&state.SessionRecord{Session: fs.Session{ID: 1}}, true)
	e, needs := table.sessions[1], []leases.Need{{Ino: 5, Held: fs.LeaseExclusive}, {Ino: 6, Held: fs.LeaseShared}}
	table.step(e, lifecycle.Lapse, "")
	if left := table.takeDirs(e, needs, inoSet{5: true, 6: true}); len(left) != 1 || left[0].Ino != 5 {
		t.Errorf("these are still needed: %v", left)
	}
}

func TestFullGroup_EndsTheSessionThatHasBeenAwayLongest(t *testing.T) {
	table := testTable()
	for id := range fs.SessionID(3) {
		table.add(&state.SessionRecord{Session: fs.Session{ID: id + 1}, Absence: 1}, false)
		table.sessions[id+1].heard = time.Duration(id)
	}
	must.Succeed(t, table.makeRoom(3, "machine", func(*session) bool { return true }))
	if !table.sessions[1].life.IsEnding() {
		t.Error("the oldest session goes on")
	}
}

func TestEndingSession_IsRefused(t *testing.T) {
	table, s := testTable(), fs.Session{ID: 1}
	table.add(&state.SessionRecord{Session: s}, true)
	table.step(table.sessions[1], lifecycle.Expire, "")
	table.l.log = &lateViews{views: []*staleLog{{view: state.NewView(state.NewMemory())}}}
	if _, err := table.pins.pinCreated(t.Context(), s, []fs.Ino{5}); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

func TestEvent_IsUrgentIfWritersMustActOnTheChange(t *testing.T) {
	for _, changed := range []fs.Event{{MinReplicas: 2}, {Limits: true}, {ReservesInodes: true}} {
		if sameEvent(fs.Event{}, changed) {
			t.Errorf("%+v waits for the next keepalive", changed)
		}
	}
}
