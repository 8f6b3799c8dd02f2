package raftmeta

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// mount is the stream of a session. It reads all events as they arrive.
type mount struct {
	*testSession
	c       *testCluster
	st      fs.Stream
	mu      sync.Mutex
	recalls []fs.Revocation
	term    uint64
	seq     uint64
}

// mount opens a session and attaches it.
func (c *testCluster) mount() *mount {
	c.t.Helper()
	m := &mount{testSession: c.session(), c: c}
	m.attach(fs.Held{})
	return m
}

func (m *mount) attach(held fs.Held) {
	m.c.t.Helper()
	must.Happen(m.c.t, waitMax, "the session attaches", func() (ok bool) {
		var err error
		m.st, err = m.c.leader().Attach(m.c.ctx(), m.Session, held)
		return err == nil
	})
	m.beat(fs.Keepalive{Flushed: held.Flushed}) // only now the list counts
	st := m.st
	m.c.mounts.Go(func() {
		for {
			n, err := st.Recv()
			if err != nil {
				return
			}
			m.mu.Lock()
			m.term = n.Term
			m.recalls = append(m.recalls, n.Revocations...)
			m.mu.Unlock()
		}
	})
}

// recalled waits for the revocation of an inode's lease and returns it.
func (m *mount) recalled(ino fs.Ino) (r fs.Revocation) {
	m.c.t.Helper()
	must.Happen(m.c.t, waitMax, "the lease is recalled", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		k := slices.IndexFunc(m.recalls, func(r fs.Revocation) bool { return r.Ino == ino })
		if k >= 0 {
			r = m.recalls[k]
		}
		return k >= 0
	})
	return r
}

// noticed returns the term in the last event.
func (m *mount) noticed() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.term
}

func (m *mount) beat(b fs.Keepalive) {
	m.c.t.Helper()
	m.seq++
	b.Seq = m.seq
	if err := m.st.Send(b); err != nil {
		m.c.t.Fatal(err)
	}
}

func (m *mount) ack(r fs.Revocation) fs.Keepalive {
	return fs.Keepalive{Releases: []fs.LeaseRelease{{Ino: r.Ino, Seq: r.Seq, Mode: r.To}}}
}

// call is the context of a call that requests leases, and the leases that it gets.
func (m *mount) call(want fs.LeaseMode) (context.Context, *fs.LeaseCall) {
	c := &fs.LeaseCall{Session: m.ID, Epoch: m.Epoch, Want: want}
	return fs.WithLeases(m.c.ctx(), c), c
}

// hold gives the mount a lease on an inode.
func (m *mount) hold(want fs.LeaseMode, ino fs.Ino) fs.Lease {
	m.c.t.Helper()
	n := m.c.leader()
	ctx, call := m.call(want)
	if _, err := n.Getattr(ctx, ino); err != nil || len(call.Got) != 1 || call.Got[0].Mode != want || call.Term == 0 {
		m.c.t.Fatalf("granted %+v, %v", call, err)
	}
	return call.Got[0]
}

// commit commits in the background.
func (m *mount) commit(n *Node, ops ...fs.Op) <-chan error {
	done := make(chan error, 1)
	tx := m.tx(ops...)
	m.c.mounts.Go(func() {
		r, err := n.Commit(m.c.ctx(), tx)
		if err == nil {
			err = fs.FromCode(r.Err)
		}
		done <- err
	})
	return done
}

func isOpen(done <-chan error) bool {
	select {
	case <-done:
		return false
	default:
		return true
	}
}

func chmod(ino fs.Ino, mode uint32) fs.Op {
	return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: mode, Time: 9}
}

func TestChange_WaitsForTheAckOfWhoCaches(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		a, b := c.mount(), c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		b.hold(fs.LeaseShared, file.Ino)
		done := a.commit(c.leader(), chmod(file.Ino, 0o600))
		r := b.recalled(file.Ino)
		if got, err := c.leader().Getattr(c.ctx(), file.Ino); err != nil || got.Mode != 0o644 || !isOpen(done) {
			t.Errorf("before the ack: mode %o, %v, answered %v", got.Mode, err, !isOpen(done))
		}
		b.beat(b.ack(r))
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if got, err := c.leader().Getattr(c.ctx(), file.Ino); err != nil || got.Mode != 0o600 {
			t.Errorf("after it: mode %o, %v", got.Mode, err)
		}
	})
}

