package badgerstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
)

// files returns the paths of the store's files with a suffix, oldest first.
func files(t *testing.T, dir, suffix string) []string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(dir, badgerDir, "*"+suffix))
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestFlippedByteOnDisk_IsCorruptAfterReopening(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	b, other := seeded(1, 1, 300_000), seeded(1, 2, 300_000)
	for _, x := range []uint64{1, 2} {
		if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), seeded(1, x, 300_000)); err != nil {
			t.Fatal(err)
		}
	}
	closeStore(t, s)
	damage(t, cfg.Dir, b.ID, 200_000)
	s = openStore(t, cfg)
	info := b.Info(nil)
	if _, err := s.Get(t.Context(), &info, 0, info.Length); !errors.Is(err, fs.ErrCorrupt) {
		t.Fatalf("get the damaged blob: %v", err)
	}
	info = other.Info(nil)
	if _, err := s.Get(t.Context(), &info, 0, info.Length); err != nil {
		t.Fatalf("get the blob after the damaged one: %v", err)
	}
	if list, err := s.List(t.Context(), fs.BlobID{}, 10); err != nil || len(list) != 2 {
		t.Fatalf("list: %v, %v; want both blobs, so that a scrub finds them", list, err)
	}
}

// TestFlippedByteAnywhere_NeverYieldsOtherBytes closes a store and damages each of its files in
// many places, one at a time. After that each blob must be intact or reported as damaged.
func TestFlippedByteAnywhere_NeverYieldsOtherBytes(t *testing.T) {
	inEachFormat(t, testFlippedByteAnywhere)
}

func testFlippedByteAnywhere(t *testing.T, config configFunc) {
	for _, suffix := range []string{".sst", ".vlog", "MANIFEST"} {
		t.Run(suffix, func(t *testing.T) {
			cfg := config(t, t.TempDir())
			s := openStore(t, cfg)
			fill(t, s, 1, 20, 40_000)
			closeStore(t, s)
			openFailed, lost := 0, 0
			for _, path := range files(t, cfg.Dir, suffix) {
				data, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				for at := 0; at < len(data); at += max(1, len(data)/12) {
					trial := config(t, copyOf(t, cfg.Dir))
					flip(t, filepath.Join(trial.Dir, badgerDir, filepath.Base(path)), int64(at), data[at])
					opened, missing := readAllBlobs(t, trial, 20, 40_000)
					if !opened {
						openFailed++
					}
					if suffix == ".vlog" && (!opened || missing > 1) {
						t.Errorf("a flipped bit at %d has cost %d blobs; opened: %v", at, missing, opened)
					}
					lost += missing
				}
			}
			t.Logf("%s: Open failed %d times; %d blobs were reported as missing or corrupt", suffix, openFailed, lost)
		})
	}
}

// readAllBlobs opens the store and reads every blob. Each must be intact, or its Get must fail.
func readAllBlobs(t *testing.T, cfg Config, n, size int) (opened bool, missing int) {
	t.Helper()
	s, err := Open(t.Context(), cfg)
	if err != nil {
		t.Logf("open: %v", err)
		return false, 0
	}
	defer closeStore(t, s)
	for i := range uint64(n) {
		b := seeded(1, i+1, size)
		info := b.Info(nil)
		r, err := s.Get(t.Context(), &info, 0, info.Length)
		if err != nil {
			if !errors.Is(err, fs.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("blob %s: %v", b.ID, err)
			}
			missing++
			continue
		}
		if _, err := r.Verify(&info, 0, info.Length); err != nil {
			t.Error(err)
		}
	}
	return true, missing
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}

func TestIndexTableDamaged_RefusesToOpen(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	fill(t, s, 1, 20, 4000)
	closeStore(t, s)
	tables := files(t, cfg.Dir, ".sst")
	if len(tables) == 0 {
		t.Fatal("there is no table file after Close")
	}
	data, err := os.ReadFile(tables[0])
	if err != nil {
		t.Fatal(err)
	}
	flip(t, tables[0], 100, data[100])
	if s, err := Open(t.Context(), cfg); !errors.Is(err, fs.ErrCorrupt) {
		if err == nil {
			closeStore(t, s)
		}
		t.Fatalf("open: %v, want %v", err, fs.ErrCorrupt)
	}
}

