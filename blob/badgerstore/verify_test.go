package badgerstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

// flipIndex flips a bit in the index records of each table that has some. The returned function
// flips them back.
func flipIndex(t *testing.T, dir string) (repair func()) {
	t.Helper()
	repairs := []func(){}
	for _, path := range files(t, dir, ".sst") {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		first := bytes.Index(data, keyOf(indexPrefix, fs.BlobID{Session: 1, Counter: 1})[:9])
		if first < 0 {
			continue
		}
		flip(t, path, int64(first+60), data[first+60])
		repairs = append(repairs, func() { flip(t, path, int64(first+60), data[first+60]^4) })
	}
	if len(repairs) == 0 {
		t.Fatal("no table contains index records")
	}
	return func() {
		for _, m := range repairs {
			m()
		}
	}
}

// flushed returns a store whose index has been written to tables.
func flushed(t *testing.T, cfg Config) (*Store, []*blob.Blob) {
	t.Helper()
	s := openStore(t, cfg)
	blobs := fill(t, s, 1, 400, 2000)
	if err := s.flush(); err != nil {
		t.Fatal(err)
	}
	return s, blobs
}

// Badger ignores a damaged block of the index without an error. The blobs in it and behind it seem
// not to exist, and the next compaction and the next sweep would delete them. After the store has
// failed, the test repairs the damage and checks that no blob was deleted.
func TestFlippedBitInTheIndex_StopsTheStoreBeforeItDeletesAnything(t *testing.T) {
	for name, act := range map[string]func(*Store) error{
		"list":    func(s *Store) error { _, err := s.List(t.Context(), fs.BlobID{}, 4096); return err },
		"reclaim": func(s *Store) error { return s.Reclaim(t.Context()) },
		"sweep":   func(s *Store) error { return s.reclaimer.sweep(t.Context()) },
		"flush":   func(s *Store) error { return s.flush() },
		"get": func(s *Store) (err error) {
			for n := uint64(1); n <= 400 && !errors.Is(err, fs.ErrUnavailable); n++ {
				_, err = s.Get(t.Context(), &fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: n}, Length: 2000}, 0, 1)
			}
			return err
		},
		"guard": func(s *Store) error {
			path := files(t, s.cfg.Dir, ".vlog")[0]
			f := must.Get(os.Open(path))
			defer f.Close()
			_, end := keysIn(f)
			must.Do(os.Truncate(path, end)) // as if it were no longer active
			return s.reclaimer.prepareRewrite(t.Context(), candidate{path: path, size: end})
		},
		"compaction": func(s *Store) error {
			fillLevelZero(t, s, levelZeroMax+1)
			var err error
			for n := 0; n < 1000 && err == nil; n++ { // a merge follows a write, once Badger has written the tables
				err = s.Commit(t.Context(), []fs.BlobID{{Session: 9, Counter: 1}})
				time.Sleep(10 * time.Millisecond)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, t.TempDir())
			s, blobs := flushed(t, cfg)
			repair := flipIndex(t, cfg.Dir)
			if err := act(s); !errors.Is(err, fs.ErrCorrupt) || !errors.Is(err, fs.ErrUnavailable) {
				t.Errorf("%v", err)
			}
			select {
			case <-s.Failed():
			default:
				t.Error("the store did not fail")
			}
			info := blobs[0].Info(nil)
			if _, err := s.Get(t.Context(), &info, 0, 1); errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a failed store claims that the blob does not exist: %v", err)
			}
			closeStore(t, s)
			if _, err := Open(t.Context(), cfg); !errors.Is(err, fs.ErrCorrupt) ||
				!strings.Contains(err.Error(), "remove the directory "+cfg.Dir) {
				t.Errorf("open: %v", err)
			}
			repair()
			s = openStore(t, cfg)
			checkAll(t, s, blobs, 2000, all)
		})
	}
}

func TestList_ReportsADamagedTableBeforeTheLastPageAndDoesNotVerifyItThere(t *testing.T) {
	tier.Slow.Test(t)
	const blobs = 100_000
	s := withTinyBlobs(t, blobs)
	all := s.db.Tables()
	early := slices.IndexFunc(all, func(t badger.TableInfo) bool { return t.Left[0] == indexPrefix })
	path := table.NewFilename(all[early].ID, s.space.dir)
	flip(t, path, 100_000, must.Get(os.ReadFile(path))[100_000])

	if last, err := s.List(t.Context(), blobtest.ID(1, blobs-1), 10); err != nil || len(last) != 1 {
		t.Fatalf("the last page has %d entries: %v", len(last), err)
	}
	for after := (fs.BlobID{}); ; {
		page, err := s.List(t.Context(), after, blob.ListMax)
		if errors.Is(err, fs.ErrCorrupt) {
			return
		}
		if len(page) < blob.ListMax {
			t.Fatalf("the listing has ended with %v", err)
		}
		after = page[len(page)-1].ID
	}
}