func TestChange_WaitsNoLongerThanUntilTheSessionThatDoesNotAnswerHasEnded(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := shortSessions(t, 1, 500*time.Millisecond, nil)
		b := c.mount()
		a := c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		b.hold(fs.LeaseShared, file.Ino)
		began := time.Now()
		done := a.commit(c.leader(), chmod(file.Ino, 0o600))
		for isOpen(done) && time.Since(began) < 5*time.Second { // both go on beating
			a.beat(fs.Keepalive{})
			b.seq++
			_ = b.st.Send(fs.Keepalive{Seq: b.seq}) // until it is over
			_ = retry.Sleep(c.ctx(), 20*time.Millisecond)
		}
		if d := time.Since(began); d < 500*time.Millisecond {
			t.Errorf("the change took %v: the other could use its lease still", d)
		}
		if got, err := c.leader().Getattr(c.ctx(), file.Ino); err != nil || got.Mode != 0o600 {
			t.Errorf("afterwards: mode %o, %v", got.Mode, err)
		}
		if _, err := c.leader().Pin(c.ctx(), b.Session, file.Ino); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("the session lives: %v", err)
		}
	})
}

// A mount that is cut off does not hear of the end, and goes on using its leases.
func TestChange_WaitsForTheLeasesOfASessionThatAnOperatorHasEnded(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const timeout = time.Second
		c := shortSessions(t, 1, timeout, nil)
		a := c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		heard := time.Now()
		b := c.mount()
		b.hold(fs.LeaseShared, file.Ino)
		term, err := c.leader().leading(c.ctx())
		if err == nil {
			err = term.leader.EndSession(c.ctx(), b.Session)
		}
		if err != nil {
			t.Fatal(err)
		}
		for done := a.commit(c.leader(), chmod(file.Ino, 0o600)); isOpen(done); {
			a.beat(fs.Keepalive{})
			_ = retry.Sleep(c.ctx(), timeout/20)
		}
		if d := time.Since(heard); d < timeout {
			t.Errorf("the change was made %v after the last keepalive, under a valid lease", d)
		}
		if got, err := c.leader().Getattr(c.ctx(), file.Ino); err != nil || got.Mode != 0o600 {
			t.Errorf("afterwards: mode %o, %v", got.Mode, err)
		}
	})
}

// If a mount flushes over a slow link for longer than its session's time-out, it keeps the session
// as long as it reports progress.
func TestChange_WaitsForASessionThatFlushes(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const timeout = time.Second
		c := shortSessions(t, 1, timeout, func(cfg *Config) { cfg.Timings.Operation = time.Minute })
		b, a := c.mount(), c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		b.hold(fs.LeaseShared, file.Ino)
		began := time.Now()
		done := a.commit(c.leader(), chmod(file.Ino, 0o600))
		r := b.recalled(file.Ino)
		for flushed := uint64(1); time.Since(began) < 3*timeout; flushed++ {
			a.beat(fs.Keepalive{})
			b.beat(fs.Keepalive{Flushed: flushed})
			_ = retry.Sleep(c.ctx(), timeout/50)
		}
		if !isOpen(done) {
			t.Fatal("the change did not wait")
		}
		status, err := c.leader().Status(c.ctx())
		if err != nil {
			t.Fatal(err)
		}
		k := slices.IndexFunc(status.Sessions, func(s fs.SessionStatus) bool { return s.ID == b.ID })
		if k < 0 || !status.Sessions[k].Flushing || status.Sessions[k].RecallMillis < timeout.Milliseconds() {
			t.Errorf("operators are told %+v", status.Sessions)
		}
		b.beat(b.ack(r))
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// On a saturated link keepalives may be lost and streams break, while the flush makes progress all
// the time. Then the mount reports it when it attaches.
func TestChange_WaitsForASessionThatFlushesAndMustAttachAgain(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const timeout = time.Second
		c := shortSessions(t, 1, timeout, func(cfg *Config) { cfg.Timings.Operation = time.Minute })
		b, a := c.mount(), c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		b.hold(fs.LeaseShared, file.Ino)
		began := time.Now()
		done := a.commit(c.leader(), chmod(file.Ino, 0o600))
		r := b.recalled(file.Ino)
		held := fs.Held{Leases: []fs.Lease{{Ino: file.Ino, Mode: fs.LeaseShared}}}
		for attached := began; time.Since(began) < 3*timeout; held.Flushed++ {
			a.beat(fs.Keepalive{})
			if time.Since(attached) > timeout/2 { // no keepalive arrives
				attached = time.Now()
				if _, err := c.leader().Attach(c.ctx(), b.Session, held); err != nil {
					t.Fatalf("after %v: %v", time.Since(began), err)
				}
			}
			_ = retry.Sleep(c.ctx(), timeout/50)
		}
		b.attach(held)
		if !isOpen(done) {
			t.Fatal("the change did not wait")
		}
		b.beat(b.ack(r))
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// A read that cannot wait any longer for a mount that makes progress gets an error that makes the
// caller repeat it.
func TestRead_LearnsThatTheHolderIsStillFlushing(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := shortSessions(t, 1, 5*time.Second, func(cfg *Config) { cfg.Timings.Operation = time.Second })
		b, a := c.mount(), c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		b.hold(fs.LeaseExclusive, file.Ino)
		read := make(chan error, 1)
		go func() {
			_, err := c.leader().Getattr(c.ctx(), file.Ino)
			read <- err
		}()
		r := b.recalled(file.Ino)
		b.beat(fs.Keepalive{Flushed: 1})
		b.beat(fs.Keepalive{Flushed: 2})
		if err := <-read; !errors.Is(err, fs.ErrStillFlushing) {
			t.Errorf("the reader is told: %v", err)
		}
		b.beat(b.ack(r))
	})
}

