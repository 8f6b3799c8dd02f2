package vfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/compact"
	"dfs/fs"
	"dfs/fs/vfs/cache"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/tier"
)

// localMeta is the metadata as the leader's compactor reads it.
type localMeta struct{ *memleader.Cluster }

func (localMeta) Leader() (uint64, bool) { return 1, true }

func (m localMeta) Local(fn func(state.View, uint64) error) (err error) {
	m.View(func(v state.View) { err = fn(v, 0) })
	return err
}

// compact runs one round of the compactor, which uses m, and then deletes all garbage blobs.
func (w *world) compact(t testing.TB, m *mount) error {
	t.Helper()
	c := compact.New(compact.Config{Meta: localMeta{w.meta}, BytesPerSecond: 1 << 40, Logger: slog.New(slog.DiscardHandler),
		Files: func(context.Context) (compact.Files, error) { return m.FS, nil }})
	_, err := c.Round(ctxT(t))
	w.deleteGarbage(t)
	return err
}

// deleteGarbage deletes the blobs that no file needs, as the leader does after the grace time.
func (w *world) deleteGarbage(t testing.TB) {
	t.Helper()
	w.meta.View(func(v state.View) {
		list, err := v.Garbage(fs.BlobID{}, 1<<20)
		if err != nil {
			t.Error(err)
		}
		for _, g := range list {
			if err := w.store.Delete(ctxT(t), []fs.BlobID{g.ID}); err != nil {
				t.Error(err)
			}
		}
	})
}

// storedBytes returns how many bytes the blobs have that are not garbage, and how many of them files
// map.
func (w *world) storedBytes(t testing.TB) (stored, live uint64) {
	t.Helper()
	w.meta.View(func(v state.View) {
		list, err := v.Blobs(fs.BlobID{}, 1<<20)
		if err != nil {
			t.Error(err)
		}
		for _, b := range list {
			if b.LiveBytes > 0 {
				stored += uint64(b.Length)
				live += b.LiveBytes
			}
		}
	})
	return stored, live
}

func (w *world) extents(t testing.TB, ino fs.Ino) (n int) {
	t.Helper()
	w.meta.View(func(v state.View) {
		for from, more := uint64(0), true; more; more = from != 0 {
			l, err := v.Layout(ino, from, fs.SizeMax)
			if err != nil {
				t.Fatal(err)
			}
			n, from = n+len(l.Extents), l.More
		}
	})
	return n
}

func TestCompaction_FreesBlobsThatAreMostlyInUseWhenTheDisksAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		h, content := m.create("f"), pattern(1, 1_000_000)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		h.mustWrite(t, content[:100_000], 0)
		h.mustFlush(t)
		c := compact.New(compact.Config{Meta: localMeta{w.meta}, Logger: slog.New(slog.DiscardHandler),
			Files: func(context.Context) (compact.Files, error) { return m.FS, nil }})
		for _, step := range []struct {
			needed, hasRoom bool
			stored          uint64
		}{{false, true, 1_100_000}, {true, false, 1_100_000}, {true, true, 1_000_000}} {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			c.Relieve(ctx, func() (bool, bool) { return step.needed, step.hasRoom })
			cancel()
			if stored, _ := w.storedBytes(t); stored != step.stored {
				t.Errorf("%+v: %d bytes are stored", step, stored)
			}
		}
		h.mustBe(t, content)
	})
}

