package badgerstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
)

// TestConcurrentStages_ShareOneSync blocks the writer at its first sync while other callers fill
// its queue.
func TestConcurrentStages_ShareOneSync(t *testing.T) {
	var batches atomic.Int32
	held, release := make(chan struct{}, 1), make(chan struct{})
	cfg := testConfig(t, t.TempDir())
	cfg.Faults = func(step string) error {
		if step == "batch.before" && batches.Add(1) == 1 {
			held <- struct{}{}
			<-release
		}
		return nil
	}
	s := openStore(t, cfg)
	var wg sync.WaitGroup
	stage := func(i uint64) {
		if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), seeded(1, i, 1000)); err != nil {
			t.Errorf("stage: %v", err)
		}
	}
	wg.Go(func() { stage(1) })
	<-held
	const others = 20
	for i := range uint64(others) {
		wg.Go(func() { stage(i + 2) })
	}
	within(t, timeoutLong, func() bool { return len(s.queue) == others })
	close(release)
	wg.Wait()
	if n := batches.Load(); n != 2 {
		t.Fatalf("%d calls of Stage took %d syncs, want 2", others+1, n)
	}
}

// Jobs that do not fit into a batch must go into the next one, and none may be lost.
func TestBatch_StaysWithinItsLimits(t *testing.T) {
	var batches atomic.Int32
	held, release := make(chan struct{}, 1), make(chan struct{})
	cfg := testConfig(t, t.TempDir()) // value-log files of 16 MiB, so batches of 8 MiB
	cfg.Faults = func(step string) error {
		if step == "batch.before" && batches.Add(1) == 1 {
			held <- struct{}{}
			<-release
		}
		return nil
	}
	s := openStore(t, cfg)
	var wg sync.WaitGroup
	for i := range uint64(13) {
		wg.Go(func() {
			if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), seeded(1, i+1, 4*mib)); err != nil {
				t.Errorf("stage: %v", err)
			}
		})
		if i == 0 {
			<-held
		}
	}
	within(t, timeoutLong, func() bool { return len(s.queue) == 12 })
	close(release)
	wg.Wait()
	if n := batches.Load(); n < 7 {
		t.Fatalf("52 MiB were written in %d batches, but a batch may have 8 MiB at most", n)
	}
	if list, err := s.List(t.Context(), fs.BlobID{}, 100); err != nil || len(list) != 13 {
		t.Fatalf("the store has %d blobs, %v; want 13", len(list), err)
	}
}

// The caller stops waiting while the writer handles its blob.
func TestCancelledStage_ReleasesItsReservations(t *testing.T) {
	held, release := make(chan struct{}, 1), make(chan struct{})
	cfg := testConfig(t, t.TempDir())
	cfg.Faults = func(step string) error {
		if step == "batch.before" {
			held <- struct{}{}
			<-release
		}
		return nil
	}
	s := openStore(t, cfg)
	ctx, cancel := context.WithCancel(t.Context())
	reply := make(chan error, 1)
	b := seeded(1, 1, mib)
	go func() {
		_, err := s.Stage(ctx, blobtest.Tx(1, 1), b)
		reply <- err
	}()
	<-held
	cancel()
	if err := <-reply; !errors.Is(err, context.Canceled) {
		t.Fatalf("stage: %v", err)
	}
	clear(b.Data) // Stage has returned, so the caller may change the data
	close(release)
	within(t, timeoutLong, func() bool {
		s.space.mu.Lock()
		defer s.space.mu.Unlock()
		return s.space.inFlight == 0 && s.staging.TryAcquire(inFlightBytes)
	})
	whole := seeded(1, 1, mib)
	info := whole.Info(nil)
	if _, err := s.Get(t.Context(), &info, 0, info.Length); err != nil {
		t.Fatalf("get the blob that the writer was handling: %v", err)
	}
}

// pauseWriter keeps the writer busy until resume is called.
func pauseWriter(s *Store) (resume func()) {
	paused, resumed := make(chan struct{}), make(chan struct{})
	s.queue <- &job{done: make(chan error, 1), exclusive: func() error {
		close(paused)
		<-resumed
		return nil
	}}
	<-paused
	return sync.OnceFunc(func() { close(resumed) })
}

