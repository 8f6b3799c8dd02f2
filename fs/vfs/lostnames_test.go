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
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/internal/losses"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// In these tests write(2) succeeds, but the data cannot be stored later. The program must get an error,
// and must not lose any data that it has synced before.

func (m *mount) mustRename(from, to string) {
	m.t.Helper()
	if err := m.Rename(ctxT(m.t), fs.RootIno, from, fs.RootIno, to, 0); err != nil {
		m.t.Fatal(err)
	}
}

func TestLostWrite_LeavesSyncedFilesTheirNames(t *testing.T) {
	kept := map[string]string{"replaced while it has unsynced data": " and kept"} // only one write is refused
	for name, then := range map[string]func(m *mount, h *Handle){
		"replaced by a new file": func(m *mount, _ *Handle) {
			m.create("new").mustWrite(m.t, []byte("lost"), 0)
			m.mustRename("new", "f")
		},
		"replaced while it has unsynced data": func(m *mount, h *Handle) {
			h.mustWrite(m.t, []byte(" and kept"), 6)
			h.Release()
			m.create("new").mustWrite(m.t, []byte("lost"), 0)
			m.mustRename("new", "f")
		},
		"rotated": func(m *mount, h *Handle) {
			h.mustWrite(m.t, []byte("lost"), 100)
			m.mustRename("f", "f.1")
			m.create("new")
			m.mustRename("new", "f")
		},
		"rotated in two transactions": func(m *mount, h *Handle) {
			h.mustWrite(m.t, []byte("lost"), 100)
			m.mustRename("f", "f.1")
			sent, refuse := make(chan struct{}), make(chan struct{})
			m.sw.hook("flush.decide.before", sync.OnceValue(func() error { close(sent); <-refuse; return nil }))
			m.writer.StartCommit()
			<-sent
			defer close(refuse)
			m.create("new")
			m.mustRename("new", "f")
		},
		"linked and unlinked": func(m *mount, h *Handle) {
			h.mustWrite(m.t, []byte("lost"), 100)
			_, err := m.Link(ctxT(m.t), h.Ino(), fs.RootIno, "g")
			if err := errors.Join(err, m.Unlink(ctxT(m.t), fs.RootIno, "f")); err != nil {
				m.t.Fatal(err)
			}
		},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			var refuses atomic.Bool
			line := &refusing{refuse: func(op fs.Op) bool { _, is := op.(*fs.Write); return is && refuses.Load() }}
			w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
			m := w.leased(t, Config{})
			w.wrap = nil
			m.switchTrashOff()
			m.tree() // now the mount knows all names
			h := m.stored("f", []byte("synced"))
			refuses.Store(true)
			then(m, h)
			mustBeErr(t, m.Sync(ctxT(t)), fs.ErrQuota)
			for _, m := range []*mount{m, w.mount(t, Config{})} {
				m.open("f", rw).mustBe(t, []byte("synced"+kept[name]))
			}
		})
	}
}

func TestNewFile_ReportsItsDroppedDataIfItsReplacementIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrap = func(m fs.Meta) fs.Meta {
			return &refusing{Meta: m, refuse: func(op fs.Op) bool { _, is := op.(*fs.Rename); return is }}
		}
		m := w.leased(t, Config{})
		m.switchTrashOff()
		m.tree() // now the mount knows all names
		h := m.create("f")
		h.mustWrite(t, []byte("dropped"), 0)
		h.Release()
		m.create("new")
		m.mustRename("new", "f")
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrQuota)
		mustBeErr(t, m.Rename(ctxT(t), fs.RootIno, "f", fs.RootIno, "g", 0), fs.ErrQuota)
	})
}

// withCaller adds the session to the context of Getattr, as the RPC layer does in a real cluster.
// Without it, the leader would not restrict the call to the session's subtree.
type withCaller struct{ fs.Meta }

func (m withCaller) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return m.Meta.Getattr(ofSession(ctx), ino)
}

func ofSession(ctx context.Context) context.Context {
	if call := fs.LeasesOf(ctx); call != nil {
		return fs.WithCaller(ctx, fs.Caller{Session: call.Session, Epoch: call.Epoch})
	}
	return ctx
}