func TestCompaction_FreesTheSpaceOfPunchedFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, node := w.leased(t, Config{}), w.leased(t, Config{})
		h, content := m.create("f"), pattern(1, 4*fs.BlobMax)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		for at := range len(content) / fs.BlobMax {
			hole := fs.Range{From: uint64(at*fs.BlobMax + 4096), To: uint64((at + 1) * fs.BlobMax)}
			if err := h.Allocate(ctxT(t), fs.Allocate{Mode: fs.AllocatePunch, Off: hole.From, Len: hole.To - hole.From,
				KeepSize: true}); err != nil {
				t.Fatal(err)
			}
			clear(content[hole.From:hole.To])
		}
		h.mustFlush(t)
		if stored, live := w.storedBytes(t); stored != uint64(len(content)) || live != 4*4096 {
			t.Fatalf("before: %d bytes are stored, and %d mapped", stored, live)
		}
		before := m.attr(h.Ino())
		if err := w.compact(t, node); err != nil {
			t.Fatal(err)
		}
		if stored, live := w.storedBytes(t); stored != 4*4096 || live != stored {
			t.Errorf("after: %d bytes are stored, and %d mapped", stored, live)
		}
		if now := m.attr(h.Ino()); now != before {
			t.Errorf("the attributes are %+v, were %+v", now, before)
		}
		h.mustBe(t, content) // m still has the old extents among its records
		node.open("f", rw).mustBe(t, content)
		w.audit(t)
	})
}

func TestCompaction_JoinsTheExtentsOfALog(t *testing.T) {
	tier.Slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, node := w.leased(t, Config{}), w.leased(t, Config{})
		h := m.create("log")
		var content []byte
		for n := range 10_000 {
			record := pattern(n, 400+n%300) // some of the records are short enough for the metadata
			h.mustWrite(t, record, uint64(len(content)))
			h.mustFlush(t)
			content = append(content, record...)
		}
		before := w.extents(t, h.Ino())
		if err := w.compact(t, node); err != nil {
			t.Fatal(err)
		}
		after := w.extents(t, h.Ino())
		t.Logf("%d bytes: %d extents before, %d after", len(content), before, after)
		if before < 100 || after > 2+len(content)/longEnough {
			t.Errorf("%d bytes had %d extents and have %d", len(content), before, after)
		}
		h.mustBe(t, content)
		node.open("log", rw).mustBe(t, content)
		w.audit(t)
	})
}

// longEnough is the average length of extents that is promised for logs.
const longEnough = 1 << 20

func TestCompaction_DoesNotCopyWhatClonesShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, node := w.leased(t, Config{}), w.leased(t, Config{})
		const record = 100_000 // long enough for a blob of its own
		h, content := m.create("log"), pattern(1, 5*record)
		for at := 0; at < len(content); at += record {
			h.mustWrite(t, content[at:at+record], uint64(at))
			h.mustFlush(t)
		}
		c := m.create("clone")
		if _, err := h.clone(ctxT(t), c, fs.Clone{Len: uint64(len(content))}); err != nil {
			t.Fatal(err)
		}
		before, _ := w.storedBytes(t)
		if err := w.compact(t, node); err != nil {
			t.Fatal(err)
		}
		if after, _ := w.storedBytes(t); after > before {
			t.Errorf("%d bytes are stored, and were %d", after, before)
		}
		c.mustBe(t, content)
		w.audit(t)
	})
}

// One of three files has a blob whose last replica is lost.
func TestCompaction_LeavesOutWhatCannotBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, node := w.leased(t, Config{}), w.leased(t, Config{})
		var files []*Handle
		for n := range 3 {
			h := m.create(fmt.Sprint(n))
			h.mustWrite(t, pattern(n, 300_000), 0)
			h.mustFlush(t)
			if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 100_000}); err != nil {
				t.Fatal(err)
			}
			h.mustFlush(t)
			files = append(files, h)
		}
		w.meta.View(func(v state.View) {
			l, err := v.Layout(files[1].Ino(), 0, 1)
			if err != nil {
				t.Fatal(err)
			}
			if err := w.store.Delete(ctxT(t), []fs.BlobID{l.Extents[0].Blob}); err != nil {
				t.Fatal(err)
			}
		})
		mustBeErr(t, w.compact(t, node), fs.ErrNotExist)
		if stored, live := w.storedBytes(t); stored != 500_000 || live != 300_000 {
			t.Errorf("%d bytes are stored, and %d mapped, want the lost blob and the rest of the others", stored, live)
		}
		for n := 0; n < 3; n += 2 {
			node.open(fmt.Sprint(n), rw).mustBe(t, pattern(n, 300_000)[:100_000])
		}
	})
}