// queueInOrder runs each call until it waits for the writer. Only then does the writer begin.
func queueInOrder(t *testing.T, s *Store, calls ...func() error) []error {
	t.Helper()
	var running sync.WaitGroup
	defer running.Wait()
	defer pauseWriter(s)()
	errs := make([]error, len(calls))
	for i, call := range calls {
		running.Go(func() { errs[i] = call() })
		must.Happen(t, timeoutLong, "the call waits for the writer", func() bool { return len(s.queue) > i })
	}
	return errs
}

func stageCall(t *testing.T, s *Store, b *blob.Blob) func() error {
	return func() error { _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), b); return err }
}

// updateCall changes keys without the counts, as damage or Badger would.
func updateCall(t *testing.T, s *Store, update func(*badger.Txn) error) func() error {
	return func() error {
		return s.submit(t.Context(), &job{exclusive: func() error { return s.db.Update(update) }})
	}
}

func TestJobsOfOneBatch_EachGetTheirOwnResult(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	errs := queueInOrder(t, s, stageCall(t, s, seeded(1, 1, 10)), stageCall(t, s, seeded(1, 1, 20)),
		stageCall(t, s, seeded(1, 2, 10)))
	if errs[0] != nil || !errors.Is(errs[1], fs.ErrInvalid) || errs[2] != nil {
		t.Errorf("got %v; only the second blob has an id that is taken", errs)
	}
}

func TestKeyThatBadgerRefuses_FailsTheWholeBatch(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	refused := &job{apply: func(b *batch) error { b.set(nil, nil); return nil }}
	errs := queueInOrder(t, s, func() error { return s.submit(t.Context(), refused) }, stageCall(t, s, seeded(1, 1, 10)))
	if !errors.Is(errs[1], badger.ErrEmptyKey) {
		t.Errorf("stage: %v", errs[1])
	}
}

func TestJobThatIsQueuedAtClose_Fails(t *testing.T) {
	s, j := &Store{queue: make(chan *job, 1)}, &job{done: make(chan error, 1)}
	s.queue <- j
	s.refuseQueued()
	if err := <-j.done; !errors.Is(err, fs.ErrClosed) {
		t.Errorf("got %v", err)
	}
}

func TestCancelledDelete_DoesNotUseTheCallersListLater(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	kept, ids := fill(t, s, 1, 1, 10), []fs.BlobID{blobtest.ID(2, 1)}
	resume := pauseWriter(s)
	defer resume()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- s.Delete(ctx, ids) }()
	must.Happen(t, timeoutLong, "the call waits for the writer", func() bool { return len(s.queue) == 1 })
	cancel()
	<-done
	ids[0] = kept[0].ID
	resume()
	must.Do(s.Alive(t.Context()))
	checkAll(t, s, kept, 10, all)
}

func BenchmarkStage(b *testing.B) {
	for _, size := range []int{64 << 10, fs.BlobMax} {
		for _, callers := range []int{1, 16} {
			b.Run(fmt.Sprintf("%dKiB/callers=%d", size>>10, callers), func(b *testing.B) { benchStage(b, size, callers) })
		}
	}
}

// benchStage measures Stage. With one caller, each blob has its own sync; with several callers,
// blobs share syncs.
func benchStage(b *testing.B, size, callers int) {
	s, err := Open(b.Context(), Config{Dir: b.TempDir(), NodeID: "n1", MaxBytes: 4 << 30})
	if err != nil {
		b.Fatal(err)
	}
	data := blobtest.Bytes(size, 1)
	sums := blob.SumsOf(data)
	var next atomic.Uint64
	b.SetBytes(int64(size))
	b.ResetTimer()
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for {
				i := next.Add(1)
				if i > uint64(b.N) {
					return
				}
				bl := &blob.Blob{ID: blobtest.ID(1, i), Data: data, Sums: sums}
				if _, err := s.Stage(b.Context(), blobtest.Tx(1, i), bl); err != nil {
					b.Errorf("stage: %v", err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	if err := s.Close(); err != nil {
		b.Error(err)
	}
}
