package badgerstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/test/must"
)

// testConfig returns the configuration of a small store that reclaims space only when Reclaim is
// called.
func testConfig(t *testing.T, dir string) Config {
	return Config{
		Dir: dir, NodeID: "n1", ClusterID: "c1", ReserveBytes: 64 << 20, ValueLogFileBytes: 16 << 20,
		ReclaimEvery: time.Hour, Logger: slog.New(slog.NewTextHandler(testWriter{t},
			&slog.HandlerOptions{Level: slog.LevelWarn})),
	}
}

type configFunc func(t *testing.T, dir string) Config

// inEachFormat runs a test with each version of values.
func inEachFormat(t *testing.T, test func(t *testing.T, config configFunc)) {
	keys := testKeys(t, t.TempDir())
	for _, f := range []struct {
		name     string
		keys     *keyring.Keys
		compress bool
	}{{"plain", nil, false}, {"compressed", nil, true}, {"compressed and encrypted", keys, true}} {
		t.Run(f.name, func(t *testing.T) {
			test(t, func(t *testing.T, dir string) Config {
				cfg := testConfig(t, dir)
				cfg.Keys, cfg.Compress = f.keys, f.compress
				return cfg
			})
		})
	}
}

func testKeys(t *testing.T, dir string) *keyring.Keys {
	t.Helper()
	keys, err := keyring.Open(dir, []keyring.Master{{1}})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

type testWriter struct{ t *testing.T }

func (w testWriter) Write(p []byte) (int, error) {
	w.t.Log(string(bytes.TrimSpace(p)))
	return len(p), nil
}

func openStore(t *testing.T, cfg Config) *Store {
	t.Helper()
	s, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { closeStore(t, s) })
	return s
}

func closeStore(t *testing.T, s *Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

func TestBadgerstore_PassesTheSuite(t *testing.T) {
	inEachFormat(t, func(t *testing.T, config configFunc) {
		blobtest.Run(t,
			func(t *testing.T) blob.Store { return openStore(t, config(t, t.TempDir())) },
			blobtest.WithCapacity(func(t *testing.T, bytes uint64) blob.Store {
				cfg := config(t, t.TempDir())
				cfg.MaxBytes = bytes
				return openStore(t, cfg)
			}),
			blobtest.WithFence(func(t *testing.T, fence func(fs.Epoch, fs.SessionID) bool) blob.Store {
				cfg := config(t, t.TempDir())
				cfg.Fence = fence
				return openStore(t, cfg)
			}),
			blobtest.WithDamage(func(t *testing.T) (blob.Store, func(*testing.T, fs.BlobID, uint32)) {
				dir := t.TempDir()
				return openStore(t, config(t, dir)), func(t *testing.T, id fs.BlobID, off uint32) { damage(t, dir, id, off) }
			}),
			blobtest.WithReopen(func(t *testing.T) (blob.Store, func(*testing.T) blob.Store) {
				cfg := config(t, t.TempDir())
				s := openStore(t, cfg)
				return s, func(t *testing.T) blob.Store {
					closeStore(t, s)
					s = openStore(t, cfg)
					return s
				}
			}),
		)
	})
}

// damage flips a bit in the newest copy of a blob in the value-log files, as a bad disk would. off
// counts from the beginning of the stored chunks. Badger sees the change at once, through its shared
// mapping.
func damage(t *testing.T, dir string, id fs.BlobID, off uint32) {
	t.Helper()
	damageAt(t, dir, id, int(off))
}

// damageAt is like damage, but off may be negative: then the damage is in our header, or in
// Badger's.
func damageAt(t *testing.T, dir string, id fs.BlobID, off int) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, badgerDir, "*.vlog"))
	if err != nil {
		t.Fatal(err)
	}
	for i := len(files) - 1; i >= 0; i-- {
		data, err := os.ReadFile(files[i])
		if err != nil {
			t.Fatal(err)
		}
		for end := len(data); ; {
			at := bytes.LastIndex(data[:end], []byte(valueMagic))
			if at < 0 {
				break
			}
			end = at
			if !namesBlob(data[at:], id) {
				continue
			}
			pos := at + int(binary.LittleEndian.Uint16(data[at+6:])) + off
			flip(t, files[i], int64(pos), data[pos])
			return
		}
	}
	t.Fatalf("blob %s is in none of the %d value-log files", id, len(files))
}

func flip(t *testing.T, path string, at int64, old byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{old ^ 4}, at); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// namesBlob reports whether a value's header contains id.
func namesBlob(header []byte, id fs.BlobID) bool {
	want := new(codec).appendValue(nil, blob.New(id, []byte{0}))
	return len(header) >= 24 && bytes.Equal(header[8:24], want[8:24])
}

func TestSetCluster_IsKeptAndRefusesAnother(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.ClusterID = ""
	s := openStore(t, cfg)
	if err := s.SetCluster("c1"); err != nil {
		t.Fatal(err)
	}
	if err := s.SetCluster("c2"); !errors.Is(err, fs.ErrWrongCluster) {
		t.Fatalf("set another cluster: %v", err)
	}
	closeStore(t, s)
	if s = openStore(t, cfg); s.Cluster() != "c1" {
		t.Fatalf("cluster %q after reopening", s.Cluster())
	}
}