// While a node is down, a commit needs only MinReplicas votes. But the old replicas are deleted
// afterwards.
func TestCompaction_DoesNotLowerTheNumberOfReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := []fs.NodeID{"n1", "n2", "n3"}
		w := newWorld(t, memleader.Config{Replicas: 3, MinReplicas: 2, Nodes: []fs.NodeInfo{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}})
		w.votes = func() []fs.NodeID { return all }
		m := w.leased(t, Config{})
		up := all[:2]
		w.votes = func() []fs.NodeID { return up }
		node := w.leased(t, Config{})
		h, content := m.create("f"), pattern(1, 300_000)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 100_000}); err != nil {
			t.Fatal(err)
		}
		h.mustFlush(t)
		mustBeErr(t, w.compact(t, node), fs.ErrUnavailable)
		if stored, _ := w.storedBytes(t); stored != 300_000 {
			t.Errorf("while a node is down: %d bytes are stored, want the old blob", stored)
		}
		up = all
		if err := w.compact(t, node); err != nil {
			t.Fatal(err)
		}
		if stored, _ := w.storedBytes(t); stored != 100_000 {
			t.Errorf("with all nodes: %d bytes are stored, want a new blob", stored)
		}
		h.mustBe(t, content[:100_000])
	})
}

// An erasure-coded blob has one replica, but the loss of two nodes does not harm it. So its copy
// needs as many replicas as any other blob.
func TestMostReplicas_OfACodedBlobIsTheUsualNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, b := range map[int]*state.BlobRecord{
			2: {BlobInfo: fs.BlobInfo{Replicas: []fs.NodeID{"a", "b"}}},
			3: {BlobInfo: fs.BlobInfo{Replicas: []fs.NodeID{"a"}},
				Stripe: fs.BlobID{Session: fs.ParitySession, Counter: 1}},
		} {
			e := state.MappedExtent{Extent: fs.Extent{Len: 1, Blob: fs.BlobID{Session: 1, Counter: 1}}, Stored: b}
			if got := mostReplicas([]state.MappedExtent{e}, 3); got != want {
				t.Errorf("%+v counts as %d replicas, want %d", b, got, want)
			}
		}
	})
}

// Two mounts write to one file in turns, and with flushes at random, while the compactor moves its
// data all the time.
func TestCompaction_LosesNothingOfConcurrentWriters(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	w := newWorld(t, memleader.Config{})
	mounts, node := []*mount{w.leased(t, Config{}), w.leased(t, Config{})}, w.leased(t, Config{})
	first := mounts[0].createKnown("f")
	files := []*Handle{first, mounts[1].open("f", rw)}
	stop, rounds := make(chan struct{}), 0
	var run sync.WaitGroup
	run.Go(func() {
		for ; ; rounds++ {
			select {
			case <-stop:
				return
			default:
			}
			if err := w.compact(t, node); err != nil {
				t.Error(err)
			}
		}
	})
	r := rand.New(rand.NewPCG(1, 2))
	want := make([]byte, 200_000)
	first.mustWrite(t, want, 0)
	for n := range 500 {
		h := files[r.IntN(2)]
		off := r.IntN(len(want))
		length := 1 + r.IntN(min(len(want)-off, []int{100, 5000, 50_000}[r.IntN(3)]))
		if r.IntN(4) == 0 {
			if err := h.Allocate(ctxT(t), fs.Allocate{Mode: fs.AllocatePunch, Off: uint64(off), Len: uint64(length),
				KeepSize: true}); err != nil {
				t.Fatal(err)
			}
			clear(want[off : off+length])
		} else {
			p := pattern(n, length)
			h.mustWrite(t, p, uint64(off))
			copy(want[off:], p)
		}
		if r.IntN(3) == 0 {
			h.mustFlush(t)
		}
		if r.IntN(10) == 0 {
			files[r.IntN(2)].mustBe(t, want)
		}
	}
	close(stop)
	run.Wait()
	files[0].mustFlush(t)
	files[1].mustFlush(t)
	if err := w.compact(t, node); err != nil {
		t.Fatal(err)
	}
	for _, h := range files {
		h.mustBe(t, want)
	}
	t.Logf("%d rounds", rounds)
	w.audit(t)
}

