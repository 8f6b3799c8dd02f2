package vfs

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// errFinal is a refusal after which a flush drops its data.
var errFinal error = fs.ErrTooLarge

func TestFinalRefusal_IsReportedOnceByEachHandle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h2 := m.open("f", rw)
		h.mustWrite(t, pattern(1, 100_000), 0)
		m.sw.set("stage", errFinal)
		mustBeErr(t, h.Fsync(ctxT(t), false), errFinal)
		mustBeErr(t, h2.Fsync(ctxT(t), false), errFinal)
		m.sw.set("stage", nil)
		mustBeErr(t, m.open("f", rw).Fsync(ctxT(t), false), errFinal) // the first one that is opened later
		for _, h := range []*Handle{h, h2, m.open("f", rw)} {
			if err := h.Fsync(ctxT(t), false); err != nil {
				t.Fatalf("reported twice: %v", err)
			}
		}
		h.mustBe(t, nil)
		if m.writer.MemoryInUse() != 0 {
			t.Fatal("lost data is still counted")
		}
	})
}

func TestLateErrorNobodySaw_IsReportedByTheNextOpener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		m.create("other")
		_, h, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o644, rw)
		if err != nil {
			t.Fatal(err)
		}
		m.sw.set("stage", errFinal)
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.Release()
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
		m.sw.set("stage", nil)
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatalf("reported again: %v", err)
		}
		mustBeErr(t, m.open("f", rw).Fsync(ctxT(t), false), errFinal)
		if err := m.open("f", rw).Fsync(ctxT(t), false); err != nil {
			t.Fatal(err)
		}
	})
}

func TestOutage_KeepsTheDataAndFlushesItLater(t *testing.T) {
	for _, step := range []string{"stage", "stage.answer", "commit", "commit.answer", "flush.prepare.before",
		"flush.decide.after"} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, memleader.Config{})
				m := w.mount(t, Config{OpTimeout: 100 * time.Millisecond})
				h := m.create("f")
				h.mustWrite(t, pattern(1, 100_000), 0)
				m.sw.set(step, fs.ErrUnavailable)
				mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrUnavailable)
				h.mustBe(t, pattern(1, 100_000))
				h.mustWrite(t, pattern(2, 50_000), 50_000)
				m.sw.set(step, nil)
				want := append(pattern(1, 50_000), pattern(2, 50_000)...)
				must.Happen(t, waitMax, "fsync succeeds", func() bool { return h.Fsync(ctxT(t), false) == nil })
				h.mustBe(t, want)
				w.mount(t, Config{}).open("f", rw).mustBe(t, want)
			})
		})
	}
}

func TestOutage_EndsAWaitingWriterInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: 100 * time.Millisecond, DirtyMax: 10_000})
		h := m.create("f")
		m.sw.set("commit", fs.ErrUnavailable)
		var err error
		for off := uint64(0); err == nil && off < 100_000; off += 1000 {
			_, err = h.Write(ctxT(t), pattern(1, 1000), off)
		}
		mustBeErr(t, err, fs.ErrUnavailable)
		m.sw.set("commit", nil)
		must.Happen(t, waitMax, "fsync succeeds", func() bool { return h.Fsync(ctxT(t), false) == nil })
	})
}

func TestClose_SaysWhatItCouldNotFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.start(t, Config{OpTimeout: 50 * time.Millisecond})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 1000), 0)
		m.sw.set("commit", fs.ErrUnavailable)
		mustBeErr(t, m.Close(ctxT(t)), fs.ErrUnavailable)
		_, err := h.Write(ctxT(t), []byte("x"), 0)
		mustBeErr(t, err, fs.ErrClosed)
		_, err = m.Mkdir(ctxT(t), Caller{}, 1, "d", 0)
		mustBeErr(t, err, fs.ErrClosed)
	})
}

// editor changes transactions on their way to the leader.
type editor struct {
	fs.Meta
	edit func(tx *fs.Tx)
}

