package statedb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	badger "github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/raftmeta/internal/testfiles"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/snapshot"
	"dfs/raftmeta/storage/internal/storagetest"
)

func dbConfig(fail func(error)) *ondisk.Config {
	return &ondisk.Config{Logger: slog.New(slog.DiscardHandler), Keys: storagetest.Keys, MemtableBytes: 1 << 20, Fail: fail}
}

func openTestDB(t *testing.T, dir string) (*StateDB, bool) {
	t.Helper()
	s, fresh, err := Open(dir, dbConfig(func(error) {}), storagetest.VerifyAtOpen)
	if err != nil {
		t.Fatal(err)
	}
	return s, fresh
}

// put writes one key at an index.
func put(t *testing.T, s *StateDB, index uint64, key, value string) {
	t.Helper()
	o := state.NewOverlay(state.NewMemory())
	if err := errors.Join(o.Set([]byte(key), []byte(value)), s.Write(o, Position{Index: index, Term: 1}, nil)); err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, s *StateDB, key string) string {
	t.Helper()
	view, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	v, err := view.reader.Get([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	return string(v)
}

// crash returns a copy of the directory as it would be if the process were killed now.
func crash(t *testing.T, s *StateDB) string {
	t.Helper()
	return testfiles.CopyDir(t, s.dir)
}

// After a crash the logs of memtables must not be used, whatever is left of them.
func TestStateDB_HasAllChangesOnlyAfterACleanClose(t *testing.T) {
	s, fresh := openTestDB(t, filepath.Join(t.TempDir(), "[a]*"))
	if !fresh {
		t.Error("an empty state is not reported as fresh")
	}
	put(t, s, 5, "a", "1")
	crashed := filepath.Join(t.TempDir(), "[a]*")
	if err := os.Rename(crash(t, s), crashed); err != nil {
		t.Fatal(err)
	}
	r, fresh := openTestDB(t, crashed)
	if v := get(t, r, "a"); !fresh || v != "" {
		t.Errorf("after a crash the state is fresh: %v; the value is %q", fresh, v)
	}
	if err := errors.Join(r.Close(), s.Close()); err != nil {
		t.Fatal(err)
	}
	r, fresh = openTestDB(t, s.dir)
	if fresh || get(t, r, "a") != "1" || r.Applied() != 5 {
		t.Errorf("after Close: fresh: %v, value %q, index %d", fresh, get(t, r, "a"), r.Applied())
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

func TestStateDB_UnreadableCurrentIsRebuilt(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	put(t, s, 5, "a", "1")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "{", `{"Format":1,"Name":"../x","Phase":"closed"}`,
		`{"Format":5,"Name":"db-1","Phase":"closed"}`} {
		if err := os.WriteFile(filepath.Join(s.dir, currentFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r, fresh := openTestDB(t, s.dir)
		if !fresh || r.Applied() != 0 {
			t.Errorf("the state is used although CURRENT is %q", text)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A change that is too large for one Badger transaction must still be atomic, for readers and after
// a crash.
func TestStateDB_LargeChangeIsAllOrNothing(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	put(t, s, 1, "k0000000", "old")
	before, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer before.Close()
	o := state.NewOverlay(state.NewMemory())
	keys := int(s.live.db.MaxBatchCount()) * 3
	for i := range keys {
		if err := o.Set(fmt.Appendf(nil, "k%07d", i), []byte("new")); err != nil {
			t.Fatal(err)
		}
	}
	var torn string
	w := s.newBatch(s.live, Position{Index: 2, Term: 1}, nil)
	if err := o.Flush(w); err != nil {
		t.Fatal(err)
	}
	if !w.torn {
		t.Fatal("the change fits into one transaction: the test needs more keys")
	}
	if get(t, s, "k0000000") != "old" || get(t, s, "k0000005") != "" {
		t.Error("a reader sees a part of the change")
	}
	torn = crash(t, s)
	if err := w.commit(); err != nil {
		t.Fatal(err)
	}
	if err := s.writeCurrent(s.live, phaseOpen); err != nil {
		t.Fatal(err)
	}
	s.publish(s.live, w.to)
	if get(t, s, "k0000000") != "new" || get(t, s, fmt.Sprintf("k%07d", keys-1)) != "new" {
		t.Error("the change is missing")
	}
	if v, _ := before.reader.Get([]byte("k0000000")); string(v) != "old" {
		t.Errorf("a read view from before the change reads %q, want \"old\"", v)
	}
	r, fresh := openTestDB(t, torn)
	defer func() { _ = r.Close() }()
	if !fresh {
		t.Error("a database with a part of a change is used after a crash")
	}
}

func TestStateDB_WriteSplitsByItself(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	o := state.NewOverlay(state.NewMemory())
	keys := int(s.live.db.MaxBatchCount()) * 2
	for i := range keys {
		if err := o.Set(fmt.Appendf(nil, "k%07d", i), []byte("v")); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Write(o, Position{Index: 3, Term: 1}, nil); err != nil {
		t.Fatal(err)
	}
	if get(t, s, fmt.Sprintf("k%07d", keys-1)) != "v" || s.Applied() != 3 {
		t.Error("the change is missing")
	}
	cur, err := readCurrent(s.dir)
	if err != nil || cur.Phase != phaseOpen {
		t.Errorf("after the write CURRENT is %+v (%v), want the phase open", cur, err)
	}
}

func dumpOf(t *testing.T, m state.Reader, at Position) io.Reader {
	t.Helper()
	var buf bytes.Buffer
	if err := snapshot.WriteDump(&buf, m, at); err != nil {
		t.Fatal(err)
	}
	return &buf
}

func TestStateDB_RestoreIsAtomic(t *testing.T) {
	errStop := errors.New("stop")
	for _, step := range []string{"restore.pair", "restore.filled", ""} {
		s, _ := openTestDB(t, t.TempDir())
		put(t, s, 5, "old", "1")
		if err := s.persist(t.Context(), s.live, 5); err != nil {
			t.Fatal(err)
		}
		var crashed string
		s.faults = func(at string) error {
			if at == step {
				crashed = crash(t, s)
				return errStop
			}
			return nil
		}
		next, err := s.Load(dumpOf(t, storagetest.Memory(t, 100), Position{Index: 9, Term: 2}))
		if step == "" {
			if err == nil {
				err = next.Install()
			}
			crashed = crash(t, s)
		}
		if (err != nil) != (step != "") {
			t.Fatalf("load and install, stopped at %q: %v", step, err)
		}
		for _, db := range []*StateDB{s, mustReopen(t, crashed)} {
			done := step == ""
			if (get(t, db, "old") == "1") == done || (get(t, db, "k000005") != "") != done {
				t.Errorf("stopped at %q: the state is neither the old one nor the new one", step)
			}
			if names, _ := db.databaseNames(); len(names) > 2 {
				t.Errorf("databases were not deleted: %v", names)
			}
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

func mustReopen(t *testing.T, dir string) *StateDB {
	s, fresh := openTestDB(t, dir)
	if fresh {
		t.Error("the state is empty after a crash")
	}
	return s
}

func TestStateDB_ReadersKeepTheirReadViewOverAReplacement(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	put(t, s, 5, "old", "1")
	view, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	next, err := s.Load(dumpOf(t, storagetest.Memory(t, 3), Position{Index: 9, Term: 2}))
	if err != nil {
		t.Fatal(err)
	}
	if err := next.Install(); err != nil {
		t.Fatal(err)
	}
	if v, err := view.reader.Get([]byte("old")); string(v) != "1" || err != nil {
		t.Errorf("the old read view reads %q (%v), want \"1\"", v, err)
	}
	if get(t, s, "k000001") == "" {
		t.Error("the new state is not in use")
	}
	view.Close()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if names, _ := s.databaseNames(); len(names) != 1 {
		t.Errorf("the old database was not deleted: %v", names)
	}
	if _, err := s.Read(); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("a read after Close: %v, want %v", err, fs.ErrClosed)
	}
}

// flatten removes all versions that nobody can read. Flatten starts and stops the compactors, too.
func flatten(t *testing.T, s *StateDB) {
	t.Helper()
	if err := s.live.db.Flatten(1); err != nil {
		t.Fatal(err)
	}
}

// Versions that nobody can read any more must be deleted, so that a key that is written often does
// not fill the disk.
func TestStateDB_ForgetsOldVersions(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	value := string(bytes.Repeat([]byte("x"), 4000))
	for i := range uint64(6000) { // 24 MB of versions
		put(t, s, i+1, "counter", value)
	}
	flatten(t, s)
	lsm, vlog := int64(0), int64(0)
	for _, table := range s.live.db.Tables() {
		lsm += int64(table.OnDiskSize)
	}
	if lsm+vlog > 4<<20 {
		t.Errorf("%d bytes are kept for one value of 4000 bytes", lsm)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// Versions that an open read view reads must be kept.
func TestStateDB_KeepsVersionsThatAreBeingRead(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	put(t, s, 1, "counter", "first")
	view, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	value := string(bytes.Repeat([]byte("x"), 4000))
	for i := range uint64(3000) {
		put(t, s, i+2, "counter", value)
	}
	flatten(t, s)
	if v, err := view.reader.Get([]byte("counter")); string(v) != "first" || err != nil {
		t.Errorf("an open read view reads %.10q (%v), want \"first\"", v, err)
	}
	view.Close()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// Badger accepts entries for a transaction that it then refuses to commit, if a few long values
// nearly fill it and the timestamp has many digits.
func TestStateDB_WritesChangesThatNearlyFillABatch(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	index, limit := uint64(1e18), int(s.live.db.MaxBatchSize())
	for n := limit - 250; n < limit-80; n += 10 {
		index++
		put(t, s, index, "k", strings.Repeat("v", n))
		if got := get(t, s, "k"); len(got) != n {
			t.Fatalf("wrote %d bytes, read %d", n, len(got))
		}
	}
}

// If this test fails, batchWriter can leave the counting to Badger.
func TestLibrary_AcceptsATransactionThatItCannotCommit(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	db := s.live.db
	for n := db.MaxBatchSize() - 1; n > db.MaxBatchSize()-100; n-- {
		txn := db.NewTransactionAt(1e18, true)
		if txn.Set([]byte("k"), make([]byte, n)) == nil && errors.Is(txn.CommitAt(1e18, nil), badger.ErrTxnTooBig) {
			return
		}
		txn.Discard()
	}
	t.Error("Badger commits each transaction whose entries it has accepted")
}

// If this test fails, persist, and flush in package badgerstore, may be able to use the new call.
func TestLibrary_HasNoCallToFlush(t *testing.T) {
	for m := range reflect.TypeFor[*badger.DB]().Methods() {
		if strings.Contains(m.Name, "Flush") {
			t.Errorf("Badger has the method %s", m.Name)
		}
	}
}