// The node that compacts crashes at each step, or the step fails.
func TestCompaction_LeavesTheOldOrTheNewExtents(t *testing.T) {
	for _, step := range []string{"get", "flush.prepare.before", "stage", "stage.answer", "flush.prepare.after",
		"op.decide.before", "commit", "commit.answer", "op.decide.after"} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, memleader.Config{})
				m := w.leased(t, Config{})
				h, content := m.create("f"), pattern(1, 300_000)
				h.mustWrite(t, content, 0)
				h.mustFlush(t)
				if err := h.Allocate(ctxT(t), fs.Allocate{Mode: fs.AllocatePunch, Off: 1000, Len: 280_000,
					KeepSize: true}); err != nil {
					t.Fatal(err)
				}
				clear(content[1000:281_000])
				h.mustFlush(t)
				node := w.start(t, Config{OpTimeout: 100 * time.Millisecond})
				node.sw.hook(step, func() error {
					node.sw.set("*", fs.ErrUnavailable) // nothing that it sends arrives any more
					return fs.ErrUnavailable
				})
				if err := w.compact(t, node); err == nil {
					t.Error("no error")
				}
				h.mustBe(t, content)
				node.abandon()
				if err := w.meta.Expire(fs.Session{ID: node.Session()}); err != nil && !errors.Is(err, fs.ErrFenced) {
					t.Log(err)
				}
				next := w.leased(t, Config{})
				if err := w.compact(t, next); err != nil {
					t.Error(err)
				}
				if stored, live := w.storedBytes(t); stored != 20_000 || live != stored {
					t.Errorf("%d bytes are stored, and %d mapped", stored, live)
				}
				next.open("f", rw).mustBe(t, content)
				w.audit(t)
			})
		})
	}
}

// A mount has cached where the bytes of a file are. It asks again before it reads from blobs that may
// be deleted by now.
func TestCompaction_OfAFileThatIsReadLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		var slept atomic.Int64
		m, node := w.leased(t, Config{}), w.leased(t, Config{})
		reader := w.leased(t, Config{CacheSize: 1, ReadAhead: -1, Boottime: func() time.Duration {
			return uptime() + time.Duration(slept.Load())
		}})
		h, content := m.create("f"), pattern(1, 100_000)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		truncated := fs.Setattr{Set: fs.SetSize, Size: 40_000}
		if _, err := m.Setattr(ctxT(t), h.Ino(), truncated); err != nil {
			t.Fatal(err)
		}
		content = content[:40_000]
		r := reader.open("f", rw)
		r.mustBe(t, content)
		if err := w.compact(t, node); err != nil {
			t.Fatal(err)
		}
		slept.Store(int64(cache.LayoutAgeMax))
		reader.awaitLeases()
		reader.sw.hook("get.missing", func() error { t.Error("the mount reads a blob that was deleted"); return nil })
		r.mustBe(t, content)
		if n := reader.asked(func() { r.mustBe(t, content) }, "layout"); n > 0 {
			t.Errorf("the next read has asked for the layout %d times", n)
		}
	})
}

// A mount clones a file whose data has moved since it learned the extents. So it gets the old extents
// for the clone, too, and must ask as early as for the source.
func TestCompaction_OfAFileThatIsClonedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		var slept atomic.Int64
		node := w.leased(t, Config{})
		m := w.leased(t, Config{CacheSize: 1, ReadAhead: -1, Boottime: func() time.Duration {
			return uptime() + time.Duration(slept.Load())
		}})
		h, content := m.create("f"), pattern(1, 100_000)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 40_000}); err != nil {
			t.Fatal(err)
		}
		h.mustFlush(t)
		if err := w.compact(t, node); err != nil {
			t.Fatal(err)
		}
		slept.Store(int64(cache.LayoutAgeMax / 2))
		m.awaitLeases()
		c := m.create("clone")
		if _, err := h.clone(ctxT(t), c, fs.Clone{Len: 40_000}); err != nil {
			t.Fatal(err)
		}
		slept.Store(int64(cache.LayoutAgeMax))
		m.awaitLeases()
		m.sw.hook("get.missing", func() error { t.Error("the mount reads a blob that was deleted"); return nil })
		c.mustBe(t, content[:40_000])
	})
}

