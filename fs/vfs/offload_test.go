package vfs

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
)

// inlineBytes returns how many bytes of a file are in the metadata.
func (w *world) inlineBytes(t testing.TB, ino fs.Ino) (bytes uint64) {
	t.Helper()
	w.meta.View(func(v state.View) {
		l, err := v.Layout(ino, 0, fs.SizeMax)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range l.Extents {
			if e.Inline() {
				bytes += e.Len
			}
		}
	})
	return bytes
}

// syncedBig creates a file of 100,000 bytes, whose last 5000 were synced separately. content is all
// of it.
func syncedBig(t testing.TB, m *mount) (h *Handle, content []byte) {
	t.Helper()
	h, content = m.create("f"), pattern(1, 100_000)
	h.mustWrite(t, content[:95_000], 0)
	h.mustFlush(t)
	staged := m.sw.count("stage")
	h.mustWrite(t, content[95_000:], 95_000)
	h.mustFlush(t)
	if n := m.sw.count("stage") - staged; n > 0 {
		t.Errorf("a small fsync has waited for storage nodes %d times", n)
	}
	return h, content
}

func TestSmallSync_MovesItsDataToStorageNodesLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		var ahead atomic.Int64
		m := w.mount(t, Config{FlushAge: 20 * time.Millisecond, Now: func() time.Time {
			return time.Now().Add(time.Duration(ahead.Load()))
		}})
		h, content := syncedBig(t, m)
		if n := w.inlineBytes(t, h.Ino()); n != 5000 {
			t.Fatalf("the metadata has %d bytes", n)
		}
		before := m.attr(h.Ino())
		ahead.Store(int64(offloadAge))
		eventually(t, "the data has left the metadata", func() bool { return w.inlineBytes(t, h.Ino()) == 0 })
		h.mustBe(t, content)
		if now := m.attr(h.Ino()); now.Mtime != before.Mtime || now.Ctime != before.Ctime {
			t.Errorf("the times are %+v, were %+v", now, before)
		}
		w.mount(t, Config{}).open("f", rw).mustBe(t, content)
		w.audit(t)
	})
}

// The mount's timer hardly ever finds such a file without unflushed data. Here it does not fire at all.
func TestSmallSync_WithoutPausesLeavesLittleInTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{FlushAge: time.Hour})
		const step = 32 << 10
		h, content := m.create("f"), pattern(1, 3*offloadBytes)
		for off := 0; off < len(content); off += step {
			h.mustWrite(t, content[off:off+step], uint64(off))
			if err := h.Fsync(ctxT(t), false); err != nil {
				t.Fatal(err)
			}
			if n := w.inlineBytes(t, h.Ino()); n > offloadBytes {
				t.Fatalf("the metadata has %d bytes of the first %d", n, off+step)
			}
		}
		w.mount(t, Config{}).open("f", rw).mustBe(t, content)
	})
}

func TestSmallSync_LeavesNothingInTheMetadataForOtherMounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		h, content := syncedBig(t, m)
		o := other.open("f", rw)
		o.mustWrite(t, content[:10], 0) // this needs the lease
		o.mustFlush(t)
		o.mustBe(t, content)
		if n := w.inlineBytes(t, h.Ino()); n > 10 {
			t.Errorf("the metadata has %d bytes", n)
		}
	})
}

func TestSmallSync_IsNotLostWhenItsDataCannotBeMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		var ahead atomic.Int64
		m := w.mount(t, Config{FlushAge: 20 * time.Millisecond, Now: func() time.Time {
			return time.Now().Add(time.Duration(ahead.Load()))
		}})
		h, content := syncedBig(t, m)
		staged := m.sw.count("stage")
		m.sw.set("stage", fs.ErrNoSpace)
		ahead.Store(int64(offloadAge))
		eventually(t, "the data is moved", func() bool { return m.sw.count("stage") > staged && !h.n.IsUnflushed() })
		m.sw.set("stage", nil)
		if err := h.Fsync(ctxT(t), false); err != nil {
			t.Errorf("durable data is reported as lost: %v", err)
		}
		h.mustBe(t, content)
	})
}

