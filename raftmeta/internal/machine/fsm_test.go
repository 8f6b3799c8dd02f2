package machine

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/changes"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/raftmeta/storage"
)

func openTestStorage(t *testing.T, dir string) *storage.Store {
	t.Helper()
	s, err := storage.Open(storage.Config{Dir: dir, Keys: testKeys(dir), Logger: slog.New(slog.DiscardHandler),
		SegmentBytes:  64 << 10,
		MemtableBytes: 1 << 20, Fail: func(error) {}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newTestFSM(t *testing.T, s *storage.StateDB) (*FSM, *error) {
	t.Helper()
	var failure error
	return New(t.Context(), Config{DB: s, Progress: &Progress{}, Checkpoints: &consensus.Checkpoints{},
		Feed: changes.NewFeed(), Logger: slog.New(slog.DiscardHandler),
		Synced: func(uint64) error { return nil }, Fail: func(err error) { failure = err },
		Decided: func(uint64, command.Command, *state.Reply) {}, Restored: func() {},
		Reached: func(storage.Position, ...storage.TermChange) error { return nil },
		Newest:  func() ([]*raft.SnapshotMeta, error) { return nil, nil }, Awaited: func() bool { return true }}), &failure
}

func entryOf(index uint64, cmds ...command.Command) *raft.Log {
	var b command.Batch
	for _, c := range cmds {
		b = append(b, command.EncodeTagged(c))
	}
	return &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: command.EncodeBatch(b)}
}

// The state machine must return the same answers and produce the same state on Badger as on a
// sorted map, in whatever batches and groups the log is applied, and across restarts.
func TestFSM_OnBadgerEqualsOnMemory(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	gen := statetest.NewGenerator(rng.IntN)
	memory := state.NewMemory()
	dir := t.TempDir()
	s := openTestStorage(t, dir)
	f, failure := newTestFSM(t, s.State)
	var logs []*raft.Log
	var want []state.Reply
	index := uint64(0)
	for range 250 {
		index++
		var cmds []command.Command
		for range 1 + rng.IntN(6) {
			cmd := gen.Next()
			reply, err := state.Apply(memory, index, cmd)
			if err != nil {
				t.Fatal(err)
			}
			gen.Observe(cmd, reply)
			cmds, want = append(cmds, cmd), append(want, reply)
		}
		logs = append(logs, entryOf(index, cmds...))
		if rng.IntN(4) == 0 {
			index++
			logs = append(logs, &raft.Log{Index: index, Term: 1, Type: raft.LogConfiguration,
				Data: raft.EncodeConfiguration(raft.Configuration{})})
		}
	}
	var got []state.Reply
	for len(logs) > 0 {
		n := min(1+rng.IntN(20), len(logs))
		for _, r := range f.ApplyBatch(logs[:n]) {
			a := r.(*Applied)
			if a.Err != nil {
				t.Fatal(a.Err)
			}
			got = append(got, a.Replies...)
		}
		logs = logs[n:]
		if rng.IntN(10) == 0 { // a restart
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s = openTestStorage(t, dir)
			f.cfg.DB = s.State
		}
	}
	defer func() { _ = s.Close() }()
	if *failure != nil || len(got) != len(want) {
		t.Fatalf("%d answers, want %d; failure %v", len(got), len(want), *failure)
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Fatalf("answer %d: %+v, want %+v", i, got[i], want[i])
		}
	}
	snap, err := s.State.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	wantDigest, _ := state.Digest(memory)
	if d, err := state.Digest(snap.Reader()); d != wantDigest || err != nil {
		t.Errorf("the digests differ (%v)", err)
	}
	if err := snap.Dump(io.Discard); err != nil { // compares the state with its checksum
		t.Error(err)
	}
	if at, _ := f.cfg.Progress.Now(); at != index {
		t.Errorf("applied up to %d of %d", at, index)
	}
}

func TestFSM_SkipsWhatTheDatabaseHasApplied(t *testing.T) {
	s := openTestStorage(t, t.TempDir())
	f, _ := newTestFSM(t, s.State)
	init := testInit()
	logs := []*raft.Log{entryOf(1, &init), entryOf(2, &command.OpenSession{}), entryOf(3, &command.OpenSession{})}
	f.ApplyBatch(logs)
	f.ApplyBatch(logs) // as when the log is replayed after a restart
	sessions, nextAnswer := 0, f.ApplyBatch([]*raft.Log{entryOf(4, &command.OpenSession{})})[0].(*Applied)
	snap, err := s.State.Read()
	if err != nil {
		t.Fatal(err)
	}
	list, err := snap.Sessions()
	sessions = len(list)
	snap.Close()
	if err != nil || sessions != 3 || nextAnswer.Replies[0].Session.ID != 3 {
		t.Errorf("%d sessions after three were opened, the last is %d, %v", sessions, nextAnswer.Replies[0].Session.ID, err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// A follower applies entries a little later than Raft passes them on. Nobody must miss them.
func TestFollower_AppliesWhatItHasPostponed(t *testing.T) {
	s := openTestStorage(t, t.TempDir())
	defer func() { _ = s.Close() }()
	f, _ := newTestFSM(t, s.State)
	awaited := false
	f.cfg.Awaited = func() bool { return awaited }
	index := uint64(0)
	pass := func(cmd command.Command) any {
		index++
		return f.ApplyBatch([]*raft.Log{entryOf(index, cmd)})[0]
	}
	init := testInit()
	pass(&init)
	pass(&command.OpenSession{})
	if err := f.cfg.Progress.Wait(t.Context(), index); err != nil { // without any further entry
		t.Fatal(err)
	}

	pass(&command.OpenSession{})
	snap, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if got := snap.(*fsmSnapshot).snap.Index; got != index {
		t.Errorf("a snapshot ends at entry %d of %d", got, index)
	}
	snap.Release()

	pass(&command.OpenSession{})
	awaited = true // the node leads now
	if a := pass(&command.OpenSession{}).(*Applied); a.Err != nil || a.Replies[0].Session.ID != 4 {
		t.Errorf("the fourth session is %+v", a)
	}

	awaited = false
	for range postponeEntries {
		pass(&command.OpenSession{})
	}
	f.ApplyPostponed()
	if got := s.State.Applied(); got != index {
		t.Errorf("applied up to entry %d of %d", got, index)
	}
}

func TestFSM_StopsAtWhatItDoesNotKnow(t *testing.T) {
	newer := []byte{2, 0}
	for name, bad := range map[string]*raft.Log{
		"batch version": {Index: 2, Term: 1, Type: raft.LogCommand, Data: newer},
		"command kind":  {Index: 2, Term: 1, Type: raft.LogCommand, Data: command.EncodeBatch(command.Batch{{0x7f}})},
		"rubbish":       {Index: 2, Term: 1, Type: raft.LogCommand, Data: command.EncodeBatch(command.Batch{{1, 2, 3}})},
		"operation kind": {Index: 2, Term: 1, Type: raft.LogCommand,
			Data: command.EncodeBatch(command.Batch{{1, 1, 1, 1, 1, 1, 0x7f}})},
	} {
		t.Run(name, func(t *testing.T) {
			s := openTestStorage(t, t.TempDir())
			defer func() { _ = s.Close() }()
			f, failure := newTestFSM(t, s.State)
			init := testInit()
			responses := f.ApplyBatch([]*raft.Log{entryOf(1, &init), bad, entryOf(3, &command.OpenSession{})})
			if *failure == nil {
				t.Fatal("the node was not stopped")
			}
			if err := responses[2].(*Applied).Err; err == nil {
				t.Error("an entry behind the unknown one was applied")
			}
			if r := f.ApplyBatch([]*raft.Log{entryOf(4, &command.OpenSession{})})[0].(*Applied); r.Err == nil {
				t.Error("a later batch was applied")
			}
			if s.State.Applied() >= 2 {
				t.Errorf("the database says that it has applied %d", s.State.Applied())
			}
			if _, err := f.Snapshot(); err == nil {
				t.Error("a snapshot can be taken of a state with a hole")
			}
		})
	}
}

func TestFSM_RefusesABatchOfAnotherTerm(t *testing.T) {
	s := openTestStorage(t, t.TempDir())
	defer func() { _ = s.Close() }()
	f, failure := newTestFSM(t, s.State)
	init := testInit()
	late := entryOf(2, &command.OpenSession{})
	late.Extensions = EncodeTerm(8)
	late.Term = 9
	r := f.ApplyBatch([]*raft.Log{entryOf(1, &init), late})
	if a := r[1].(*Applied); a.Err != nil || a.Replies[0].Err != fs.CodeUnavailable || *failure != nil {
		t.Errorf("a batch made for term 8 in term 9: %+v", a)
	}
	late.Index, late.Term = 3, 8
	if a := f.ApplyBatch([]*raft.Log{late})[0].(*Applied); a.Replies[0].Err != fs.CodeOK {
		t.Errorf("a batch in its own term: %+v", a)
	}
}

func TestFSM_StoreFailureStopsTheNode(t *testing.T) {
	errDisk := errors.New("disk")
	s := openTestStorage(t, t.TempDir())
	defer func() { _ = s.Close() }()
	f, failure := newTestFSM(t, s.State)
	f.cfg.Faults = func(step string) error {
		if step == "apply.before" {
			return errDisk
		}
		return nil
	}
	init := testInit()
	r := f.ApplyBatch([]*raft.Log{entryOf(1, &init)})[0].(*Applied)
	if !errors.Is(*failure, errDisk) || !errors.Is(r.Err, errDisk) || s.State.Applied() != 0 {
		t.Errorf("failure %v, answer %v, applied %d", *failure, r.Err, s.State.Applied())
	}
}

// Raft takes the entries for applied whatever the FSM answers, and would give a snapshot their
// index.
func TestFSM_AfterAFailedWriteOfTheLog_TakesNoSnapshot(t *testing.T) {
	errDisk := errors.New("disk")
	s := openTestStorage(t, t.TempDir())
	defer func() { _ = s.Close() }()
	f, _ := newTestFSM(t, s.State)
	init := testInit()
	f.ApplyBatch([]*raft.Log{entryOf(1, &init)})
	f.cfg.Synced = func(uint64) error { return errDisk }
	if r := f.ApplyBatch([]*raft.Log{entryOf(2, &command.OpenSession{})})[0].(*Applied); !errors.Is(r.Err, errDisk) {
		t.Errorf("the answer is %v", r.Err)
	}
	snap, err := f.Snapshot()
	if !errors.Is(err, errDisk) {
		t.Errorf("a snapshot of a state that lacks an entry: %v", err)
	}
	if err == nil {
		snap.Release()
	}
}

// The largest allowed transaction must succeed, although it needs several database transactions.
func TestFSM_AppliesTheLargestTransaction(t *testing.T) {
	s := openTestStorage(t, t.TempDir()) // a table of 1 MiB takes 150 KiB in a transaction
	defer func() { _ = s.Close() }()
	f, _ := newTestFSM(t, s.State)
	init := testInit()
	open := f.ApplyBatch([]*raft.Log{entryOf(1, &init), entryOf(2, &command.OpenSession{})})[1].(*Applied).Replies[0].Session
	inos := f.ApplyBatch([]*raft.Log{entryOf(3, &command.AllocInos{Session: open.ID, Epoch: open.Epoch,
		N: 5000})})[0].(*Applied).Replies[0].Inos
	tx := &command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: open.ID, Seq: 1}, Epoch: open.Epoch, Done: 1, Replicas: 3}}
	names := make([]byte, 200)
	for i := range names {
		names[i] = 'x'
	}
	for i := range fs.TxOpsMax {
		tx.Ops = append(tx.Ops, &fs.Create{Parent: fs.RootIno, Name: string(names) + string(rune(0x4e00+i)),
			Ino:  inos.From + fs.Ino(i),
			Type: fs.TypeRegular, Mode: 0o644, Time: 1})
	}
	a := f.ApplyBatch([]*raft.Log{entryOf(4, tx)})[0].(*Applied)
	if a.Err != nil || a.Replies[0].Tx == nil || a.Replies[0].Tx.Err != fs.CodeOK {
		t.Fatalf("%+v", a)
	}
	snap, err := s.State.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	if stats, err := snap.Stats(); stats.Inodes != fs.TxOpsMax+1 || err != nil {
		t.Errorf("%d inodes, %v", stats.Inodes, err)
	}
}

// The majority's state after an entry may arrive late. It must not be compared with the state that
// has replaced the wrong one.
func TestRestore_ForgetsWhatTheOldStateWas(t *testing.T) {
	s := openTestStorage(t, t.TempDir())
	f, _ := newTestFSM(t, s.State)
	f.cfg.Checkpoints.Add(checkpointAt(512, 1, 1))
	other := openTestStorage(t, t.TempDir())
	defer func() { _ = other.Close() }()
	o := state.NewOverlay(state.NewMemory())
	if err := errors.Join(o.Set([]byte("key"), []byte("value")),
		other.State.Write(o, storage.Position{Index: 900, Term: 2}, nil)); err != nil {
		t.Fatal(err)
	}
	snap, err := other.State.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	var dump bytes.Buffer
	if err := errors.Join(snap.Dump(&dump), f.Restore(io.NopCloser(&dump))); err != nil {
		t.Fatal(err)
	}
	if _, ok := f.cfg.Checkpoints.After(512); ok {
		t.Error("it answers for the old state")
	}
	if _, ok := f.cfg.Checkpoints.After(900); !ok {
		t.Error("it does not answer for the new one")
	}
}

// fullSink is a snapshot on a disk without space.
type fullSink struct{ raft.SnapshotSink }

func (fullSink) Write([]byte) (int, error) { return 0, fs.ErrNoSpace }

func TestPersist_ReportsThatTheSnapshotIsIncomplete(t *testing.T) {
	s := openTestStorage(t, t.TempDir())
	defer func() { _ = s.Close() }()
	f, _ := newTestFSM(t, s.State)
	f.ApplyBatch([]*raft.Log{entryOf(1, &command.Init{Cluster: "c", Replicas: 1, MinReplicas: 1, InlineMax: 4096,
		SessionTimeout: 1000})})
	snap, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Release()
	if err := snap.Persist(fullSink{}); !errors.Is(err, fs.ErrNoSpace) {
		t.Errorf("got %v, want %v", err, fs.ErrNoSpace)
	}
}

func TestFSM_StopsAtAFeatureLevelThatItDoesNotKnow(t *testing.T) {
	first := []*raft.Log{entryOf(1, &command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1, SessionTimeout: 1},
		&command.RaiseLevel{Level: state.NewestLevel})}
	s := openTestStorage(t, t.TempDir())
	defer func() { _ = s.Close() }()
	f, failure := newTestFSM(t, s.State)
	if a := f.ApplyBatch(first)[0].(*Applied); a.Err != nil {
		t.Fatal(a.Err)
	}
	a := f.ApplyBatch([]*raft.Log{entryOf(2, &command.RaiseLevel{Level: state.NewestLevel + 1})})[0].(*Applied)
	if !errors.Is(a.Err, state.ErrTooOld) || !errors.Is(*failure, state.ErrTooOld) {
		t.Errorf("a log entry with a newer level: %v; the node stops with %v", a.Err, *failure)
	}

	raiseTooFar(t, s.State)
	snap, err := s.State.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	var dump bytes.Buffer
	if err := snap.Dump(&dump); err != nil {
		t.Fatal(err)
	}
	other := openTestStorage(t, t.TempDir())
	defer func() { _ = other.Close() }()
	f, failure = newTestFSM(t, other.State)
	if err := f.Restore(io.NopCloser(&dump)); !errors.Is(err, state.ErrTooOld) || !errors.Is(*failure, state.ErrTooOld) {
		t.Errorf("a snapshot with a newer level: %v; the node stops with %v", err, *failure)
	}
}