// A long download goes on while the file is compacted.
func TestCompaction_OfAFileWithAFileReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, node := w.leased(t, Config{CacheSize: 1, ReadAhead: -1}), w.leased(t, Config{})
		h, content := m.create("f"), pattern(1, 300_000)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 100_000}); err != nil {
			t.Fatal(err)
		}
		s, err := m.OpenReader(ctxT(t), h.Ino())
		if err != nil {
			t.Fatal(err)
		}
		defer s.Release()
		got := make([]byte, 100_000)
		for at := 0; at < len(got); at += 50_000 {
			if _, err := s.Read(ctxT(t), got[at:at+50_000], uint64(at)); err != nil {
				t.Fatal(err)
			}
			if err := w.compact(t, node); err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(got, content[:len(got)]) {
			t.Error(diff(got, content))
		}
	})
}

// The leader has failed, and the next one is not elected yet.
func TestRead_OfAFileThatWasOpenForLongWorksWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		var slept atomic.Int64
		m := w.leased(t, Config{OpTimeout: 3 * time.Second, CacheSize: 1, ReadAhead: -1, Boottime: func() time.Duration {
			return uptime() + time.Duration(slept.Load())
		}})
		h, content := m.create("f"), pattern(1, 100_000)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		h.mustBe(t, content)
		slept.Store(int64(cache.LayoutAgeMax))
		m.awaitLeases()
		m.sw.set("layout", fs.ErrUnavailable)
		h.mustBe(t, content)
		m.sw.set("layout", nil)
		if n := m.asked(func() { h.mustBe(t, content) }, "layout"); n != 1 {
			t.Errorf("the next read has asked for the layout %d times, want once", n)
		}
	})
}

func TestRead_OfBytesInTheCacheDoesNotAskWhereTheyAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		var slept atomic.Int64
		m := w.leased(t, Config{Boottime: func() time.Duration { return uptime() + time.Duration(slept.Load()) }})
		h, content := m.create("f"), pattern(1, 100_000)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		h.mustBe(t, content)
		slept.Store(int64(cache.LayoutAgeMax))
		m.awaitLeases()
		if n := m.asked(func() { h.mustBe(t, content) }, "layout"); n > 0 {
			t.Errorf("a read of cached bytes has asked for the layout %d times", n)
		}
	})
}

func TestMostReplicas_OfACodedBlobFollowsItsPolicy(t *testing.T) {
	b := &state.BlobRecord{Stripe: fs.BlobID{Session: fs.ParitySession, Counter: 1}}
	b.Policy.Replicas = 5
	e := state.MappedExtent{Extent: fs.Extent{Len: 1, Blob: fs.BlobID{Session: 1, Counter: 1}}, Stored: b}
	if got := mostReplicas([]state.MappedExtent{e}, 3); got != 5 {
		t.Errorf("%d replicas", got)
	}
}

func TestRepackWith_LeavesInlineDataUnlessItGetsAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := []fs.NodeID{"n1", "n2", "n3"}
		w := newWorld(t, memleader.Config{Replicas: 3, MinReplicas: 2, Nodes: []fs.NodeInfo{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}})
		up := all[:2]
		w.votes = func() []fs.NodeID { return up }
		m := w.leased(t, Config{})
		h, content := m.create("f"), pattern(1, 2000)
		h.mustWrite(t, content, 0)
		h.mustFlush(t)
		list := []state.MappedExtent{{Ino: h.Ino(), Extent: fs.Extent{Len: 2000, Data: content}}}
		mustBeErr(t, errOf(m.RepackWith(ctxT(t), list, 3)), fs.ErrUnavailable)
		up = all
		if used, err := m.RepackWith(ctxT(t), list, 3); used != 2000 || err != nil {
			t.Errorf("with all nodes, %d bytes have moved: %v", used, err)
		}
	})
}
