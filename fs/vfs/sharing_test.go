package vfs

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// policyDirs makes the directories /0 and /1 with a policy each.
func (w *world) policyDirs(t *testing.T, m *mount, policies [2]fs.Policy) (dirs []fs.Ino) {
	w.meta.Tell([]fs.NodeInfo{{ID: "n1"}}) // only events with nodes say that there are policies
	for i, p := range policies {
		dirs = append(dirs, m.mkdir(fs.RootIno, fmt.Sprint(i)))
		must.Succeed(t, m.Sync(ctxT(t)))
		must.Succeed(t, w.meta.SetPolicy(fmt.Sprint("/", i), p))
	}
	time.Sleep(5 * time.Second)
	return dirs
}

// filesIn creates files in some directories by turns.
func (m *mount) filesIn(t *testing.T, dirs []fs.Ino, count int) (files []*Handle) {
	for i := range count {
		_, h, err := m.Create(ctxT(t), Caller{}, dirs[i%len(dirs)], fmt.Sprint(i), 0o644, rw)
		must.Succeed(t, err)
		files = append(files, h)
	}
	return files
}

// mustHaveOwnPolicies checks that each file has data in a blob, and only in blobs with its policy.
func (w *world) mustHaveOwnPolicies(t *testing.T, files []*Handle) {
	t.Helper()
	w.meta.View(func(v state.View) {
		wrong := 0
		for _, h := range files {
			blobs, want := must.Get(v.Layout(h.Ino(), 0, fs.SizeMax)).Blobs, must.Get(v.FilePolicy(h.Ino())).Resolved()
			isWrong := len(blobs) == 0
			for _, info := range blobs {
				b, _, _ := v.BlobRecord(info.ID)
				isWrong = isWrong || b.Policy.Resolved() != want
			}
			if isWrong {
				wrong++
			}
		}
		if wrong > 0 {
			t.Errorf("%d of %d files have no blob, or one with another policy", wrong, len(files))
		}
	})
}

var zonePolicies = [2]fs.Policy{{Placement: "r1"}, {Placement: "r2"}}

func TestFilesWithDifferentPolicies_ShareNoBlob(t *testing.T) {
	const count = 32
	writeAll := func(t *testing.T, files []*Handle) {
		for _, h := range files {
			h.mustWrite(t, pattern(1, 100_000), 0)
		}
	}
	syncAll := func(t *testing.T, files []*Handle, size int, off uint64) {
		inThreads(len(files), func(i int) {
			files[i].mustWrite(t, pattern(1, size), off)
			must.Do(files[i].Fsync(ctxT(t), false))
		})
	}
	for name, flush := range map[string]func(*testing.T, *mount, []fs.Ino, []*Handle){
		"small fsyncs": func(t *testing.T, _ *mount, _ []fs.Ino, files []*Handle) { syncAll(t, files, 4096, 1<<20) },
		"large fsyncs": func(t *testing.T, _ *mount, _ []fs.Ino, files []*Handle) { syncAll(t, files, 100_000, 0) },
		"sync":         func(t *testing.T, _ *mount, _ []fs.Ino, files []*Handle) { writeAll(t, files) },
		"background": func(t *testing.T, m *mount, _ []fs.Ino, files []*Handle) {
			writeAll(t, files)
			m.writer.StartFlush()
		},
		"renames": func(t *testing.T, m *mount, dirs []fs.Ino, files []*Handle) {
			writeAll(t, files)
			for i := range files {
				must.Succeed(t, m.Rename(ctxT(t), dirs[i%2], fmt.Sprint(i), dirs[i%2], fmt.Sprint("new", i), 0))
			}
		},
	} {
		for _, policies := range [][2]fs.Policy{zonePolicies, {{Replicas: 1}, {Replicas: 2}},
			{{Code: "2+1"}, {Code: fs.PolicyOff}}, {{Compress: fs.PolicyOn}, {Compress: fs.PolicyOff}},
			{{OldAfter: time.Hour, OldClass: fs.ClassHDD}, {OldAfter: 2 * time.Hour, OldClass: fs.ClassHDD}}} {
			t.Run(name, func(t *testing.T) {
				withSlowLog(t, func(t *testing.T, w *world, m *mount, _ *slowLog) {
					dirs := w.policyDirs(t, m, policies)
					files := m.filesIn(t, dirs, count)
					flush(t, m, dirs, files)
					must.Succeed(t, m.Sync(ctxT(t)))
					time.Sleep(30 * time.Second) // the leader moves inline data to blobs
					w.mustHaveOwnPolicies(t, files)
					if blobs := m.sw.count("stage"); name != "renames" && blobs > count/4 {
						t.Errorf("%d files have %d blobs", count, blobs)
					}
				})
			})
		}
	}
}

func TestOpenFileThatHasMoved_SharesNoBlobWithItsOldDirectory(t *testing.T) {
	for _, flags := range []fs.RenameFlags{0, fs.RenameExchange} {
		withSlowLog(t, func(t *testing.T, w *world, m *mount, _ *slowLog) {
			dirs := w.policyDirs(t, m, zonePolicies)
			files := m.filesIn(t, dirs, 4)
			must.Succeed(t, m.Rename(ctxT(t), dirs[0], "2", dirs[1], "3", flags))
			if flags == 0 {
				files = files[:3]
			}
			for _, h := range files {
				h.mustWrite(t, pattern(1, 100_000), 0)
			}
			must.Succeed(t, m.Sync(ctxT(t)))
			w.mustHaveOwnPolicies(t, files)
		})
	}
}

