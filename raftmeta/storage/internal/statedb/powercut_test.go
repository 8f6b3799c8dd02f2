package statedb

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/storagetest"
	"dfs/test/must"
)

// powerCut returns a copy of the directory as it may be after a power cut: of what was not synced,
// the logs of memtables, any part is lost. Here that is the first half of each one. The test in
// test/chaos cuts the power of a real filesystem.
func powerCut(t *testing.T, s *StateDB) string {
	t.Helper()
	var dir string
	for before := []string(nil); ; { // Badger may write and delete tables during the copy
		now, err := filepath.Glob(filepath.Join(s.dir, "*", "*"))
		if err != nil {
			t.Fatal(err)
		}
		// A table that was copied half written must not be in a manifest that was copied later.
		for _, manifest := range must.Get(filepath.Glob(filepath.Join(s.dir, "*", "MANIFEST"))) {
			now = append(now, string(must.Get(os.ReadFile(manifest))))
		}
		if dir != "" && slices.Equal(now, before) {
			break
		}
		before, dir = now, crash(t, s)
	}
	logs, err := filepath.Glob(filepath.Join(dir, "*", "*.mem"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("the memtables have the logs %v, %v", logs, err)
	}
	for _, log := range logs {
		f, err := os.OpenFile(log, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt(make([]byte, 512<<10), 0)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// checkPrefix checks that the state has exactly what numbered had written up to the entry that it
// says.
func checkPrefix(t *testing.T, s *StateDB) {
	t.Helper()
	view, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	if seen := checksumOf(t, view); seen != view.StateChecksum || seen.Keys != view.Index {
		t.Errorf("the state has the checksum %v, want %v with %d keys", seen, view.StateChecksum, view.Index)
	}
	if v := get(t, s, fmt.Sprintf("k%06d", view.Index)); len(v) == 0 {
		t.Errorf("entry %d is applied, but its key is missing", view.Index)
	}
}

// numbered writes one key for each log entry.
func numbered(t *testing.T, s *StateDB, from, to uint64) {
	t.Helper()
	value := strings.Repeat("x", 2000)
	for i := from; i <= to; i++ {
		put(t, s, i, fmt.Sprintf("k%06d", i), value)
	}
}

func TestPowerCut_LeavesTheStateAfterAnEarlierEntry(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	last := uint64(0)
	for round := range 4 {
		numbered(t, s, last+1, last+1500) // three memtables
		last += 1500
		must.Happen(t, time.Minute, "Badger writes its first table", func() bool { return s.live.tablesEnd() > 0 })
		r, fresh := openTestDB(t, powerCut(t, s))
		if fresh || r.Applied() == 0 || r.Applied() > last {
			t.Errorf("round %d: the state is fresh: %v; it ends at entry %d of %d", round, fresh, r.Applied(), last)
		}
		checkPrefix(t, r)
		numbered(t, r, r.Applied()+1, last+1) // the log is replayed
		again, fresh := openTestDB(t, powerCut(t, r))
		if fresh {
			t.Error("the state is empty after a second power cut")
		}
		checkPrefix(t, again)
		if err := errors.Join(again.Close(), r.Close()); err != nil {
			t.Error(err)
		}
	}
}

func TestPowerCut_KeepsWhatASnapshotHas(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	for _, last := range []uint64{3, 700} {
		numbered(t, s, s.Applied()+1, last)
		view, err := s.Read()
		if err != nil {
			t.Fatal(err)
		}
		numbered(t, s, last+1, last+5)
		if err := view.Persist(t.Context()); err != nil {
			t.Fatal(err)
		}
		view.Close()
		r, fresh := openTestDB(t, powerCut(t, s))
		if fresh || r.Applied() < last {
			t.Errorf("the state is fresh: %v; it ends at entry %d, want at least %d", fresh, r.Applied(), last)
		}
		checkPrefix(t, r)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
}

// A change in several transactions may be in the tables only in part. Soon after it, all of it is.
func TestPowerCut_DoesNotLeaveAPartOfAnEntry(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	large := func(at uint64) *state.Overlay {
		o := state.NewOverlay(state.NewMemory())
		for i := range int(s.live.db.MaxBatchCount()) * 8 {
			if err := o.Set(fmt.Appendf(nil, "k%07d", i), bytes.Repeat([]byte{byte(at)}, 200)); err != nil {
				t.Fatal(err)
			}
		}
		return o
	}
	put(t, s, 1, "old", "1")
	if err := s.persist(t.Context(), s.live, 1); err != nil {
		t.Fatal(err)
	}
	w := s.newBatch(s.live, Position{Index: 5, Term: 1}, nil) // like Write, but without persistSoon
	if err := errors.Join(large(5).Flush(w), w.commit(), s.writeCurrent(s.live, phaseOpen)); err != nil {
		t.Fatal(err)
	}
	w.discard()
	s.publish(s.live, w.to)
	if s.live.tablesEnd() < 5 {
		t.Fatal("the tables have no part of the change: the test needs more keys")
	}
	r, fresh := openTestDB(t, powerCut(t, s))
	if !fresh {
		t.Error("a state with a part of a change is used")
	}
	if err := errors.Join(r.Close(), s.Write(large(6), Position{Index: 6, Term: 1}, nil)); err != nil {
		t.Fatal(err)
	}
	for s.live.tablesEnd() <= 6 {
		time.Sleep(persistPause)
	}
	r, _ = openTestDB(t, powerCut(t, s))
	if r.Applied() != 6 {
		t.Errorf("the state ends at entry %d, want 6", r.Applied())
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

// Older versions of dfs do not say which entry the tables must contain.
func TestPowerCut_WithAnOlderVersionRebuildsTheState(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	numbered(t, s, 1, 1500)
	dir := powerCut(t, s)
	if err := (&current{Name: s.live.name, Phase: phaseOpen}).write(dir); err != nil {
		t.Fatal(err)
	}
	r, fresh := openTestDB(t, dir)
	if !fresh {
		t.Error("the state is used")
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

// A large state is verified after the start, not before.
func TestScrub_BeginsAtOnceIfTablesWereNotVerified(t *testing.T) {
	s, table, _ := openWithTable(t)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	storagetest.VerifyLater(t)
	failed := make(chan error, 1)
	for _, damaged := range []bool{false, true} {
		if damaged {
			storagetest.Flip(t, table, inABlock)
		}
		r, fresh, err := Open(s.dir, dbConfig(func(err error) { failed <- err }), storagetest.VerifyAtOpen)
		if err != nil || fresh || !r.unverified {
			t.Fatalf("the state is fresh: %v, not verified: %v, %v", fresh, r.unverified, err)
		}
		if damaged {
			r.Scrub(t.Context(), time.Hour) // ends when it has found the damage
			checkMarkedDamaged(t, r, <-failed)
		} else if err := errors.Join(r.scrubOnce(t.Context(), ondisk.VerifyRate), r.Close()); err != nil {
			t.Error(err)
		}
	}
}