func TestSubtreeMount_KeepsWritesToAFileThatHasOtherNamesOutside(t *testing.T) {
	for name, remove := range map[string]func(m *mount, dir fs.Ino) error{
		"unlink": func(m *mount, dir fs.Ino) error { return m.Unlink(ctxT(m.t), dir, "f") },
		"rename": func(m *mount, dir fs.Ino) error {
			_, err := m.Symlink(ctxT(m.t), Caller{}, dir, "new", "target")
			return errors.Join(err, m.Rename(ctxT(m.t), dir, "new", dir, "f", 0))
		},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			whole := w.leased(t, Config{})
			outside, dir := whole.stored("g", []byte("one")), whole.mkdir(fs.RootIno, "sub")
			_, err := whole.Link(ctxT(t), outside.Ino(), dir, "f")
			if err := errors.Join(err, whole.Sync(ctxT(t))); err != nil {
				t.Fatal(err)
			}
			w.wrap = func(m fs.Meta) fs.Meta { return withCaller{m} }
			m := w.mount(t, Config{Mount: fs.Mount{Subtree: "/sub"}})
			must.Happen(t, waitMax, "leases may be used", m.cache.Valid)
			_, h, _, err := m.FS.Open(ctxT(t), outside.Ino(), rw)
			if err != nil {
				t.Fatal(err)
			}
			defer h.Release()
			h.mustWrite(t, []byte("two"), 3)
			if err := remove(m, dir); err != nil {
				t.Fatal(err)
			}
			_, err = h.Write(ctxT(t), []byte("three"), 6)
			mustBeErr(t, err, fs.ErrAccess)
			if err := m.Sync(ctxT(t)); err != nil {
				t.Error(err)
			}
			outside.mustBe(t, []byte("onetwo"))
		})
	}
}

// loseAWrite makes a file whose data is lost in the background.
func (m *mount) loseAWrite(name string) *Handle {
	h := m.createKnown(name)
	h.mustWrite(m.t, pattern(1, 100_000), 0)
	m.sw.set("stage", errFinal)
	m.writer.StartFlush()
	must.Happen(m.t, waitMax, "the data is lost", func() bool { return !h.n.IsUnflushed() })
	m.sw.set("stage", nil)
	return h
}

func TestLostWrite_FailsTheNextRenameOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		old := m.stored("f", []byte("synced"))
		m.loseAWrite("new").Release()
		mustBeErr(t, m.Rename(ctxT(t), fs.RootIno, "new", fs.RootIno, "f", 0), errFinal)
		m.open("f", rw).mustBe(t, []byte("synced"))
		old.Release()
		m.mustRename("new", "f")
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
	})
}

// A child process closes the descriptors that it has inherited, and ignores errors.
func TestLostWrite_IsReportedByFsyncAfterAClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		h := m.loseAWrite("f")
		mustBeErr(t, h.Flush(ctxT(t)), errFinal)
		if err := h.Flush(ctxT(t)); err != nil {
			t.Errorf("the second close: %v", err)
		}
		mustBeErr(t, h.Fsync(ctxT(t), false), errFinal)
		h.mustFlush(t)
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
	})
}

func TestLostWrite_IsReportedAfterAnInterruptedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		m.loseAWrite("f")
		m.create("g")
		g := m.block("commit")
		ctx, cancel := context.WithCancel(ctxT(t))
		go func() { <-g.reached; cancel() }()
		mustBeErr(t, m.Sync(ctx), context.Canceled)
		close(g.open)
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
	})
}

func TestLostOperation_IsReportedByADirectoryThatIsOpenedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		line := &refusing{refuse: func(op fs.Op) bool { _, is := op.(*fs.Create); return is }}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		m := w.leased(t, Config{})
		m.mkdir(fs.RootIno, "d")
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrQuota)
		d, err := m.OpenDir(ctxT(t), fs.RootIno)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Release()
		mustBeErr(t, d.Fsync(ctxT(t)), fs.ErrQuota)
	})
}

func TestSubtreeMount_KeepsItsWorkInADirectoryThatIsMovedOut(t *testing.T) {
	for name, flags := range map[string]fs.RenameFlags{"move": 0, "exchange": fs.RenameExchange} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			whole, ctx := w.leased(t, Config{}), ctxT(t)
			sub, f := whole.mkdir(fs.RootIno, "sub"), whole.stored("f", []byte("one"))
			whole.mkdir(fs.RootIno, "out")
			deep := whole.mkdir(whole.mkdir(sub, "dir"), "deep")
			if err := errors.Join(whole.Rename(ctx, fs.RootIno, "f", deep, "f", 0), whole.Sync(ctx)); err != nil {
				t.Fatal(err)
			}
			w.wrap = func(m fs.Meta) fs.Meta { return withCaller{m} }
			m := w.mount(t, Config{Mount: fs.Mount{Subtree: "/sub"}})
			must.Happen(t, waitMax, "leases may be used", m.cache.Valid)
			_, h, _, err := m.FS.Open(ctx, f.Ino(), rw)
			if err != nil {
				t.Fatal(err)
			}
			defer h.Release()
			h.mustWrite(t, []byte("two"), 3)
			if flags == 0 {
				err = whole.Rename(ctx, sub, "dir", fs.RootIno, "out", flags)
			} else {
				err = whole.Rename(ctx, fs.RootIno, "out", sub, "dir", flags)
			}
			if err := errors.Join(err, m.Sync(ctx)); err != nil {
				t.Fatal(err)
			}
			_, err = h.Write(ctx, []byte("three"), 6)
			mustBeErr(t, err, fs.ErrAccess)
			f.mustBe(t, []byte("onetwo"))
		})
	}
}