func (e *editor) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	copied := *tx
	copied.Ops = append([]fs.Op(nil), tx.Ops...)
	e.edit(&copied)
	return e.Meta.Commit(ctx, &copied)
}

func TestRefusedPart_DoesNotTakeTheOthersOfItsTransactionWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		reaped := fs.Ino(0)
		w.wrap = func(m fs.Meta) fs.Meta {
			return &editor{m, func(tx *fs.Tx) {
				for i, op := range tx.Ops {
					if wr, ok := op.(*fs.Write); ok && wr.Ino == reaped {
						tx.Ops[i] = &fs.Write{Ino: 999, Extents: wr.Extents, Time: wr.Time} // as if the file had been deleted
					}
				}
			}}
		}
		m := w.mount(t, Config{InlineMax: -1})
		var files []*Handle
		for i := range 3 {
			h := m.create(string(rune('a' + i)))
			h.mustWrite(t, pattern(i, 5000), 0)
			files = append(files, h)
		}
		reaped = files[1].Ino()
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrStale)
		mustBeErr(t, files[1].Fsync(ctxT(t), false), fs.ErrStale)
		for _, i := range []int{0, 2} {
			files[i].mustFlush(t)
			w.mount(t, Config{}).open(string(rune('a'+i)), rw).mustBe(t, pattern(i, 5000))
		}
		w.audit(t)
	})
}

func TestLostAnswer_DoesNotRepeatTheOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{WriteThrough: true})
		lost := false
		m.sw.hook("commit.answer", func() error {
			if lost {
				return nil
			}
			lost = true
			return fs.ErrUnavailable
		})
		if _, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755); err != nil {
			t.Fatalf("a repeated commit was taken for a second mkdir: %v", err)
		}
		if m.sw.count("commit") != 2 {
			t.Fatal("the test lost no answer")
		}
	})
}

func TestTimedOutOperation_NeverHappensLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: 50 * time.Millisecond, WriteThrough: true})
		warm(t, m)
		m.sw.set("commit", fs.ErrUnavailable)
		_, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
		mustBeErr(t, err, fs.ErrUnavailable)
		r := m.client.Session()
		w.meta.View(func(v state.View) {
			id := r.LastTx()
			if o, err := v.Outcome(id, r.Epoch); err != nil || o != state.Aborted {
				t.Fatalf("the caller was told that it did not happen, but it is %v, %v", o, err)
			}
		})
		m.sw.set("commit", nil)
		_, err = m.Lookup(ctxT(t), fs.RootIno, "d")
		mustBeErr(t, err, fs.ErrNotExist)
	})
}

func TestUnresolvedOperation_IsNotDoneUntilItHasAnOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: 50 * time.Millisecond, WriteThrough: true})
		warm(t, m)
		m.sw.set("commit.answer", fs.ErrUnavailable)
		m.sw.set("abort", fs.ErrUnavailable)
		_, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
		mustBeErr(t, err, fs.ErrUnavailable)
		r := m.client.Session()
		before := r.Undecided()
		if before != 1 {
			t.Fatalf("%d transactions are open", before)
		}
		m.sw.set("commit.answer", nil)
		m.sw.set("abort", nil)
		must.Happen(t, waitMax, "the outcome is known", func() bool { return r.Undecided() == 0 })
	})
}

// warm has the mount get a range of inode numbers, so that later calls need not.
func warm(t *testing.T, m *mount) {
	t.Helper()
	if _, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "warm", 0o755); err != nil {
		t.Fatal(err)
	}
}

// interrupted runs a call and cancels its context while its transaction cannot be decided.
func interrupted(t *testing.T, m *mount, call func(ctx context.Context) error) error {
	t.Helper()
	m.sw.set("commit", fs.ErrUnavailable)
	defer m.sw.set("commit", nil)
	ctx, cancel := context.WithCancel(ctxT(t))
	returned := make(chan error, 1)
	before := m.sw.count("commit")
	go func() { returned <- call(ctx) }()
	must.Happen(t, waitMax, "it is sent", func() bool { return m.sw.count("commit") > before })
	cancel()
	return <-returned
}

