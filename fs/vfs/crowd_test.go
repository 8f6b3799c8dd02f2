package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

const commitTime = 2 * time.Millisecond

// slowLog makes each commit take commitTime, and records its number of operations.
type slowLog struct {
	fs.Meta
	mu      sync.Mutex
	sizes   []int
	refused fs.Ino // a write to it is refused
}

func (l *slowLog) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	time.Sleep(commitTime)
	l.mu.Lock()
	l.sizes = append(l.sizes, len(tx.Ops))
	i := slices.IndexFunc(tx.Ops, func(op fs.Op) bool { return l.refused != 0 && fs.Changed(op) == l.refused })
	l.mu.Unlock()
	if i >= 0 {
		return &fs.TxResult{Err: fs.CodeQuota, Failed: i}, nil
	}
	return l.Meta.Commit(ctx, tx)
}

func (l *slowLog) take() (sizes []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	sizes, l.sizes = l.sizes, nil
	return sizes
}

func withSlowLog(t *testing.T, test func(t *testing.T, w *world, m *mount, log *slowLog)) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := compactingWorld(t)
		log := &slowLog{}
		w.wrap = func(m fs.Meta) fs.Meta { log.Meta = m; return log }
		m := w.start(t, Config{})
		m.awaitLeases()
		w.wrap = nil
		test(t, w, m, log)
	})
}

func inThreads(n int, work func(thread int)) {
	var threads sync.WaitGroup
	for i := range n {
		threads.Go(func() { work(i) })
	}
	threads.Wait()
}

func (m *mount) storedFiles(n int) (files []*Handle) {
	for i := range n {
		files = append(files, m.stored(fmt.Sprint(i), nil))
	}
	return files
}

func TestConcurrentAppends_ShareCommitsAndAreDurable(t *testing.T) {
	withSlowLog(t, func(t *testing.T, w *world, m *mount, log *slowLog) {
		const threads, rounds, size = 32, 10, 4096
		files, content := m.storedFiles(threads), pattern(1, rounds*size)
		log.take()
		inThreads(threads, func(i int) {
			for off := 0; off < len(content); off += size {
				files[i].mustWrite(t, content[off:][:size], uint64(off))
				if err := files[i].Fsync(ctxT(t), false); err != nil || files[i].n.IsUnflushed() {
					t.Errorf("fsync has returned before its commit, with %v", err)
				}
			}
		})
		if n := len(log.take()); n > threads*rounds/4 {
			t.Errorf("%d transactions for %d fsyncs", n, threads*rounds)
		}
		w.leased(t, Config{}).open("31", rw).mustBe(t, content)
	})
}

// The threads need more memory than the mount has, so writes wait for groups, too.
func TestConcurrentSyncsOfOneFile_KeepEveryWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const threads, rounds, size = 32, 10, 16 << 10
		w, _ := compactingWorld(t)
		m := w.leased(t, Config{DirtyMax: 256 << 10, BlobSize: 128 << 10})
		m.sw.hook("flush.decide.before", func() error { time.Sleep(commitTime); return nil })
		h, content := m.stored("f", nil), pattern(1, threads*rounds*size)
		inThreads(threads, func(i int) {
			for off := i * size; off < len(content); off += threads * size {
				h.mustWrite(t, content[off:][:size], uint64(off))
				must.Do(h.Fsync(ctxT(t), false))
			}
		})
		h.mustBe(t, content)
		w.leased(t, Config{}).open("f", rw).mustBe(t, content)
	})
}

func TestSharedCommit_ThatFailsGivesNoCallerASuccess(t *testing.T) {
	for cause, attempts := range map[error]int{fs.ErrTooLarge: 1, fs.ErrUnavailable: 2} { // a loss is reported once
		withSlowLog(t, func(t *testing.T, _ *world, m *mount, _ *slowLog) {
			files := m.storedFiles(32)
			m.sw.hook("flush.decide.before", func() error { time.Sleep(commitTime); return cause })
			inThreads(len(files), func(i int) {
				files[i].mustWrite(t, pattern(1, 5000), 0)
				for range attempts {
					if files[i].Fsync(ctxT(t), false) == nil {
						t.Errorf("fsync of file %d succeeds despite %v", i, cause)
					}
				}
			})
		})
	}
}