// fillLevelZero writes unneeded values until level 0 has had the given number of tables, or the
// store has failed.
func fillLevelZero(t *testing.T, s *Store, tables int) {
	t.Helper()
	value := bytes.Repeat([]byte{1}, valueThreshold-100)
	for n := uint64(0); n < uint64(tables)*memTableBytes/uint64(len(value)) && s.failure.get() == nil; {
		err := s.submit(t.Context(), &job{ops: 1000, apply: func(b *batch) error {
			for range 1000 {
				b.set(binary.BigEndian.AppendUint64([]byte{highPrefix}, n), value)
				n++
			}
			return nil
		}})
		if err != nil && s.failure.get() == nil {
			t.Fatal(err)
		}
	}
}

// Badger's own compactors are switched off, so the store must merge.
func TestCompact_KeepsLevelZeroSmall(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s, blobs := flushed(t, cfg)
	fillLevelZero(t, s, 2*levelZeroMax)
	within(t, time.Minute, func() bool { // a merge follows a write, once Badger has written the tables
		must.Do(s.Commit(t.Context(), []fs.BlobID{blobs[0].ID}))
		return s.db.Levels()[0].NumTables < levelZeroMax
	})
	checkAll(t, s, blobs, 2000, all)
}

func TestSweep_DeletesNothingWhenTheIndexLacksARecord(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	blobs := fill(t, s, 1, 3, 5000)
	lost := keyOf(indexPrefix, blobs[1].ID)
	err := s.submit(t.Context(), &job{exclusive: func() error {
		return s.db.Update(func(txn *badger.Txn) error { return txn.Delete(lost) })
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.reclaimer.sweep(t.Context()); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("sweep: %v", err)
	}
	if left, err := s.reclaimer.unindexed(t.Context()); err != nil || len(left) != 1 {
		t.Errorf("values without an index record: %v, %v; want the one, which must not be deleted", left, err)
	}
	if err := s.Commit(t.Context(), []fs.BlobID{blobs[0].ID}); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("commit: %v", err)
	}
}

// A store with a damaged index refuses to open. Its error tells the user to remove the directory.
// This must lead to a working store.
func TestRemovedDirectory_BeginsEmpty(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "blobs"))
	s, _ := flushed(t, cfg)
	closeStore(t, s)
	flipIndex(t, cfg.Dir)
	if _, err := Open(t.Context(), cfg); !errors.Is(err, fs.ErrCorrupt) {
		t.Fatalf("open: %v", err)
	}
	if err := os.RemoveAll(cfg.Dir); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, cfg)
	if list, err := s.List(t.Context(), fs.BlobID{}, 10); err != nil || len(list) != 0 {
		t.Errorf("list: %v, %v", list, err)
	}
	fill(t, s, 1, 3, 2000)
}

func TestMerge_DoesNotStopTheWriter(t *testing.T) {
	var s *Store
	var blobs []*blob.Blob
	cfg := testConfig(t, t.TempDir())
	cfg.Faults = func(step string) error {
		if step == "merge.before" {
			blobs = fill(t, s, 2, 3, 2000)
		}
		return nil
	}
	s = openStore(t, cfg)
	deleteSome(t, s, fill(t, s, 1, 3, 2000), all)
	must.Do(s.flush())
	checkAll(t, s, blobs[:3], 2000, all)
}

// Reading a mapped file beyond its end causes the same memory fault as a bad sector.
func TestBadSectorInTheIndex_FailsTheStoreWithoutACrash(t *testing.T) {
	for name, act := range map[string]func(*Store, fs.BlobInfo) error{
		"get":     func(s *Store, b fs.BlobInfo) error { _, err := s.Get(t.Context(), &b, 0, 1); return err },
		"list":    func(s *Store, b fs.BlobInfo) error { _, err := s.List(t.Context(), b.ID, 1); return err },
		"delete":  func(s *Store, b fs.BlobInfo) error { return s.Delete(t.Context(), []fs.BlobID{b.ID}) },
		"reclaim": func(s *Store, _ fs.BlobInfo) error { return s.Reclaim(t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			s, blobs := flushed(t, testConfig(t, t.TempDir()))
			for _, path := range files(t, s.cfg.Dir, ".sst") {
				content := must.Get(os.ReadFile(path))
				must.Do(os.Truncate(path, 0))
				defer func() { must.Do(os.WriteFile(path, content, 0o600)) }()
			}
			if err := act(s, fs.BlobInfo{ID: blobs[0].ID, Length: 2000}); !errors.Is(err, fs.ErrCorrupt) || s.failure.get() == nil {
				t.Errorf("%v; the store's failure: %v", err, s.failure.get())
			}
		})
	}
}