// The mount may die after any of the transactions that move the data.
func TestSmallSync_EachStepOfAMoveKeepsTheMtime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		const mtime = fs.Time(12345)
		m := w.mount(t, Config{FlushAge: time.Hour, BlobSize: 64 << 10})
		h := m.createKnown("f")
		for _, off := range []uint64{0, 100_000} {
			h.mustWrite(t, pattern(1, 40_000), off)
			h.mustFlush(t)
		}
		if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetMtime, Mtime: mtime}); err != nil {
			t.Fatal(err)
		}
		h.mustFlush(t)
		var steps atomic.Uint64
		m.sw.hook("flush.decide.after", func() error {
			steps.Add(1)
			w.meta.View(func(v state.View) {
				if a, err := v.Getattr(h.Ino()); err != nil || a.Mtime != mtime {
					t.Errorf("the mtime is %d: %v", a.Mtime, err)
				}
			})
			return nil
		})
		m.writer.Offload(ctxT(t), h.Ino())
		h.mustFlush(t)
		if steps.Load() < 2 {
			t.Fatal("the move took fewer than two transactions, the test is void")
		}
	})
}

func TestSmallSync_IsMovedAfterACallerHasGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		h, _ := syncedBig(t, m)
		m.cache.ForgetLayout(h.Ino())
		ctx, cancel := context.WithCancel(ctxT(t))
		m.sw.hook("layout", func() error { cancel(); return context.Canceled })
		m.writer.Offload(ctx, h.Ino())
		if ctx.Err() == nil {
			t.Fatal("the layout was not asked for, the test is void")
		}
		m.sw.hook("layout", nil)
		m.writer.Offload(ctxT(t), h.Ino())
		h.mustFlush(t)
		if n := w.inlineBytes(t, h.Ino()); n != 0 {
			t.Errorf("the metadata has %d bytes", n)
		}
	})
}

// Only small files keep their data in the metadata. Another mount has made this one large.
func TestWrite_ToAFileThatHasGrownElsewhereLeavesNothingInTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		h := m.createKnown("f")
		other.open("f", rw).mustWrite(t, pattern(1, 100_000), 0)
		h.mustWrite(t, pattern(2, 4000), 0)
		if err := m.writer.FlushForClose(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		if n := w.inlineBytes(t, h.Ino()); n != 0 {
			t.Errorf("the metadata has %d bytes", n)
		}
	})
}

func TestSmallSync_FileThatIsOpenedAfterTheMoveIsPinned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{FlushAge: time.Second}), w.mount(t, Config{WriteThrough: true})
		h, content := syncedBig(t, m)
		h.Release()
		eventually(t, "the file is unpinned", func() bool { return !m.client.Pins.Has(h.Ino()) })
		eventually(t, "the data has left the metadata", func() bool { return w.inlineBytes(t, h.Ino()) == 0 })
		h = m.open("f", rw)
		if err := errors.Join(other.Unlink(ctxT(t), fs.RootIno, "f"), w.meta.Reap()); err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, []byte("more"), uint64(len(content)))
		h.mustFlush(t)
		h.mustBe(t, append(content, "more"...))
	})
}

func TestSmallSync_IsNotMovedBehindATruncationOfTheClosedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		h, _ := syncedBig(t, m)
		h.Release()
		m.cache.ForgetLayout(h.Ino()) // so the leader decides
		g := m.block("op.decide.before")
		var calls sync.WaitGroup
		calls.Go(func() { setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize}) })
		<-g.reached
		flush := m.block("flush.decide.before")
		calls.Go(func() { m.writer.Offload(ctxT(t), h.Ino()) })
		synctest.Wait()
		close(g.open)
		calls.Wait()
		close(flush.open)
		if err := m.Sync(ctxT(t)); err != nil || m.attr(h.Ino()).Size != 0 {
			t.Errorf("size %d, %v", m.attr(h.Ino()).Size, err)
		}
	})
}

func TestSmallSync_AMoveAddsNoBlocksToASparseFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 5000), 100_000)
		h.mustFlush(t)
		m.sw.set("stage", fs.ErrUnavailable)
		defer m.sw.set("stage", nil)
		m.writer.Offload(ctxT(t), h.Ino())
		if used := m.attr(h.Ino()).Used; used != 5000 || !h.n.IsUnflushed() {
			t.Errorf("the file uses %d bytes, want 5000; the move has begun: %v", used, h.n.IsUnflushed())
		}
	})
}