func TestInterruptedCall_NeverHappensLater(t *testing.T) {
	for name, call := range map[string]func(ctx context.Context, h *Handle) error{
		"unlink": func(ctx context.Context, h *Handle) error { return h.f.Unlink(ctx, fs.RootIno, "f") },
		"truncate": func(ctx context.Context, h *Handle) error {
			_, err := h.f.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetSize})
			return err
		},
		"punch": func(ctx context.Context, h *Handle) error {
			return h.Allocate(ctx, fs.Allocate{Mode: fs.AllocatePunch, Len: 4, KeepSize: true})
		},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			m := w.mount(t, Config{WriteThrough: true})
			h := m.create("f")
			h.mustWrite(t, []byte("data"), 0)
			h.mustFlush(t)
			mustBeErr(t, interrupted(t, m, func(ctx context.Context) error { return call(ctx, h) }), context.Canceled)
			r := m.client.Session()
			w.meta.View(func(v state.View) {
				o, err := v.Outcome(r.LastTx(), r.Epoch)
				if err != nil || o != state.Aborted {
					t.Fatalf("the caller was told that it did not happen, but it is %v, %v", o, err)
				}
			})
			h.mustBe(t, []byte("data"))
		})
	}
}

func TestInterruptedCall_ReturnsTheResultIfThereIsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{WriteThrough: true})
		warm(t, m)
		ctx, cancel := context.WithCancel(ctxT(t))
		m.sw.hook("commit.answer", func() error {
			cancel()
			return fs.ErrUnavailable
		})
		if _, err := m.Mkdir(ctx, Caller{}, fs.RootIno, "d", 0o755); err != nil {
			t.Fatalf("it has happened, but the caller is told %v", err)
		}
	})
}

func TestFenceBehindALostAnswer_DoesNotRepeatTheOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{WriteThrough: true})
		warm(t, m)
		before := m.sw.count("commit")
		m.sw.set("commit", errors.Join(fs.ErrFenced, fs.ErrUnavailable)) // the client has tried more than once
		_, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
		mustBeErr(t, err, fs.ErrFenced)
		if n := m.sw.count("commit") - before; n != 1 {
			t.Fatalf("it was sent %d times", n)
		}
		m.sw.set("commit", nil)
	})
}

// refuser refuses some flushes, as the leader does when a node that voted was removed.
type refuser struct {
	fs.Meta
	left atomic.Int32
}

func (r *refuser) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	if len(tx.Blobs) > 0 && r.left.Add(-1) >= 0 {
		return &fs.TxResult{Err: fs.CodeConflict, Failed: len(tx.Ops)}, nil
	}
	return r.Meta.Commit(ctx, tx)
}

func TestRemovedVoter_MakesTheFlushStageItsDataAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		line := &refuser{}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		m := w.mount(t, Config{})
		h := m.create("f")
		line.left.Store(3)
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		if n := m.sw.count("stage"); n != 4 {
			t.Fatalf("staged %d times", n)
		}
		h.mustBe(t, pattern(1, 100_000))
	})
}

// onlyBlob returns the one blob that there is.
func (w *world) onlyBlob(t *testing.T) fs.BlobID {
	t.Helper()
	list, err := w.store.List(ctxT(t), fs.BlobID{}, 2)
	if err != nil || len(list) != 1 {
		t.Fatalf("there are the blobs %v, %v", list, err)
	}
	return list[0].ID
}

func TestCorruptBlob_IsAnErrorAndNeverWrongBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		h := a.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		if !w.store.Damage(w.onlyBlob(t), 5) {
			t.Fatal("no such blob")
		}
		_, err := b.open("f", rw).Read(ctxT(t), make([]byte, 10), 0)
		mustBeErr(t, err, fs.ErrCorrupt)
	})
}