// Data that was flushed before a revocation gives the mount no more time for it.
func TestChange_DoesNotWaitLongerForWhatWasFlushedBefore(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const timeout = time.Second
		c := shortSessions(t, 1, timeout, func(cfg *Config) { cfg.Timings.Operation = time.Minute })
		b, a := c.mount(), c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		b.hold(fs.LeaseShared, file.Ino)
		done := a.commit(c.leader(), chmod(file.Ino, 0o600))
		r := b.recalled(file.Ino)
		for range 3 {
			b.beat(fs.Keepalive{Flushed: 1000})
		}
		status, err := c.leader().Status(c.ctx())
		if err != nil {
			t.Fatal(err)
		}
		if k := slices.IndexFunc(status.Sessions, func(s fs.SessionStatus) bool { return s.ID == b.ID }); k < 0 ||
			status.Sessions[k].Flushing {
			t.Errorf("the leader sees progress: %+v", status.Sessions)
		}
		b.beat(b.ack(r))
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

func TestNewTerm_WaitsForWhatTheSessionsHold(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		a, b := c.mount(), c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		c.untold.Store(true)
		c.stop(c.leader().cfg.ID)
		n := c.leader()
		short, cancel := context.WithTimeout(c.ctx(), 100*time.Millisecond)
		defer cancel()
		if _, err := n.Getattr(short, file.Ino); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a read before anybody has told what he holds: %v", err)
		}
		b.attach(fs.Held{Leases: []fs.Lease{{Ino: file.Ino, Mode: fs.LeaseExclusive}}})
		a.attach(fs.Held{})
		done := a.commit(c.leader(), chmod(file.Ino, 0o600))
		r := b.recalled(file.Ino)
		if !isOpen(done) {
			t.Error("the change did not wait")
		}
		b.beat(b.ack(r))
		if err := <-done; err != nil {
			t.Error(err)
		}
		if term, _ := c.leader().Leader(); b.noticed() != term {
			t.Errorf("notices of term %d, the leader's is %d", b.noticed(), term)
		}
	})
}

// A transaction may be applied after its caller has gone. Until then, no mount may cache what it
// changes.
func TestChange_OfACallerThatHasGoneIsStillOne(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		a, b := c.mount(), c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		n := c.leader()
		hit, release := make(chan struct{}), make(chan struct{})
		var once sync.Once
		c.onStep(n.cfg.ID, "apply.before", func() error {
			once.Do(func() {
				close(hit)
				<-release
			})
			return nil
		})
		ctx, cancel := context.WithCancel(c.ctx())
		tx := a.tx(chmod(file.Ino, 0o600))
		gone := make(chan error, 1)
		go func() {
			_, err := n.Commit(ctx, tx)
			gone <- err
		}()
		<-hit
		cancel()
		if err := <-gone; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if got, err := n.probe().Leases().Read(c.ctx(), b.ID, fs.LeaseShared, file.Ino); err != nil || len(got) > 0 {
			t.Errorf("granted %v, %v", got, err)
		}
		close(release)
		must.Happen(c.t, waitMax, "what was applied can be cached", func() bool {
			ctx, call := b.call(fs.LeaseShared)
			got, err := n.Getattr(ctx, file.Ino)
			return err == nil && got.Mode == 0o600 && len(call.Got) == 1
		})
	})
}