func TestDrop_IsCounted(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	if err := s.Drop(t.Context(), nil); err != nil || s.Drops() != 1 {
		t.Errorf("%d drops, %v", s.Drops(), err)
	}
}

func TestStaged_ListsExactlyTheStagedBlobsInOrder(t *testing.T) {
	live, deleted := blobtest.ID(1, 3), blobtest.ID(1, 4)
	want := []fs.BlobID{blobtest.ID(1, 2), blobtest.ID(2, 1)}
	var s *Store
	expect := func(when string) {
		list, err := s.Staged(t.Context())
		if err != nil || !slices.EqualFunc(list, want, func(e blob.Entry, id fs.BlobID) bool { return e.ID == id }) {
			t.Errorf("%s: %+v, %v", when, list, err)
		}
	}
	var committing atomic.Bool
	cfg := testConfig(t, t.TempDir())
	cfg.Faults = func(step string) error {
		if step == "batch.synced" && committing.Swap(false) {
			expect("during the commit")
		}
		return nil
	}
	s = openStore(t, cfg)
	for _, id := range []fs.BlobID{want[1], want[0], live, deleted} {
		must.Get(s.Stage(t.Context(), blobtest.Tx(1, 1), blob.New(id, []byte{1})))
	}
	must.Do(s.Delete(t.Context(), []fs.BlobID{deleted}))
	committing.Store(true)
	must.Do(s.Commit(t.Context(), []fs.BlobID{live}))
	if n := must.Get(s.Usage(t.Context())).Staged; n != 2 {
		t.Errorf("%d blobs count as staged", n)
	}
	closeStore(t, s)
	s = openStore(t, cfg)
	expect("after a restart")
}

func TestDrop_IsCountedBeforeItRemovesOnlyTheBlobsOfItsTransaction(t *testing.T) {
	var s *Store
	var counted atomic.Uint64
	cfg := testConfig(t, t.TempDir())
	cfg.Faults = func(step string) error {
		if step == "batch.before" {
			counted.Store(s.Drops())
		}
		return nil
	}
	s = openStore(t, cfg)
	var staged []blob.Staged
	for i, tx := range []blob.Tx{blobtest.Tx(1, 1), blobtest.Tx(1, 2), blobtest.Tx(2, 1)} {
		b := seeded(1, uint64(i+1), 10)
		must.Get(s.Stage(t.Context(), tx, b))
		staged = append(staged, blob.Staged{ID: b.ID, Tx: blobtest.Tx(1, 1).ID})
	}
	must.Do(s.Drop(t.Context(), staged))
	if left := must.Get(s.Staged(t.Context())); len(left) != 2 || counted.Load() != 1 {
		t.Errorf("%+v are left, and %d drops were counted before the write", left, counted.Load())
	}
}

func TestCounts_TellTheContentFromItsCompressedSize(t *testing.T) {
	const size = 100_000
	cfg := testConfig(t, t.TempDir())
	cfg.Compress = true
	s := openStore(t, cfg)
	expect := func(when string, content int64) {
		t.Helper()
		if got, stored := s.counts.content.Load(), s.counts.bytes.Load(); got != content || stored < 0 || stored > content/2 {
			t.Errorf("%s: %d bytes of content take %d", when, got, stored)
		}
	}
	b := blob.New(blobtest.ID(1, 1), make([]byte, size))
	must.Do(stageCall(t, s, b)())
	expect("staged", size)
	closeStore(t, s)
	s = openStore(t, cfg)
	expect("after a restart", size)
	must.Do(s.Delete(t.Context(), []fs.BlobID{b.ID}))
	expect("deleted", 0)
}

// The leader and other nodes stage blobs of sessions that have ended.
func TestFence_IsAskedForTheSessionOfTheTransaction(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.Fence = func(_ fs.Epoch, session fs.SessionID) bool { return session == 1 }
	s := openStore(t, cfg)
	_, other := s.Stage(t.Context(), blobtest.Tx(2, 1), seeded(1, 1, 10))
	if own := stageCall(t, s, seeded(2, 1, 10))(); other != nil || !errors.Is(own, fs.ErrFenced) {
		t.Errorf("a living session: %v; the ended one: %v", other, own)
	}
}

func TestScanThatIsCancelled_IsNotTakenForComplete(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	fill(t, s, 1, 2, 10)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := s.scan(ctx, fs.BlobID{}, func(fs.BlobID, record) bool { cancel(); return true }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestStage_RefusesOtherBytesOfTheSameLengthUnderAKnownID(t *testing.T) {
	s, id := openStore(t, testConfig(t, t.TempDir())), blobtest.ID(1, 1)
	must.Do(stageCall(t, s, blob.New(id, []byte("one")))())
	if err := stageCall(t, s, blob.New(id, []byte("two")))(); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("got %v", err)
	}
}
