package badgerstore

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

const (
	mib         = 1 << 20
	timeoutLong = 30 * time.Second
)

// fill stages and commits n blobs of size bytes, with 8 concurrent callers, and returns them
// without their bytes.
func fill(t *testing.T, s *Store, session uint64, n, size int) []*blob.Blob {
	t.Helper()
	return fillBy(t, s, session, n, size, 8)
}

// fillBy is fill with another number of callers. With one caller, every value-log file gets the
// same number of blobs.
func fillBy(t *testing.T, s *Store, session uint64, n, size, callers int) []*blob.Blob {
	t.Helper()
	blobs := make([]*blob.Blob, n)
	ids := make([]fs.BlobID, n)
	var wg sync.WaitGroup
	slots := make(chan struct{}, callers)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			b := seeded(session, uint64(i+1), size)
			if _, err := s.Stage(t.Context(), blobtest.Tx(session, 1), b); err != nil {
				t.Errorf("stage: %v", err)
			}
			ids[i] = b.ID
			blobs[i] = &blob.Blob{ID: b.ID, Sums: b.Sums}
		})
	}
	wg.Wait()
	if err := s.Commit(t.Context(), ids); err != nil {
		t.Fatalf("commit: %v", err)
	}
	return blobs
}

// seeded returns a blob that depends on its id. A quarter of the blobs do not compress, and the others
// by a quarter.
func seeded(session, counter uint64, size int) *blob.Blob {
	data := blobtest.Bytes(size, session<<32|counter)
	if counter%4 > 0 {
		run := bytes.Repeat([]byte("x"), 256)
		for i := 0; i < len(data); i += 1024 {
			copy(data[i:], run)
		}
	}
	return blob.New(blobtest.ID(session, counter), data)
}

func deleteSome(t *testing.T, s *Store, blobs []*blob.Blob, which func(i int) bool) {
	t.Helper()
	var ids []fs.BlobID
	for i, b := range blobs {
		if which(i) {
			ids = append(ids, b.ID)
		}
	}
	if err := s.Delete(t.Context(), ids); err != nil {
		t.Fatalf("delete: %v", err)
	}
}

func checkAll(t *testing.T, s *Store, blobs []*blob.Blob, size int, which func(i int) bool) {
	t.Helper()
	for i, b := range blobs {
		if !which(i) {
			continue
		}
		info := fs.BlobInfo{ID: b.ID, Length: uint32(size), Sum: b.Sums.Root()}
		r, err := s.Get(t.Context(), &info, 0, uint32(size))
		if err != nil {
			t.Fatalf("get: %v", err)
		}
		if _, err := r.Verify(&info, 0, uint32(size)); err != nil {
			t.Fatal(err)
		}
	}
}