func TestTmpfile_ObeysAQuotaThatItJoinsByALink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		m, ctx := w.leased(t, Config{}), ctxT(t)
		_, h, err := m.Tmpfile(ctx, Caller{}, fs.RootIno, 0o600, rw)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Release()
		w.setQuota(t, "/", 0, fs.Limits{Bytes: 10_000})
		time.Sleep(5 * time.Second) // for the scan
		h.mustWrite(t, []byte("one"), 0)
		if _, err := m.Link(ctx, h.Ino(), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		n, _ := h.Write(ctx, make([]byte, 20_000), 3)
		if err := m.Sync(ctx); err != nil || n > 10_000 {
			t.Errorf("the write has taken %d bytes; sync: %v", n, err)
		}
	})
}

func TestLossDuringAnOpen_IsReportedByTheNewDescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		loseDuringPin := func(ino fs.Ino) fs.Ino {
			m.once("pin", func() { m.writer.Losses().Record(ino, losses.OfName, fs.ErrQuota) })
			return ino
		}
		dir, err := other.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
		mustBeErr(t, err, nil)
		_, h, _, err := m.Open(ctxT(t), loseDuringPin(other.stored("f", nil).Ino()), rw)
		mustBeErr(t, err, nil)
		defer h.Release()
		mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrQuota)

		d, err := m.OpenDir(ctxT(t), loseDuringPin(dir.Ino))
		mustBeErr(t, err, nil)
		defer d.Release()
		mustBeErr(t, d.Fsync(ctxT(t)), fs.ErrQuota)
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrQuota)
	})
}

func TestRefusedCreate_LeavesTheKernelBeforeItsLeaseIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, k := newWorld(t, memleader.Config{}), &kernel{}
		line := &refusing{refuse: func(op fs.Op) bool { return op.Effects().Creates != 0 }}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		m := w.leased(t, Config{})
		ino := m.mkdir(fs.RootIno, "refused")
		done, _, err := m.client.Acquire(ctxT(t), ino)
		must.Succeed(t, err)
		defer done()
		m.SetKernel(k)
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrQuota)
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.dropped[ino] == 0 {
			t.Error("the kernel keeps the attributes of an inode that was never made")
		}
	})
}

func TestLostWrite_IsReportedByAnFsyncOfTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		m.Ledger().SetNamer(func(ino fs.Ino, name *ledger.Name) {
			if ino != fs.RootIno {
				name.Set(fs.RootIno, "f", false)
			}
		})
		d := m.openRoot()
		m.loseAWrite("f")
		mustBeErr(t, d.Fsync(ctxT(t)), errFinal)
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
	})
}

// The cluster would refuse the number with ErrAccess, and the caller would not try again.
func TestSubtreeMount_DoesNotCreateWithAnInodeNumberOfAnEndedSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		whole, ctx := w.leased(t, Config{}), ctxT(t)
		sub := whole.mkdir(fs.RootIno, "sub")
		must.Succeed(t, whole.Sync(ctx))
		w.wrap = func(m fs.Meta) fs.Meta { return withCaller{m} }
		m := w.mount(t, Config{Mount: fs.Mount{Subtree: "/sub"}})
		op := &fs.Create{Parent: sub, Name: "f", Ino: must.Get(m.NewIno(ctx)), Type: fs.TypeRegular}
		m.client.Fenced(expire(t, w, m))
		_, err := m.client.Transact(ctx, []fs.Op{op})
		mustBeErr(t, err, fs.ErrFenced)
		op.Ino = must.Get(m.NewIno(ctx))
		must.Get(m.client.Transact(ctx, []fs.Op{op}))
	})
}

func TestSubtreeMount_GetsLeasesAgainAfterAMoveHasStoppedWaitingForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		whole, ctx := w.leased(t, Config{}), ctxT(t)
		sub := whole.mkdir(fs.RootIno, "sub")
		dir, f := whole.mkdir(sub, "dir"), whole.stored("f", nil)
		must.Succeed(t, whole.Rename(ctx, fs.RootIno, "f", dir, "f", 0), whole.Sync(ctx))
		w.wrap = func(m fs.Meta) fs.Meta { return withCaller{m} }
		m := w.mount(t, Config{Mount: fs.Mount{Subtree: "/sub"}, InlineMax: -1})
		must.Happen(t, waitMax, "leases may be used", m.cache.Valid)
		_, h, _, err := m.FS.Open(ctx, f.Ino(), rw)
		must.Succeed(t, err)
		defer h.Release()
		h.mustWrite(t, []byte("one"), 0)

		flush := m.block("stage")
		brief, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if whole.Rename(brief, sub, "dir", fs.RootIno, "out", 0) == nil {
			t.Fatal("the move has not waited for the unflushed write")
		}
		close(flush.open)
		time.Sleep(5 * time.Second)
		if h.mustWrite(t, []byte("two"), 3); !m.cache.Holds(f.Ino(), fs.LeaseExclusive) {
			t.Error("the mount gets no exclusive lease")
		}
		h.mustFlush(t)
		f.mustBe(t, []byte("onetwo"))
	})
}