// raiseTooFar changes a state as if a newer version of dfs had raised its feature level.
func raiseTooFar(t *testing.T, s *storage.StateDB) {
	t.Helper()
	snap, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	const counters = "!counters"
	value, err := snap.Reader().Get([]byte(counters))
	if err != nil || value[0] != 2 || value[len(value)-1] != state.NewestLevel {
		t.Fatalf("the counters are %x, %v; the feature level should be the last byte", value, err)
	}
	value = bytes.Clone(value)
	value[len(value)-1]++
	o := state.NewOverlay(snap.Reader())
	if err := errors.Join(o.Set([]byte(counters), value), s.Write(o, snap.Position, nil)); err != nil {
		t.Fatal(err)
	}
}

func testInit() command.Init {
	return command.Init{Cluster: "test-cluster", Time: fs.TimeOf(time.Now()), Replicas: 3, MinReplicas: 2,
		InlineMax: 4096, SessionTimeout: 60_000}
}

// checkpointAt is a state of one key.
func checkpointAt(index, term, sum uint64) storage.Checkpoint {
	return storage.Checkpoint{Position: storage.Position{Index: index, Term: term},
		StateChecksum: storage.StateChecksum{Keys: 1, Sum: sum}}
}

// A snapshot that was taken during a replay would have the index of the replay, but contain later
// changes.
func TestFSM_TakesNoSnapshotDuringAReplay(t *testing.T) {
	s := openTestStorage(t, t.TempDir())
	defer func() { _ = s.Close() }()
	f, _ := newTestFSM(t, s.State)
	init := testInit()
	logs := []*raft.Log{entryOf(1, &init), entryOf(2, &command.OpenSession{}), entryOf(3, &command.OpenSession{})}
	f.ApplyBatch(logs)
	again, _ := newTestFSM(t, s.State) // restarted: the state has all of it, and Raft begins anew
	for n := range logs {
		if snap, err := again.Snapshot(); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("after %d of %d entries: %v", n, len(logs), err)
			snap.Release()
		}
		again.ApplyBatch(logs[n : n+1])
	}
	snap, err := again.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	snap.Release()
}