func diskUse(t *testing.T, s *Store) diskUsage {
	t.Helper()
	u, err := new(inventory).measure(s.space.dir)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func all(int) bool { return true }

func TestReclaimer_FreesTheSpaceOfDeletedBlobs(t *testing.T) {
	tier.Slow.Test(t)
	cfg := testConfig(t, t.TempDir())
	cfg.ReclaimEvery = 50 * time.Millisecond
	s := openStore(t, cfg)
	blobs := fill(t, s, 1, 96, 4*mib)
	full := diskUse(t, s).all
	if full < 96*4*mib {
		t.Fatalf("the store has 384 MiB of blobs, but takes only %d bytes on disk", full)
	}
	deleteSome(t, s, blobs, all)
	within(t, time.Minute, func() bool { return diskUse(t, s).all < full/10 })
	within(t, time.Minute, func() bool { return s.counts.freed.Load() == 0 })
}

func TestReclaimer_RunsAtOnceForWhatAnEarlierProcessDeleted(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	blobs := fill(t, s, 1, 32, 4*mib)
	deleteSome(t, s, blobs, all)
	closeStore(t, s)
	cfg.ReclaimEvery = 50 * time.Millisecond
	s = openStore(t, cfg)
	within(t, time.Minute, func() bool { return diskUse(t, s).vlog < 20*mib })
}

// Erasure coding deletes two thirds of the blobs that a node has, in no order. The files that were
// rewritten early still have a third of garbage at the end.
func TestReclaimer_AlsoFreesFilesWithLittleGarbageWhenDeletingHasEnded(t *testing.T) {
	tier.Slow.Test(t)
	var p reclaimPace
	const much = 64 * mib
	now, full := time.Now(), false
	low := func() bool { return full }
	expect := func(after time.Duration, freed int64, want float64) {
		t.Helper()
		now = now.Add(after)
		got := p.next(now, freed, much, low)
		if got != want {
			t.Fatalf("with %d bytes deleted, files are rewritten from a share of %v on, want %v", freed, got, want)
		}
		if got > 0 {
			p.last = now
		}
	}
	expect(0, 0, 0)
	expect(time.Second, much, garbageShareBusy)
	expect(10*time.Second, 2*much, garbageShareBusy)
	expect(10*time.Second, mib, 0)
	expect(time.Minute, mib, garbageShare)
	expect(time.Hour, 0, 0)
	expect(time.Second, much, garbageShareBusy)
	expect(time.Minute, 0, garbageShare)
	expect(time.Second, mib, 0)
	full = true
	expect(time.Second, mib, garbageShare)
	expect(time.Second, 0, 0)

	cfg := testConfig(t, t.TempDir())
	cfg.ReclaimEvery = 50 * time.Millisecond
	cfg.ReclaimBytes = 1 << 40 // little is deleted
	s := openStore(t, cfg)
	blobs := fillBy(t, s, 1, 240, mib, 1)
	kept := func(i int) bool { return i%3 > 0 }
	deleteSome(t, s, blobs, func(i int) bool { return !kept(i) })
	within(t, time.Minute, func() bool { return diskUse(t, s).vlog < 200*mib })
	checkAll(t, s, blobs, mib, kept)
}

func TestReclaim_KeepsLiveBlobs(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	const size = 1 * mib
	blobs := fill(t, s, 1, 128, size)
	kept := func(i int) bool { return i%4 == 3 }
	deleteSome(t, s, blobs, func(i int) bool { return !kept(i) })
	if err := s.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if u := diskUse(t, s); u.vlog > 80*mib {
		t.Errorf("the value log takes %d MiB for 32 MiB of blobs", u.vlog/mib)
	}
	checkAll(t, s, blobs, size, kept)
	if u, err := s.Usage(t.Context()); err != nil || u.Blobs != 32 {
		t.Errorf("usage is %+v, %v; want 32 blobs", u, err)
	}
}

// TestReclaim_WithReadersAndWriters checks that readers never miss an existing blob while the file
// that contains it is rewritten.
func TestReclaim_WithReadersAndWriters(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	const size = 512 << 10
	blobs := fill(t, s, 1, 160, size)
	kept := func(i int) bool { return i%5 == 0 }
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for ctx.Err() == nil {
				checkAll(t, s, blobs, size, kept)
				if _, err := s.List(t.Context(), fs.BlobID{}, blob.ListMax); err != nil {
					t.Errorf("list: %v", err)
				}
			}
		})
	}
	wg.Go(func() {
		for i := uint64(1); ctx.Err() == nil; i++ {
			b := seeded(9, i, 100_000)
			if _, err := s.Stage(t.Context(), blobtest.Tx(9, i), b); err != nil {
				t.Errorf("stage: %v", err)
			}
			if err := s.Drop(t.Context(), []blob.Staged{{ID: b.ID, Tx: blobtest.Tx(9, i).ID}}); err != nil {
				t.Errorf("drop: %v", err)
			}
		}
	})
	deleteSome(t, s, blobs, func(i int) bool { return !kept(i) })
	for range 5 {
		if err := s.Reclaim(t.Context()); err != nil {
			t.Errorf("reclaim: %v", err)
		}
	}
	stop()
	wg.Wait()
	if err := s.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	checkAll(t, s, blobs, size, kept)
	if u := diskUse(t, s); u.vlog > 60*mib {
		t.Errorf("the value log takes %d MiB for 16 MiB of blobs", u.vlog/mib)
	}
}

// Badger only looks at the file with the most garbage, and it cannot rewrite the active file.
func TestReclaim_IsNotBlockedByTheActiveFile(t *testing.T) {
	for _, thirds := range []int{1, 2} {
		reclaimBehindTheActiveFile(t, thirds)
	}
}

// reclaimBehindTheActiveFile keeps so many thirds of the blobs.
func reclaimBehindTheActiveFile(t *testing.T, thirds int) {
	cfg := testConfig(t, t.TempDir())
	cfg.ValueLogFileBytes = 8 * mib
	s := openStore(t, cfg)
	inactive := fillBy(t, s, 1, 120, mib, 1)
	if err := s.reclaimer.rotate(t.Context()); err != nil {
		t.Fatal(err)
	}
	active := fill(t, s, 2, 7, mib)
	// Each other file has less garbage than the active one.
	keep := func(i int) bool { return i%3 < thirds }
	deleteSome(t, s, inactive, func(i int) bool { return !keep(i) })
	deleteSome(t, s, active, all)
	if err := s.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if u := diskUse(t, s); int(u.vlog) > (40*thirds+30)*mib {
		t.Errorf("the value log takes %d MiB for %d MiB of blobs", u.vlog/mib, 40*thirds)
	}
	checkAll(t, s, inactive, mib, keep)
}