// During a quota scan, the leader cannot say which tree a file belongs to.
func TestFilesOfUnknownPolicy_ShareNoBlob(t *testing.T) {
	withSlowLog(t, func(t *testing.T, w *world, first *mount, _ *slowLog) {
		dirs := w.policyDirs(t, first, zonePolicies)
		w.wrap = func(m fs.Meta) fs.Meta { return countingMeta{m} }
		m := w.leased(t, Config{})
		files := m.filesIn(t, dirs, 2)
		for _, h := range files {
			h.mustWrite(t, pattern(1, 100_000), 0)
		}
		must.Succeed(t, m.Sync(ctxT(t)))
		w.mustHaveOwnPolicies(t, files)
	})
}

// stopStaging makes the storage nodes unreachable until the returned function is called.
func (m *mount) stopStaging() (resume func()) {
	var isUp atomic.Bool
	m.sw.hook("stage", func() error {
		if isUp.Load() {
			return nil
		}
		return fs.ErrUnavailable
	})
	return func() { isUp.Store(true) }
}

// The larger size fills more than one transaction.
func TestSmallSyncs_NeedNoStorageNodeAndShareCommits(t *testing.T) {
	for _, size := range []int{4 << 10, 64 << 10} {
		withSlowLog(t, func(t *testing.T, w *world, m *mount, log *slowLog) {
			const threads, rounds = 32, 10
			files := m.filesIn(t, w.policyDirs(t, m, zonePolicies), threads)
			must.Succeed(t, m.Sync(ctxT(t)))
			defer m.stopStaging()()
			log.take()
			inThreads(threads, func(i int) {
				for round := range rounds {
					files[i].mustWrite(t, pattern(2, size), uint64(round*size))
					if err := files[i].Fsync(ctxT(t), false); err != nil {
						t.Errorf("fsync of %d bytes: %v", size, err)
						return
					}
				}
			})
			commits := len(log.take())
			t.Logf("%d fsyncs of %d bytes take %d transactions", threads*rounds, size, commits)
			if commits > threads*rounds/8 {
				t.Error("they share too few")
			}
		})
	}
}

// While the group waits, another thread gives one of its files a blob.
func TestSmallSync_DoesNotWaitForTheBlobOfAnotherFileInItsGroup(t *testing.T) {
	for _, isInFlight := range []bool{false, true} {
		withSlowLog(t, func(t *testing.T, _ *world, m *mount, _ *slowLog) {
			files := m.storedFiles(8)
			grown := files[len(files)-1]
			m.sw.hook("stage", func() error { time.Sleep(time.Second); return nil })
			inThreads(len(files)+2, func(i int) {
				time.Sleep(time.Duration(i))
				switch began := time.Now(); {
				case i < len(files):
					files[i].mustWrite(t, pattern(1, 5000), 0)
					must.Do(files[i].Fsync(ctxT(t), false))
					if files[i] != grown && time.Since(began) > 100*time.Millisecond {
						t.Errorf("fsync of file %d takes %v", i, time.Since(began))
					}
				case i == len(files):
					if grown.mustWrite(t, pattern(1, 100_000), 1<<20); isInFlight {
						must.Do(grown.n.Flush(ctxT(t)))
					}
				default:
					grown.mustWrite(t, pattern(1, 5000), 0)
				}
			})
		})
	}
}

// Together the files have more extents than a transaction has operations.
func TestSmallSyncs_OfScatteredBytesFitIntoTransactions(t *testing.T) {
	withSlowLog(t, func(t *testing.T, w *world, m *mount, _ *slowLog) {
		const pieces = 300
		files, content := m.storedFiles(32), make([]byte, 2*pieces)
		for off := 1; off < len(content); off += 2 {
			content[off] = 'x'
			for _, h := range files {
				h.mustWrite(t, content[off:][:1], uint64(off))
			}
		}
		inThreads(len(files), func(i int) { must.Do(files[i].Fsync(ctxT(t), false)) })
		other := w.leased(t, Config{})
		for i := range files {
			other.open(fmt.Sprint(i), rw).mustBe(t, content)
		}
	})
}

func TestFullQuotaOfOneFile_FailsNoOtherFileOfItsGroup(t *testing.T) {
	withSlowLog(t, func(t *testing.T, w *world, m *mount, _ *slowLog) {
		files := m.filesIn(t, w.policyDirs(t, m, zonePolicies), 32)
		limit := fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 100_000}}
		must.Succeed(t, w.meta.SetQuota(fs.QuotaOf{Path: "/0"}, &limit))
		time.Sleep(5 * time.Second)
		var refused atomic.Int32
		inThreads(len(files), func(i int) {
			for round := range uint64(4) {
				_, err := files[i].Write(t.Context(), pattern(1, 5000), round*5000)
				if i%2 == 0 && errors.Is(err, fs.ErrQuota) {
					refused.Add(1)
				} else if err = errors.Join(err, files[i].Fsync(t.Context(), false)); err != nil {
					t.Errorf("file %d: %v", i, err)
				}
			}
		})
		if refused.Load() == 0 {
			t.Error("the quota has refused nothing")
		}
	})
}

func TestSmallSync_NeedsNoStorageNodeIfABackgroundFlushOvertakesItsGroup(t *testing.T) {
	withSlowLog(t, func(t *testing.T, _ *world, m *mount, _ *slowLog) {
		files := m.storedFiles(8)
		defer m.stopStaging()()
		time.AfterFunc(commitTime/2, m.writer.StartFlush)
		inThreads(len(files), func(i int) {
			files[i].mustWrite(t, pattern(1, 5000), 0)
			if err := files[i].Fsync(ctxT(t), false); err != nil {
				t.Errorf("fsync of file %d: %v", i, err)
			}
		})
	})
}