// If a leader has admitted a transaction in its term, that does not count in another term.
func TestChange_IsNotAppliedInAnotherTermThanItWasAdmittedIn(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		a := c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		n := c.leader()
		var once sync.Once
		c.onStep(n.cfg.ID, "lease.begun", func() error {
			once.Do(func() {
				for moved := false; !moved || c.leader() != n; {
					l := c.leader()
					l.transferLeadership()
					moved = moved || c.leader() != n
				}
			})
			return nil
		})
		if _, err := n.Commit(c.ctx(), a.tx(chmod(file.Ino, 0o600))); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("commit: %v", err)
		}
		if got, err := c.leader().Getattr(c.ctx(), file.Ino); err != nil || got.Mode != 0o644 {
			t.Errorf("mode %o, %v", got.Mode, err)
		}
	})
}

func TestBorn_ComeWithTheAnswerThatMadeThemOnly(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		a, b := c.mount(), c.mount()
		file := a.create("f")
		tx := a.tx(file)
		ctx, call := a.call(fs.LeaseExclusive)
		r, err := c.leader().Commit(ctx, tx)
		if err != nil || r.Err != fs.CodeOK || len(call.Got) != 1 || call.Got[0].Ino != file.Ino ||
			call.Got[0].Mode != fs.LeaseExclusive {
			t.Fatalf("%+v, %v, with %+v", r, err, call)
		}
		a.beat(a.ack(fs.Revocation{Ino: file.Ino, Seq: call.Got[0].Seq}))
		must.Happen(c.t, waitMax, "it is given back", func() bool { return c.holds(a.ID, file.Ino) == fs.LeaseNone })
		c.must(c.leader(), b.tx(chmod(file.Ino, 0o600)))
		ctx, call = a.call(fs.LeaseExclusive)
		r, err = c.leader().Commit(ctx, tx) // the answer tells what was there then
		if err != nil || r.Err != fs.CodeOK || len(call.Got) > 0 || c.holds(a.ID, file.Ino) != fs.LeaseNone {
			t.Errorf("sent again: %+v, %v, with %+v", r, err, call)
		}
		ctx, call = a.call(fs.LeaseExclusive)
		next := a.create("f")
		r, err = c.leader().Commit(ctx, a.tx(next))
		if err != nil || r.Err != fs.CodeExist || len(call.Got) > 0 || c.holds(a.ID, next.Ino) != fs.LeaseNone {
			t.Errorf("refused: %+v, %v, with %+v", r, err, call)
		}
	})
}

// holds returns the leases that a session has according to the leader.
func (c *testCluster) holds(s fs.SessionID, ino fs.Ino) fs.LeaseMode {
	manager := c.leader().probe().Leases()
	n, _, _ := manager.Counts(s)
	if n == 0 {
		return fs.LeaseNone
	}
	list, err := manager.Read(c.ctx(), s, fs.LeaseShared, ino)
	if err != nil || len(list) == 0 {
		return fs.LeaseNone
	}
	return list[0].Mode
}

// With a lease, a mount opens files without asking. When it releases the lease, it must have
// reported which files are open.
func TestPins_OfABeatCountBeforeItsAcks(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		a, b := c.mount(), c.mount()
		file := a.create("f")
		c.must(c.leader(), a.tx(file))
		b.beat(fs.Keepalive{})
		b.hold(fs.LeaseShared, file.Ino)
		done := a.commit(c.leader(), &fs.Unlink{Parent: fs.RootIno, Name: "f", Time: 9})
		told := b.ack(b.recalled(file.Ino))
		told.Pins = []fs.Ino{file.Ino}
		b.beat(told)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		a.beat(fs.Keepalive{})
		if c.leader().probe().Reapable(file.Ino) {
			t.Error("what the other has open can be reaped")
		}
	})
}