// The kernel reports an unreadable sector of a mapped file as a memory fault, which would crash the
// process if it were not caught. Reading beyond the end of a truncated file causes the same fault,
// and is easier to set up.
func TestUnreadableSector_IsReportedAsCorrupt(t *testing.T) {
	inEachFormat(t, testUnreadableSector)
}

func testUnreadableSector(t *testing.T, config configFunc) {
	cfg := config(t, t.TempDir())
	s, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	fill(t, s, 1, 40, mib) // in more than one file
	first := files(t, cfg.Dir, ".vlog")[0]
	if err := os.Truncate(first, 4096); err != nil {
		t.Fatal(err)
	}
	corrupt := 0
	for i := range uint64(40) {
		b := seeded(1, i+1, mib)
		info := b.Info(nil)
		_, err := s.Get(t.Context(), &info, 0, info.Length)
		if errors.Is(err, fs.ErrCorrupt) {
			corrupt++
		} else if err != nil {
			t.Fatal(err)
		}
	}
	if corrupt == 0 || corrupt == 40 {
		t.Fatalf("%d of 40 blobs are corrupt, want some but not all", corrupt)
	}
	select {
	case err := <-s.Failed():
		if !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("the store failed with %v", err)
		}
	default:
		t.Error("the store did not fail")
	}
	if _, err := s.Stage(t.Context(), blobtest.Tx(2, 1), seeded(2, 1, 10)); err == nil {
		t.Error("a failed store accepts a blob")
	}
	if err := s.Close(); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("close: %v", err)
	}
}

func TestStage_ReplacesACopyWithADamagedEndAndRecordsItsNewSize(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s, b := openStore(t, cfg), blob.New(blobtest.ID(1, 1), text(200_000, 1))
	must.Do(stageCall(t, s, b)())
	closeStore(t, s)
	damage(t, cfg.Dir, b.ID, 199_999)
	cfg.Compress = true
	s = openStore(t, cfg)
	must.Do(stageCall(t, s, b)())
	holds(t, s, b)
	if n := s.counts.bytes.Load(); n > 100_000 {
		t.Errorf("the compressed copy counts with %d bytes", n)
	}
}

func TestDamagedIndexRecord_IsNotTakenForAMissingBlob(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s, b := openStore(t, cfg), seeded(1, 1, 10)
	must.Do(stageCall(t, s, b)())
	must.Do(updateCall(t, s, func(txn *badger.Txn) error { return txn.Set(keyOf(indexPrefix, b.ID), []byte("damage")) })())
	_, get := s.Get(t.Context(), new(b.Info(nil)), 0, 1)
	_, list := s.List(t.Context(), fs.BlobID{}, 10)
	_, staged := s.Staged(t.Context())
	for name, err := range map[string]error{"get": get, "list": list, "staged": staged, "stage": stageCall(t, s, b)(),
		"commit": s.Commit(t.Context(), []fs.BlobID{b.ID}), "delete": s.Delete(t.Context(), []fs.BlobID{b.ID})} {
		if !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
	closeStore(t, s)
	openFails(t, cfg, fs.ErrCorrupt, "count the blobs")
}

func TestLostValue_IsDamageAndItsHealingKeepsTheBlobLive(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	fill(t, s, 1, 1, 10)
	b := seeded(1, 1, 10)
	must.Do(updateCall(t, s, func(txn *badger.Txn) error { return txn.Delete(keyOf(valuePrefix, b.ID)) })())
	if _, err := s.Get(t.Context(), new(b.Info(nil)), 0, 1); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("get: %v", err)
	}
	must.Do(stageCall(t, s, b)())
	holds(t, s, b)
	if staged := must.Get(s.Staged(t.Context())); len(staged) > 0 {
		t.Errorf("a Drop could remove %+v", staged)
	}
}