func TestMerge_FailsTheStoreWhenItHasLostARecord(t *testing.T) {
	var lose func() error
	cfg := testConfig(t, t.TempDir())
	cfg.Faults = func(step string) error {
		if step == "merge.before" {
			return lose()
		}
		return nil
	}
	s := openStore(t, cfg)
	lost := keyOf(indexPrefix, fill(t, s, 1, 3, 10)[1].ID)
	lose = updateCall(t, s, func(txn *badger.Txn) error { return txn.Delete(lost) })
	if err := s.flush(); !errors.Is(err, fs.ErrCorrupt) || s.failure.get() == nil {
		t.Errorf("flush: %v; the store's failure: %v", err, s.failure.get())
	}
}

func TestDamagedTable_IsFoundByEachCheckThatDependsOnIt(t *testing.T) {
	s, blobs := flushed(t, testConfig(t, t.TempDir()))
	deleteSome(t, s, blobs, all)
	last, beyond := s.db.Tables()[0].Right, y.KeyWithTs([]byte{highPrefix, 1}, 0)
	path := files(t, s.cfg.Dir, ".vlog")[0]
	f := must.Get(os.Open(path))
	defer f.Close()
	_, end := keysIn(f)
	must.Do(os.Truncate(path, end)) // as if it were no longer active
	damaged := filepath.Join(t.TempDir(), logName(1))
	writeFile(t, damaged, string(make([]byte, vlogHeader))+"damage")
	defer flipIndex(t, s.cfg.Dir)()
	for name, err := range map[string]error{
		"a merge":                  s.merge(func() error { return errors.New("it has begun") }),
		"a rescue":                 s.reclaimer.rescueDamaged(t.Context(), candidate{path: damaged}),
		"a file of garbage":        s.reclaimer.prepareRewrite(t.Context(), candidate{path: path, size: end, garbage: end}),
		"a file with a torn end":   s.reclaimer.prepareRewrite(t.Context(), candidate{path: path, size: end + 1}),
		"its last key":             s.verifyTablesOf([][]byte{last}),
		"keys in any order":        s.verifyTablesOf([][]byte{beyond, beyond, last}),
		"a page that ends with it": s.verifyPassed(nil, y.ParseKey(last)),
	} {
		if !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Otherwise a damaged key or version could make a read return the wrong record.
func TestBadger_ChecksEachBlockThatItReads(t *testing.T) {
	if mode := openStore(t, testConfig(t, t.TempDir())).db.Opts().ChecksumVerificationMode; mode != options.OnBlockRead {
		t.Errorf("the mode is %v", mode)
	}
}

// They would delete the records behind a damaged block.
func TestBadger_RunsNoCompactorsOfItsOwn(t *testing.T) {
	if n := openStore(t, testConfig(t, t.TempDir())).db.Opts().NumCompactors; n != 0 {
		t.Errorf("it runs %d", n)
	}
}

func TestList_DoesNotTakeADamagedLastBlockForTheEnd(t *testing.T) {
	s, _ := flushed(t, testConfig(t, t.TempDir()))
	last := s.codec.encodeRecord(fs.BlobID{}, record{length: 2000, stored: 2000, sum: seeded(1, 400, 2000).Sums.Root()})
	path := files(t, s.cfg.Dir, ".sst")[0]
	at := int64(bytes.LastIndex(must.Get(os.ReadFile(path)), last))
	flip(t, path, at, last[0])
	defer flip(t, path, at, last[0]^4)
	if list, err := s.List(t.Context(), fs.BlobID{}, 1000); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("%d of 400 blobs are listed: %v", len(list), err)
	}
}

func TestCheckOfSomeTables_GoesOnAfterOneThatItSkips(t *testing.T) {
	opts := badger.DefaultOptions(t.TempDir()).WithLogger(nil).WithMemTableSize(8 << 20).WithValueLogFileSize(1 << 20)
	for _, key := range []string{"a", "b"} { // each Close writes a table
		db := must.Get(badger.Open(opts))
		must.Succeed(t, db.Update(func(txn *badger.Txn) error { return txn.Set([]byte(key), nil) }))
		must.Succeed(t, db.Close())
	}
	s, offered := &Store{db: must.Get(badger.Open(opts))}, 0
	defer s.db.Close()
	must.Succeed(t, s.verifyTablesIf(func(badger.TableInfo) bool { offered++; return false }))
	if offered != 2 {
		t.Errorf("the check has considered %d of 2 tables", offered)
	}
}