func TestLookup_AnswersWhatTheNameMeansOnceAllAreLetThrough(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		a, b := c.mount(), c.mount()
		one, two := a.create("one"), a.create("two")
		c.must(c.leader(), a.tx(one, two))
		b.hold(fs.LeaseExclusive, one.Ino)
		n := c.leader()
		ctx, call := a.call(fs.LeaseShared)
		type found struct {
			attr fs.Attr
			err  error
		}
		done := make(chan found, 1)
		c.mounts.Go(func() {
			got, err := n.Lookup(ctx, fs.RootIno, "one")
			done <- found{got, err}
		})
		r := b.recalled(one.Ino) // by the lookup, to shared
		if r.To != fs.LeaseShared {
			t.Errorf("recalled: %+v", r)
		}
		dir := a.ack(fs.Revocation{Ino: fs.RootIno, Seq: c.seqOf(a.ID, fs.RootIno)})
		// The lookup has given session a a lease on the directory, which blocks the rename. So release it.
		// Wait for that call at the end, because it would fail if the node closed first.
		var acking sync.WaitGroup
		defer acking.Wait()
		acking.Go(func() { a.beat(dir) })
		// Session b has an exclusive lease on the file "one", and replaces it.
		c.must(n, b.tx(&fs.Rename{Parent: fs.RootIno, Name: "two", NewParent: fs.RootIno, NewName: "one", Time: 9}))
		b.beat(b.ack(r))
		got := <-done
		if got.err != nil || got.attr.Ino != two.Ino {
			t.Errorf("found %+v, %v", got.attr, got.err)
		}
		if !slices.ContainsFunc(call.Got, func(l fs.Lease) bool { return l.Ino == two.Ino && l.Mode == fs.LeaseShared }) {
			t.Errorf("with %+v", call.Got)
		}
	})
}

// seqOf returns the number of a session's lease.
func (c *testCluster) seqOf(s fs.SessionID, ino fs.Ino) uint64 {
	c.t.Helper()
	list, err := c.leader().probe().Leases().Read(c.ctx(), s, fs.LeaseShared, ino)
	if err != nil || len(list) != 1 {
		c.t.Fatalf("session %d has %v, %v", s, list, err)
	}
	return list[0].Seq
}

func TestReads_GrantNothingOfWhatIsNotThere(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		a := c.mount()
		n := c.leader()
		ctx, call := a.call(fs.LeaseExclusive)
		_, errLookup := n.Lookup(ctx, fs.RootIno, "none")
		_, errGetattr := n.Getattr(ctx, 999)
		_, errReaddir := n.Readdir(ctx, 999, 0, 10)
		for _, err := range []error{errLookup, errGetattr, errReaddir} {
			if !errors.Is(err, fs.ErrNotExist) {
				t.Error(err)
			}
		}
		if leases, _, _ := n.probe().Leases().Counts(a.ID); leases > 0 || len(call.Got) > 0 {
			t.Errorf("%d leases, %v", leases, call.Got)
		}
	})
}

func TestReaddir_ComesWithLeasesOnAllThatItLists(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		a, b := c.mount(), c.mount()
		one, two := a.create("one"), a.create("two")
		c.must(c.leader(), a.tx(one, two))
		b.hold(fs.LeaseShared, two.Ino)
		ctx, call := a.call(fs.LeaseExclusive)
		list, err := c.leader().Readdir(ctx, fs.RootIno, 0, 10)
		if err != nil || len(list.Entries) != 2 {
			t.Fatal(list, err)
		}
		modes := map[fs.Ino]fs.LeaseMode{}
		for _, l := range call.Got {
			modes[l.Ino] = l.Mode
		}
		if len(modes) != 3 || modes[fs.RootIno] != fs.LeaseExclusive || modes[one.Ino] != fs.LeaseExclusive ||
			modes[two.Ino] != fs.LeaseShared {
			t.Errorf("granted %v", modes)
		}
	})
}

func TestLeases_AreForLiveSessionsAndTheirOwners(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		a := c.mount()
		n := c.leader()
		bob := fs.Owner{Name: "bob", Role: "client"}
		ctx, _ := a.call(fs.LeaseShared)
		if err := n.CloseSession(c.ctx(), a.Session); err != nil {
			t.Fatal(err)
		}
		if _, err := n.Getattr(ctx, fs.RootIno); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("under a session that has ended: %v", err)
		}
		s, err := n.OpenSession(fs.WithCaller(c.ctx(), fs.Caller{Owner: bob}), fs.Mount{})
		if err != nil {
			t.Fatal(err)
		}
		call := &fs.LeaseCall{Session: s.ID, Epoch: s.Epoch, Want: fs.LeaseShared}
		ctx = fs.WithCaller(fs.WithLeases(c.ctx(), call), fs.Caller{Owner: fs.Owner{Name: "eve", Role: "client"}})
		if _, err := n.Getattr(ctx, fs.RootIno); !errors.Is(err, fs.ErrPermission) || len(call.Got) > 0 {
			t.Errorf("under somebody else's session: %v, with %v", err, call.Got)
		}
	})
}
