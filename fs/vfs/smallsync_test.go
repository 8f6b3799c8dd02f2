package vfs

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/compact"
	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
)

// inlineBytes returns how many bytes of a file are in the metadata.
func (w *world) inlineBytes(t testing.TB, ino fs.Ino) (bytes uint64) {
	t.Helper()
	w.meta.View(func(v state.View) {
		list, err := v.MappedExtents(ino, 0, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range list {
			if e.Ino == ino && e.Inline() {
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

// compactingWorld returns a world whose leader moves the data of small fsyncs, and the session that it uses.
func compactingWorld(t *testing.T) (*world, *mount) {
	backlog := compact.NewBacklog()
	w := newWorld(t, memleader.Config{Backlog: backlog})
	node := w.mount(t, Config{WriteThrough: true})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		backlog.Run(t.Context(), compact.Config{Meta: localMeta{w.meta}, Logger: slog.New(slog.DiscardHandler),
			Files: func(context.Context) (compact.Files, error) { return node.FS, nil }})
	})
	return w, node
}

func (w *world) wantInlineLater(t *testing.T, h *Handle, want uint64) {
	t.Helper()
	time.Sleep(11 * time.Second)
	if n := w.inlineBytes(t, h.Ino()); n != want {
		t.Fatalf("the metadata has %d bytes, want %d", n, want)
	}
}

func TestSmallSync_IsMovedWithoutAChangeOfAttributes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := compactingWorld(t)
		m := w.leased(t, Config{})
		h, content := syncedBig(t, m)
		if n := w.inlineBytes(t, h.Ino()); n != 5000 {
			t.Fatalf("the metadata has %d bytes", n)
		}
		before := m.attr(h.Ino())
		w.wantInlineLater(t, h, 0)
		other := w.mount(t, Config{})
		if now := other.attr(h.Ino()); now != before {
			t.Errorf("the attributes are %+v, were %+v", now, before)
		}
		h.mustBe(t, content)
		other.open("f", rw).mustBe(t, content)
		w.audit(t)
	})
}

func TestSmallSync_OfASmallFileStaysInTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := compactingWorld(t)
		h := w.leased(t, Config{InlineMax: 32 << 10}).create("f")
		h.mustWrite(t, pattern(1, 20_000), 0)
		h.mustFlush(t)
		w.wantInlineLater(t, h, 20_000)
	})
}

func TestSmallSync_WithoutPausesLeavesLittleInTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := compactingWorld(t)
		const step = 64 << 10
		h, content := w.leased(t, Config{}).create("f"), pattern(1, 5*fs.BlobMax)
		for off := 0; off < len(content); off += step {
			h.mustWrite(t, content[off:off+step], uint64(off))
			h.mustFlush(t)
			synctest.Wait()
			if n := w.inlineBytes(t, h.Ino()); n > fs.BlobMax {
				t.Fatalf("the metadata has %d bytes of the first %d", n, off+step)
			}
		}
		if layout, _, _ := h.f.cache.Layout(h.Ino(), fs.Range{To: step}); layout != nil {
			t.Error("the mount keeps all the data among its metadata")
		}
		h.mustBe(t, content)
	})
}

func TestSmallSync_GoesToStorageNodesWhileTheLeaderIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, node := compactingWorld(t)
		node.sw.set("stage", fs.ErrNoSpace)
		m, data := w.leased(t, Config{}), pattern(1, 64<<10)
		h := m.create("f")
		overwrite := func(times int, off uint64) {
			for range times {
				h.mustWrite(t, data, off)
				h.mustFlush(t)
			}
		}
		overwrite(512, 0)
		if layout, _, _ := m.cache.Layout(h.Ino(), fs.Range{To: 1}); layout == nil {
			t.Error("the mount has forgotten a small layout, which a rescue would need")
		}
		w.wantInlineLater(t, h, 64<<10)
		overwrite(1, 64<<10)
		node.sw.set("stage", nil)
		w.wantInlineLater(t, h, 0)
		if overwrite(1, 0); m.sw.count("stage") != 1 {
			t.Errorf("the mount has stored %d blobs, want one while the leader was behind", m.sw.count("stage"))
		}
		h.mustBe(t, slices.Concat(data, data))
	})
}

func TestSmallSync_GoesToStorageNodesAtALevelWithoutRemap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Level: state.LevelPlacement - 1})
		h := w.leased(t, Config{}).create("f")
		h.mustWrite(t, pattern(1, 20_000), 0)
		h.mustFlush(t)
		w.wantInlineLater(t, h, 0)
	})
}

// Only small files keep their data in the metadata. Another mount has made this one large.
func TestWrite_ToAFileThatHasGrownElsewhereLeavesNothingInTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := compactingWorld(t)
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		h := m.createKnown("f")
		other.open("f", rw).mustWrite(t, pattern(1, 100_000), 0)
		h.mustWrite(t, pattern(2, 4000), 0)
		h.mustFlush(t)
		w.wantInlineLater(t, h, 0)
	})
}

func TestSmallSync_AMoveUndoesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, node := compactingWorld(t)
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		m.stored("removed", pattern(3, 20_000))
		if err := errors.Join(m.Unlink(ctxT(t), fs.RootIno, "removed"), m.Sync(ctxT(t))); err != nil {
			t.Fatal(err)
		}
		h, content := syncedBig(t, m)
		move := node.block("op.decide.before")
		<-move.reached
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 99_000})
		o := other.open("f", rw)
		copy(content[96_000:], pattern(2, 1000))
		o.mustWrite(t, content[96_000:97_000], 96_000)
		o.mustFlush(t)
		close(move.open)
		w.wantInlineLater(t, h, 0)
		h.mustBe(t, content[:99_000])
	})
}

func TestSmallSync_FilesWithDifferentPoliciesShareNoBlob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, node := compactingWorld(t)
		m := w.leased(t, Config{})
		dir := m.mkdir(fs.RootIno, "p")
		if err := errors.Join(m.Sync(ctxT(t)), w.meta.SetPolicy("/p", fs.Policy{Replicas: 1})); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		m.stored("a", pattern(1, 20_000))
		_, h, err := m.Create(ctxT(t), Caller{}, dir, "b", 0o644, rw)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Release()
		h.mustWrite(t, pattern(2, 20_000), 0)
		h.mustFlush(t)
		m.stored("c", pattern(3, 20_000))
		if w.wantInlineLater(t, h, 0); node.sw.count("stage") != 2 {
			t.Errorf("%d blobs for two policies", node.sw.count("stage"))
		}
	})
}
