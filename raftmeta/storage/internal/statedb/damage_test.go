package statedb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/tables"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/snapshot"
	"dfs/raftmeta/storage/internal/storagetest"
	"dfs/test/must"
	"dfs/test/tier"
)

// checksumOf computes the checksum of a snapshot by a scan.
func checksumOf(t *testing.T, s *ReadView) (seen StateChecksum) {
	t.Helper()
	r := s.verifyingReader(&seen)
	defer r.close()
	if err := r.Scan([]byte(snapshot.KeysFrom), []byte(snapshot.KeysTo), func(_, _ []byte) bool { return true }); err != nil {
		t.Fatal(err)
	}
	return seen
}

const damageKeys = 2000

// openWithTable returns an open state, its only table, which has many blocks, and the error that
// was passed to Config.Fail, if any.
func openWithTable(t *testing.T) (s *StateDB, table string, failure *error) {
	t.Helper()
	roomy := dbConfig(func(error) {})
	roomy.MemtableBytes = 16 << 20 // for one batch; several would start persistSoon, which may write a second table
	s, _, err := Open(t.TempDir(), roomy, storagetest.VerifyAtOpen)
	if err != nil {
		t.Fatal(err)
	}
	o := state.NewOverlay(state.NewMemory())
	for i := range damageKeys {
		if err := o.Set(fmt.Appendf(nil, "k%06d", i), fmt.Appendf(nil, "value-%06d-%0200d", i, 0)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(s.Write(o, Position{Index: 5, Term: 1}, nil), s.Close()); err != nil {
		t.Fatal(err)
	}
	failure = new(error)
	s, fresh, err := Open(s.dir, dbConfig(func(err error) { *failure = err }), storagetest.VerifyAtOpen)
	if err != nil || fresh {
		t.Fatalf("the state is fresh: %v, %v", fresh, err)
	}
	tables, err := filepath.Glob(filepath.Join(s.dir, s.live.name, "*.sst"))
	if err != nil || len(tables) != 1 {
		t.Fatalf("the state has the tables %v (%v), want one", tables, err)
	}
	return s, tables[0], failure
}

// inABlock is the position of a byte in the tables of openWithTable that belongs to a key or a
// value.
const inABlock = 100_000

// forge replaces what is stored for a key without updating the checksum of the state. nil deletes
// the key.
func forge(t *testing.T, s *StateDB, key string, stored []byte) {
	t.Helper()
	txn := s.live.db.NewTransactionAt(s.Applied(), true)
	err := txn.Delete(stateKey([]byte(key)))
	if stored != nil {
		err = txn.Set(stateKey([]byte(key)), stored)
	}
	if err := errors.Join(err, txn.CommitAt(s.Applied(), nil)); err != nil {
		t.Fatal(err)
	}
}

// checkMarkedDamaged checks that the node was told to stop, without the advice to delete anything,
// and that the next start begins with an empty state. It closes the state.
func checkMarkedDamaged(t *testing.T, s *StateDB, failure error) {
	t.Helper()
	if failure == nil || errors.Is(failure, fs.ErrCorrupt) || !strings.Contains(failure.Error(), "start the node again") {
		t.Errorf("the node was stopped with %v, want the advice to start it again", failure)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	cur, err := readCurrent(s.dir)
	if err != nil || cur.Phase != phaseDamaged {
		t.Errorf("CURRENT is %+v (%v), want the phase damaged", cur, err)
	}
	r, fresh := openTestDB(t, s.dir)
	if !fresh {
		t.Error("a damaged state is used after a restart")
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

func TestStateDB_FlippedBitInAClosedStateIsRebuilt(t *testing.T) {
	s, table, _ := openWithTable(t)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	storagetest.Flip(t, table, inABlock)
	r, fresh := openTestDB(t, s.dir)
	if !fresh {
		t.Error("a damaged table is used")
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

func TestStateDB_ValueThatDoesNotMatchItsChecksumIsDistrusted(t *testing.T) {
	good := ondisk.EncodeValue(stateKey([]byte("k000007")), []byte("x"))
	bad := bytes.Clone(good)
	bad[0] ^= 1
	for name, stored := range map[string][]byte{"flipped": bad,
		"another key's": ondisk.EncodeValue(stateKey([]byte("k000008")), []byte("x")), "short": {1, 2}} {
		for way, read := range map[string]func(*StateDB, *ReadView) error{
			"get": func(_ *StateDB, s *ReadView) error { _, err := s.reader.Get([]byte("k000007")); return err },
			"scan": func(_ *StateDB, s *ReadView) error {
				return s.reader.Scan([]byte("k"), []byte("l"), func(_, _ []byte) bool { return true })
			},
			"write": func(db *StateDB, _ *ReadView) error {
				o := state.NewOverlay(state.NewMemory())
				return errors.Join(o.Set([]byte("k000007"), []byte("y")), db.Write(o, Position{Index: 6, Term: 1}, nil))
			},
		} {
			t.Run(name+", "+way, func(t *testing.T) {
				s, _, failure := openWithTable(t)
				forge(t, s, "k000007", stored)
				view, err := s.Read()
				if err != nil {
					t.Fatal(err)
				}
				if err := read(s, view); !errors.Is(err, fs.ErrCorrupt) {
					t.Errorf("got %v, want %v", err, fs.ErrCorrupt)
				}
				view.Close()
				checkMarkedDamaged(t, s, *failure)
			})
		}
	}
}

func TestDump_IsRefusedOfADamagedState(t *testing.T) {
	stale := ondisk.EncodeValue(stateKey([]byte("k000007")), []byte("older"))
	for name, damage := range map[string]func(s *StateDB, table string){
		"nothing":     nil,
		"a block":     func(_ *StateDB, table string) { storagetest.Flip(t, table, inABlock) }, // which is in no cache yet
		"a lost key":  func(s *StateDB, _ string) { forge(t, s, "k000007", nil) },
		"a stale key": func(s *StateDB, _ string) { forge(t, s, "k000007", stale) },
		"an extra key": func(s *StateDB, _ string) {
			forge(t, s, "zzz", ondisk.EncodeValue(stateKey([]byte("zzz")), []byte("x")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, table, failure := openWithTable(t)
			if damage != nil {
				damage(s, table)
			}
			view, err := s.Read()
			if err != nil {
				t.Fatal(err)
			}
			err = view.Dump(io.Discard)
			view.Close()
			if damage == nil {
				if err = errors.Join(err, s.Close()); err != nil {
					t.Errorf("a snapshot of the intact state: %v", err)
				}
				return
			}
			if !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("a snapshot of the damaged state: %v, want %v", err, fs.ErrCorrupt)
			}
			checkMarkedDamaged(t, s, *failure)
		})
	}
}

func TestScrub_FindsADamagedBlock(t *testing.T) {
	s, table, failure := openWithTable(t)
	if err := s.scrubOnce(t.Context(), scrubBytes); err != nil {
		t.Fatal(err)
	}
	storagetest.Flip(t, table, inABlock)
	if err := s.scrubOnce(t.Context(), scrubBytes); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("got %v, want %v", err, fs.ErrCorrupt)
	}
	checkMarkedDamaged(t, s, *failure)
}

// Badger truncates and deletes tables at any time, also while they are verified.
func TestScrub_DoesNotMistakeARemovedTableForADamagedOne(t *testing.T) {
	tier.Slow.Test(t)
	s, _ := openTestDB(t, t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() {
		var err error
		for limit := (&rate{1 << 40, 1 << 40}); err == nil && ctx.Err() == nil; {
			for _, file := range tables.Files(s.live.db) {
				err = errors.Join(err, s.scrubTable(ctx, s.live, file, limit))
			}
		}
		result <- err
	}()
	value := strings.Repeat("x", 4000)
	for i := range uint64(6000) { // compactions remove most of it again
		put(t, s, i+1, fmt.Sprint("counter", i%100), value)
	}
	cancel()
	if err := errors.Join(<-result, s.Close()); err != nil {
		t.Error(err)
	}
}

// A large state must not keep the disk busy.
func TestScrub_ReadsSlowly(t *testing.T) {
	file := filepath.Join(t.TempDir(), "table")
	if err := os.WriteFile(file, make([]byte, 3*scrubBytes), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		began, limit := time.Now(), &rate{scrubBytes, scrubBytes}
		for range 5 {
			if err := (&StateDB{}).readSlowly(t.Context(), file, limit); err != nil {
				t.Fatal(err)
			}
		}
		if d := time.Since(began); d <= 14*time.Second || d > 15*time.Second {
			t.Errorf("15 s worth of data was read in %v", d)
		}
	})
}

func TestStateDB_ErrorThatBadgerOnlyLogsIsDistrusted(t *testing.T) {
	s, _, failure := openWithTable(t)
	opt := s.live.db.Opts()
	opt.Errorf("error flushing memtable to disk: %v, retrying", errors.New("input/output error"))
	checkMarkedDamaged(t, s, *failure)
}

// The checksum must also be right after a restore, and after a write in several transactions.
func TestStateChecksum_FollowsEveryWayToWrite(t *testing.T) {
	s, _, _ := openWithTable(t)
	defer func() { _ = s.Close() }()
	next, err := s.Load(dumpOf(t, storagetest.Memory(t, 100), Position{Index: 9, Term: 2}))
	if err == nil {
		err = next.Install()
	}
	if err != nil {
		t.Fatal(err)
	}
	o := state.NewOverlay(state.NewMemory())
	keys := int(s.live.db.MaxBatchCount()) * 2
	for i := range keys {
		if err := o.Set(fmt.Appendf(nil, "k%06d", i), []byte("v")); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(o.Delete([]byte("k000003")), o.Delete([]byte("none")),
		s.Write(o, Position{Index: 10, Term: 2}, nil)); err != nil {
		t.Fatal(err)
	}
	view, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	if seen := checksumOf(t, view); seen != view.StateChecksum || seen.Keys != uint64(keys-1) {
		t.Errorf("a scan gives the checksum %v, want %v with %d keys", seen, view.StateChecksum, keys-1)
	}
}

func TestInstall_KeepsTheOldStateIfBadgerHasLoggedAnErrorInTheNewOne(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	put(t, s, 5, "old", "1")
	next := must.Get(s.Load(dumpOf(t, storagetest.Memory(t, 100), Position{Index: 9, Term: 2})))
	next.db.db.Opts().Logger.Errorf("a flush has failed")
	if err := next.Install(); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("install: %v", err)
	}
	must.Succeed(t, s.Close())
	s, _ = openTestDB(t, s.dir)
	if s.Applied() != 5 {
		t.Errorf("the state ends at entry %d, want 5", s.Applied())
	}
	must.Succeed(t, s.Close())
}