// The descriptor reports a loss only once. Each call that has waited for the lost data must fail anyway.
func TestLossBeforeAGroupIsFlushed_FailsAllItsCallsOnOneDescriptor(t *testing.T) {
	withSlowLog(t, func(t *testing.T, _ *world, m *mount, _ *slowLog) {
		files := m.storedFiles(3)
		m.sw.hook("flush.decide.before", func() error { time.Sleep(commitTime); return fs.ErrFenced })
		inThreads(8, func(i int) {
			h := files[min(i, 2)] // the first two calls are flushed at once, and the others wait for them
			time.Sleep(time.Duration(i))
			h.mustWrite(t, pattern(1, 5000), uint64(i)*5000)
			if err := h.Fsync(ctxT(t), false); !errors.Is(err, fs.ErrFenced) {
				t.Errorf("the write of thread %d is lost, and its fsync returns %v", i, err)
			}
		})
	})
}

func TestConcurrentNewFiles_ShareBlobsAndCommits(t *testing.T) {
	withSlowLog(t, func(t *testing.T, _ *world, m *mount, log *slowLog) {
		const threads, rounds = 32, 8
		content := pattern(1, 128<<10)
		inThreads(threads, func(i int) {
			for round := range rounds {
				h := m.create(fmt.Sprint(i, "-", round))
				h.mustWrite(t, content, 0)
				must.Do(h.Fsync(ctxT(t), false))
			}
		})
		if blobs, commits := m.sw.count("stage"), len(log.take()); max(blobs, commits) > threads*rounds/4 {
			t.Errorf("%d blobs and %d transactions for %d files", blobs, commits, threads*rounds)
		}
	})
}

func TestSharedCommit_FailsOnlyTheFileThatIsRefused(t *testing.T) {
	withSlowLog(t, func(t *testing.T, _ *world, m *mount, log *slowLog) {
		files := m.storedFiles(8)
		log.refused = files[5].Ino()
		log.take()
		inThreads(len(files), func(i int) {
			time.Sleep(time.Duration(i))
			files[i].mustWrite(t, pattern(1, 5000), 0)
			if err := files[i].Fsync(ctxT(t), false); (err != nil) != (i == 5) || i == 5 && !errors.Is(err, fs.ErrQuota) {
				t.Errorf("fsync of file %d: %v", i, err)
			}
		})
		if sizes := log.take(); slices.Max(sizes) < 6 {
			t.Errorf("the files have shared no commit: %v", sizes)
		}
	})
}

func TestLoneFsync_WaitsForNobodyEvenWhileOthersWaitForStorageNodes(t *testing.T) {
	withSlowLog(t, func(t *testing.T, _ *world, m *mount, _ *slowLog) {
		files := m.storedFiles(8)
		m.sw.hook("stage", func() error { time.Sleep(time.Second); return nil })
		inThreads(len(files), func(i int) {
			size, most := 128<<10, 1100*time.Millisecond // no group waits for a whole stuck one
			if time.Sleep(time.Duration(i)); i == len(files)-1 {
				size, most = 5000, commitTime
			}
			files[i].mustWrite(t, pattern(1, size), 0)
			began := time.Now()
			if must.Do(files[i].Fsync(ctxT(t), false)); time.Since(began) > most {
				t.Errorf("fsync of %d bytes takes %v", size, time.Since(began))
			}
		})
	})
}