func TestStoreThatDoesNotVerify_IsNotTrusted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		m.sw.set("get.corrupt", fs.ErrCorrupt)
		_, err := h.Read(ctxT(t), make([]byte, 10), 0)
		mustBeErr(t, err, fs.ErrCorrupt)
		m.sw.set("get.corrupt", nil)
		h.mustBe(t, pattern(1, 100_000))
	})
}

// Only a new layout tells the store that the blob is part of a stripe by now.
func TestDamagedCopy_MakesTheReaderAskForTheLayoutAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		m.sw.hook("get", func() error {
			m.sw.hook("get", nil)
			return fs.ErrCorrupt
		})
		h.mustBe(t, pattern(1, 100_000))
		if gets := m.sw.count("get"); gets < 2 {
			t.Errorf("the store was asked %d times", gets)
		}
	})
}

func TestVanishedBlob_MakesTheReaderAskForTheLayoutAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{CacheSize: 1})
		h := a.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		old := w.onlyBlob(t)
		hb := b.open("f", rw)
		if _, err := hb.Read(ctxT(t), make([]byte, 10), 0); err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, pattern(2, 100_000), 0)
		h.mustFlush(t)
		if err := w.store.Delete(ctxT(t), []fs.BlobID{old}); err != nil {
			t.Fatal(err)
		}
		p := make([]byte, 100_000)
		if _, err := hb.Read(ctxT(t), p, 0); err != nil {
			t.Fatal(err)
		}
		if string(p) != string(pattern(2, 100_000)) {
			t.Fatal("not the new data")
		}
	})
}

func TestFinalRefusalOfTheJournal_DropsItsNamesAndKeepsTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		top := must.Get(m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "top", 0o755)).Ino
		must.Succeed(t, m.Sync(ctxT(t)))
		session := m.Session()
		m.sw.set("commit", errFinal)
		must.Get(m.Mkdir(ctxT(t), Caller{}, top, "lost", 0o755))
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
		m.sw.set("commit", nil)
		_, err := m.Lookup(ctxT(t), top, "lost")
		mustBeErr(t, err, fs.ErrNotExist)
		must.Get(m.Mkdir(ctxT(t), Caller{}, top, "lost", 0o755))
		if err := m.Sync(ctxT(t)); err != nil || m.Session() != session {
			t.Errorf("the next sync: %v, in session %d after %d", err, m.Session(), session)
		}
	})
}

// flipping damages each blob in the memory of the mount, before a node gets it.
type flipping struct{ Blobs }

func (f flipping) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	b.Data[0] = ^pattern(1, 1)[0]
	return f.Blobs.Stage(ctx, tx, b)
}

func TestBlobThatIsDamagedInMemory_IsReportedInsteadOfRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrapBlobs = func(b Blobs) Blobs { return flipping{b} }
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrCorrupt)
		if n := m.sw.count("stage"); n != 1 {
			t.Errorf("the blob was sent %d times", n)
		}
		h.mustBe(t, nil)
	})
}

// An attempt to store a blob can be silent for longer than a session has to release a lease, for example
// while it finds out which node of a chain hangs.
func TestFlushThatWaitsForStorageNodes_KeepsItsSessionAlthoughItsLeaseIsWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}, Expires: true, TimeoutMillis: 3000})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		f := m.create("f")
		must.Do(m.Sync(ctxT(t)))
		m.sw.hook("flush.prepare.before", func() error { time.Sleep(8 * time.Second); return nil })
		const size = 300_000
		f.mustWrite(t, make([]byte, size), 0)
		if a := must.Get(other.Getattr(t.Context(), f.Ino())); a.Size != size {
			t.Errorf("another mount sees %d of %d bytes", a.Size, size)
		}
		must.Succeed(t, m.Sync(t.Context()))
	})
}