func TestReclaim_NoticesDeletionsDuringALongRound(t *testing.T) {
	var s *Store
	var late []*blob.Blob
	cfg := testConfig(t, t.TempDir())
	cfg.ValueLogFileBytes = 8 * mib
	cfg.Faults = func(step string) error {
		if step == "rewrite.read" {
			deleteSome(t, s, late, all)
			s.reclaimer.flushTime.Store(0) // as if the rewrite took much longer than the flush
		}
		return nil
	}
	s = openStore(t, cfg)
	late = fillBy(t, s, 1, 8, mib, 1)
	deleteSome(t, s, fillBy(t, s, 2, 8, mib, 1), func(i int) bool { return i < 4 })
	must.Do(s.Reclaim(t.Context()))
	if left := diskUse(t, s).vlog; left > 10*mib {
		t.Errorf("the value log takes %d MiB for 4 MiB of blobs", left/mib)
	}
}

// Badger rewrites the value-log file between the look-up of a value and the read.
func TestGet_FindsAValueThatMovesWhileItIsRead(t *testing.T) {
	moves := 0
	var s *Store
	cfg := testConfig(t, t.TempDir())
	cfg.Faults = func(step string) error {
		if step != "get.found" || moves > 0 {
			return nil
		}
		for s.reclaimer.rewriteNext(t.Context(), garbageShare) == nil {
			moves++
		}
		return nil
	}
	s = openStore(t, cfg)
	blobs := fill(t, s, 1, 64, mib)
	keep := func(i int) bool { return i%4 == 0 }
	deleteSome(t, s, blobs, func(i int) bool { return !keep(i) })
	if err := s.flush(); err != nil {
		t.Fatal(err)
	}
	checkAll(t, s, blobs, mib, keep)
	if moves == 0 {
		t.Fatal("no file was rewritten")
	}
}

func TestRotate_BeginsANewFile(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	fill(t, s, 1, 4, mib)
	before, err := newestLog(s.space.dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.reclaimer.rotate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if after, err := newestLog(s.space.dir); err != nil || after == before {
		t.Fatalf("the active file is %d, before it was %d, %v", after, before, err)
	}
}

func TestSweep_DeletesValuesWithoutAnIndexRecord(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	blobs := fill(t, s, 1, 3, 5000)
	unlisted := seeded(1, 4, 5000)
	err := s.submit(t.Context(), &job{exclusive: func() error {
		return s.db.Update(func(txn *badger.Txn) error {
			return txn.Set(keyOf(valuePrefix, unlisted.ID), s.codec.appendValue(nil, unlisted))
		})
	}})
	if err != nil {
		t.Fatal(err)
	}
	info := unlisted.Info(nil)
	if _, err := s.Get(t.Context(), &info, 0, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("get a value without an index record: %v", err)
	}
	if err := s.reclaimer.sweep(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left, err := s.reclaimer.unindexed(t.Context()); err != nil || len(left) != 0 {
		t.Fatalf("values without an index record are left: %v, %v", left, err)
	}
	checkAll(t, s, blobs, 5000, all)
}

// within waits until cond returns true, and fails the test after d.
func within(t *testing.T, d time.Duration, cond func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(d); !cond(); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("the condition did not become true within %v", d)
		}
	}
}

// The blob gets an index record after the sweep has found its value, and before the sweep deletes.
func TestSweep_KeepsAValueThatGetsAnIndexRecordMeanwhile(t *testing.T) {
	for name, want := range map[string]error{"staged": nil, "damaged record": fs.ErrCorrupt} {
		t.Run(name, func(t *testing.T) {
			s, b := openStore(t, testConfig(t, t.TempDir())), seeded(1, 1, 5000)
			set := func(prefix byte, value []byte) func() error {
				return updateCall(t, s, func(txn *badger.Txn) error { return txn.Set(keyOf(prefix, b.ID), value) })
			}
			must.Do(set(valuePrefix, s.codec.appendValue(nil, b))())
			meanwhile := stageCall(t, s, b)
			if want != nil {
				meanwhile = set(indexPrefix, []byte("damage"))
			}
			errs := queueInOrder(t, s, func() error { return s.reclaimer.sweep(t.Context()) }, meanwhile)
			if !errors.Is(errs[0], want) || errs[1] != nil {
				t.Errorf("got %v", errs)
			}
			txn := s.db.NewTransaction(false)
			defer txn.Discard()
			if _, err := txn.Get(keyOf(valuePrefix, b.ID)); err != nil {
				t.Errorf("the value: %v", err)
			}
		})
	}
}