func TestBulkJob_CommitsSmallBatchesOnlyWhileAnotherMountSyncs(t *testing.T) {
	withSlowLog(t, func(t *testing.T, w *world, m *mount, log *slowLog) {
		w.meta.Tell([]fs.NodeInfo{{ID: "n1"}})
		other := w.leased(t, Config{}).stored("log", nil)
		largestBatch := func(prefix string) int {
			log.take()
			for i := range 500 {
				m.create(fmt.Sprint(prefix, i)).mustWrite(t, []byte("x"), 0)
			}
			must.Succeed(t, m.Sync(ctxT(t)))
			return slices.Max(log.take())
		}
		time.Sleep(time.Minute)
		other.mustWrite(t, []byte("x"), 0)
		other.mustFlush(t)
		largestBatch("first")
		if largestBatch("beside one") <= 256 {
			t.Error("a single fsync makes the batches small")
		}
		stop := keepSyncing(t, other)
		time.Sleep(5 * commitTime)
		largestBatch("unaware")
		if n := largestBatch("crowded"); n > 256 {
			t.Errorf("beside a small job, a batch has %d operations", n)
		}
		stop()
		time.Sleep(300 * time.Millisecond) // less than the time between two keepalives
		largestBatch("unaware again")
		if largestBatch("alone") < 500 {
			t.Error("the batches stay small")
		}
	})
}

const syncingJob Job = 7

// keepSyncing appends to a file and syncs it, until stop is called.
func keepSyncing(t *testing.T, h *Handle) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var syncer sync.WaitGroup
	syncer.Go(func() {
		for off := uint64(0); ctx.Err() == nil; off++ {
			_, err := h.Write(t.Context(), []byte("x"), off)
			if err := errors.Join(err, h.Fsync(WithJob(t.Context(), syncingJob), false)); err != nil {
				t.Error(err)
			}
			time.Sleep(commitTime / 3)
		}
	})
	return func() { cancel(); syncer.Wait() }
}

func TestBulkJob_GivesWayToTheFsyncsOfAnotherJobOnItsMount(t *testing.T) {
	for _, job := range []Job{syncingJob, syncingJob + 1} {
		withSlowLog(t, func(t *testing.T, w *world, m *mount, log *slowLog) {
			defer keepSyncing(t, m.stored("log", nil))()
			for i := range 6000 {
				if i == 5000 {
					log.take()
				}
				must.Get(m.Mknod(WithJob(t.Context(), job), Caller{}, fs.RootIno, fmt.Sprint(i), fs.TypeRegular, 0o644, 0))
				time.Sleep(commitTime / 200)
			}
			must.Succeed(t, m.Sync(ctxT(t)))
			if n := slices.Max(log.take()); n > 256 != (job == syncingJob) {
				t.Errorf("a batch of job %d has %d operations", job, n)
			}
		})
	}
}

func TestLongQueueOfBatches_IsNoTimeOutAndDelaysNoFsync(t *testing.T) {
	withSlowLog(t, func(t *testing.T, w *world, other *mount, log *slowLog) {
		w.meta.Tell([]fs.NodeInfo{{ID: "n1"}})
		const timeout = 20 * commitTime
		w.wrap = func(m fs.Meta) fs.Meta { return &slowLog{Meta: m} }
		m := w.start(t, Config{OpTimeout: timeout})
		m.awaitLeases()
		defer keepSyncing(t, other.stored("log", nil))()
		var files []*Handle
		for i := range 2000 {
			files = append(files, m.create(fmt.Sprint(i)))
		}
		must.Succeed(t, m.Sync(ctxT(t)))
		for _, h := range files {
			h.mustWrite(t, []byte("x"), 0)
		}
		began, synced := time.Now(), make(chan error)
		go func() { synced <- m.Sync(t.Context()) }()
		synctest.Wait()
		if err := files[1500].Fsync(t.Context(), false); err != nil || time.Since(began) > 2*commitTime {
			t.Errorf("fsync of a file in the queue: %v after %v", err, time.Since(began))
		}
		if err := <-synced; err != nil || time.Since(began) < 2*timeout {
			t.Errorf("the batches took %v: %v", time.Since(began), err)
		}
	})
}

// The writers need more memory than the mount has, sync twice, and compete with syncs of the whole mount.
func TestConcurrentSyncs_EndAlthoughMemoryIsShort(t *testing.T) {
	withSlowLog(t, func(t *testing.T, w *world, reader *mount, _ *slowLog) {
		w.wrap = func(m fs.Meta) fs.Meta { return &slowLog{Meta: m} }
		m := w.start(t, Config{BlobSize: 256 << 10, DirtyMax: 512 << 10})
		m.awaitLeases()
		const appends, size = 5, 16 << 10
		files := m.storedFiles(64)
		inThreads(len(files), func(i int) {
			for k := range uint64(appends) {
				_, err := files[i].Write(t.Context(), make([]byte, size), k*size)
				if i%16 == 0 {
					err = errors.Join(err, m.Sync(t.Context()))
				}
				if err := errors.Join(err, files[i].Fsync(t.Context(), false)); err != nil || files[i].n.IsUnflushed() {
					t.Errorf("file %d is not durable: %v", i, err)
				}
				if began := time.Now(); files[i].Fsync(t.Context(), false) != nil || time.Since(began) > 0 {
					t.Errorf("a second fsync of file %d has failed or waited", i)
				}
			}
		})
		for _, h := range files {
			if a := must.Get(reader.Getattr(t.Context(), h.Ino())); a.Size != appends*size {
				t.Errorf("inode %d has %d bytes", a.Ino, a.Size)
			}
		}
	})
}

func TestInlineData_MovesInStepsEvenIfItsBeginningIsOverwritten(t *testing.T) {
	for overwritten, commits := range map[int]int{0: 4, remapInlineBytes: 5} {
		withSlowLog(t, func(t *testing.T, w *world, m *mount, log *slowLog) {
			const size = 16 << 10
			h, content := m.stored("log", nil), pattern(1, 4*remapInlineBytes)
			var list []state.MappedExtent
			for off := uint64(0); off < uint64(len(content)); off += size {
				e := fs.Extent{Off: off, Len: size, Data: slices.Clone(content[off:][:size])}
				h.mustWrite(t, e.Data, off)
				must.Succeed(t, h.Fsync(t.Context(), false))
				list = append(list, state.MappedExtent{Ino: h.Ino(), Extent: e})
			}
			clear(content[:overwritten])
			h.mustWrite(t, content[:overwritten], 0)
			h.mustFlush(t)
			log.take()
			used := must.Get(m.Repack(t.Context(), list))
			if n := len(log.take()); int(used) != len(content)-overwritten || n != commits {
				t.Errorf("%d bytes have moved in %d transactions", used, n)
			}
			w.deleteGarbage(t)
			w.leased(t, Config{}).open("log", rw).mustBe(t, content)
		})
	}
}

// tar writes each file and sets its time. So a small batch of creations has too little room for all
// the data.
func TestBulkJob_DataThatOverflowsASmallBatchFollowsItsCreation(t *testing.T) {
	withSlowLog(t, func(t *testing.T, w *world, m *mount, _ *slowLog) {
		w.meta.Tell([]fs.NodeInfo{{ID: "n1"}})
		other := w.leased(t, Config{})
		defer keepSyncing(t, other.stored("log", nil))()
		time.Sleep(5 * time.Second)
		const files = 230
		for i := range files {
			h := m.create(fmt.Sprint(i))
			h.mustWrite(t, []byte("x"), 0)
			must.Get(m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetMtime, Mtime: 42}))
		}
		if err := m.Sync(ctxT(t)); err != nil {
			t.Errorf("sync: %v", err)
		}
		lost := 0
		for i := range files {
			if must.Get(other.Lookup(ctxT(t), fs.RootIno, fmt.Sprint(i))).Size != 1 {
				lost++
			}
		}
		if lost > 0 {
			t.Errorf("%d of %d files are empty", lost, files)
		}
	})
}
