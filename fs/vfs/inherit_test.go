package vfs

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// lineage is a mount that one process after the other serves.
type lineage struct {
	*mount
	w          *world
	ledger     int                   // the supervisor's descriptor
	handles    map[uint64]*Handle    // by the number that keep has returned
	dirs       map[uint64]*DirHandle // likewise
	lastID     uint64
	rescueDirs []string // of the next process

	mu      sync.Mutex
	lost    []fs.Ino
	dropped map[fs.Ino]bool // attributes
}

func inherited(t *testing.T, fn func(t *testing.T, a *lineage, b *mount)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a := &lineage{w: w, handles: map[uint64]*Handle{}, dirs: map[uint64]*DirHandle{}}
		a.begin(t, func(cfg Config, meta fs.Meta, blobs Blobs) (*FS, error) {
			return NewInheritable(ctxT(t), cfg, meta, blobs)
		})
		a.ledger = a.dup(a.Ledger().Descriptor())
		t.Cleanup(func() {
			a.abandon()
			_ = syscall.Close(a.ledger)
		})
		a.awaitLeases()
		fn(t, a, w.leased(t, Config{}))
	})
}

func (l *lineage) dup(fd int) int {
	fd, err := syscall.Dup(fd)
	mustBeErr(l.t, err, nil)
	return fd
}

func (l *lineage) begin(t testing.TB, newFS func(Config, fs.Meta, Blobs) (*FS, error)) {
	sw := newSwitchboard(t)
	f, err := newFS(Config{Mount: fs.Mount{Courteous: true}, FlushAge: time.Hour, Faults: sw.at, Boottime: uptime,
		RescueDirs: l.rescueDirs}, l.w.meta.Mount(sw.at), faultyBlobs{l.w.store, sw.at})
	mustBeErr(t, err, nil)
	l.mount, l.lost, l.dropped = &mount{FS: f, t: t, sw: sw}, nil, map[fs.Ino]bool{}
	f.SetKernel(l)
	f.OnLoss(func(ino fs.Ino, _ error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.lost = append(l.lost, ino)
	})
}

func (l *lineage) DropNames() {}

func (l *lineage) DropAttr(ino fs.Ino) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropped[ino] = true
}

func (l *lineage) DropPages(ino fs.Ino) bool {
	l.DropAttr(ino)
	return true
}

func (l *lineage) hasDropped(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped[ino]
}

func (l *lineage) keep(h *Handle) uint64 {
	l.lastID++
	h.Keep(l.lastID, 0)
	l.handles[l.lastID] = h
	return l.lastID
}

func (l *lineage) keepDir(ino fs.Ino) uint64 {
	d := must.Get(l.OpenDir(ctxT(l.t), ino))
	l.lastID++
	d.Keep(l.lastID, 0)
	l.dirs[l.lastID] = d
	return l.lastID
}

func (l *lineage) upgrade() {
	mustBeErr(l.t, l.Settle(ctxT(l.t)), nil)
	l.Ledger().Handover.Set(l.Leave())
	mustBeErr(l.t, l.Close(ctxT(l.t)), nil)
	l.takeOver(nil)
}

// crash replaces the process. before may change the next one's switchboard before that makes a call.
func (l *lineage) crash(before func()) {
	l.Ledger().Close()
	l.abandon()
	l.takeOver(before)
}

// crashWithoutLog is crash for a process of release 0.5.0, whose ledger only lists the inodes with
// unsynced changes.
func (l *lineage) crashWithoutLog(before func()) {
	l.Ledger().Close()
	l.abandon()
	old := must.Get(ledger.Open(l.dup(l.ledger)))
	must.Succeed(l.t, old.Load())
	for _, item := range slices.Concat(old.Heap.Inherited(ledger.KindChange), old.Heap.Inherited(ledger.KindLocks),
		old.Heap.Inherited(ledger.KindMapping), old.Heap.Inherited(ledger.KindTwin)) {
		old.Heap.Remove(item)
	}
	for _, b := range old.Bases.Inherited() {
		c := old.AddChange(b.Ino, b.IsNew)
		c.Content = b.WrittenAt != 0
		c.Unsynced.Store(true)
		old.Bases.Remove(b)
	}
	old.LoggedFor.Store(0)
	old.Close()
	l.takeOver(before)
}

func (l *lineage) takeOver(before func()) {
	state, err := ledger.Open(l.dup(l.ledger))
	mustBeErr(l.t, err, nil)
	p, err := LoadPredecessor(state)
	mustBeErr(l.t, err, nil)
	l.begin(l.t, func(cfg Config, meta fs.Meta, blobs Blobs) (*FS, error) {
		return Continue(ctxT(l.t), cfg, meta, blobs, p)
	})
	if before != nil {
		before()
	}
	clear(l.handles)
	for i, h := range l.Resume(p, 1) {
		l.handles[p.Handles[i].ID], l.dirs[p.Handles[i].ID] = h.File, h.Dir
	}
}

func TestUpgrade_KeepsFilesLocksAndTheSession(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		f, removed := a.keep(a.create("f")), a.keep(a.create("removed"))
		a.handles[removed].mustWrite(t, pattern(1, 100_000), 0)
		mustBeErr(t, a.Unlink(ctxT(t), fs.RootIno, "removed"), nil)
		mustLock(t, a.handles[f], rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		session, want := a.Session(), []byte(nil)
		for i := range 3 {
			a.handles[f].mustWrite(t, pattern(i, 70_000), uint64(len(want)))
			want = append(want, pattern(i, 70_000)...)
			mustLock(t, a.handles[f], rangeLock(2, fs.LockWrite, uint64(10+2*i), uint64(10+2*i)), fs.LockGranted) // decided here
			a.upgrade()
			mustLock(t, a.handles[f], rangeLock(3, fs.LockRead, 5, 5), fs.LockBusy)
		}
		time.Sleep(time.Minute) // the leader would delete a file without a pin
		a.handles[removed].mustBe(t, pattern(1, 100_000))
		other := b.open("f", rw)
		other.mustBe(t, want)
		for _, at := range []uint64{0, 10, 12, 14} {
			mustLock(t, other, rangeLock(1, fs.LockRead, at, at), fs.LockBusy)
		}
		a.handles[f].Release()
		mustLock(t, other, rangeLock(1, fs.LockWrite, 0, 99), fs.LockGranted)
		if a.Session() != session || a.lost != nil {
			t.Errorf("session %d after %d, lost %v", a.Session(), session, a.lost)
		}
	})
}

func TestUpgrade_DropsWhatTheKernelHasWhenALeaseIsRevoked(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		h := a.create("f")
		h.Release()
		mustBeErr(t, a.Sync(ctxT(t)), nil)
		_, err := b.Getattr(ctxT(t), h.Ino()) // the lease is shared now
		mustBeErr(t, err, nil)
		a.upgrade()
		time.Sleep(time.Second)
		if a.hasDropped(h.Ino()) {
			t.Error("the kernel's cache has not survived")
		}
		if b.open("f", rw).mustWrite(t, []byte("x"), 0); !a.hasDropped(h.Ino()) {
			t.Error("the kernel has stale attributes")
		}
	})
}

func TestCrashWithoutLog_FailsOnlyTheHandlesThatHaveLostSomething(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		synced, dirty, closed, removed := a.create("synced"), a.create("dirty"), a.create("closed"), a.create("removed")
		for _, h := range []*Handle{synced, dirty, closed, removed} {
			h.mustWrite(t, []byte("old"), 0)
		}
		ids := []uint64{a.keep(synced), a.keep(dirty), a.keep(removed), a.keep(a.open("dirty", syscall.O_RDONLY))}
		mustLock(t, synced, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustBeErr(t, synced.CloseLocks(ctxT(t), 1), nil)
		mustBeErr(t, a.Unlink(ctxT(t), fs.RootIno, "removed"), nil)
		mustBeErr(t, a.Sync(ctxT(t)), nil)
		dirty.mustWrite(t, []byte("new"), 0)
		closed.mustWrite(t, []byte("new"), 0)
		closed.Release()

		a.crashWithoutLog(nil)
		if slices.Sort(a.lost); !slices.Equal(a.lost, []fs.Ino{dirty.Ino(), closed.Ino()}) || !a.hasDropped(closed.Ino()) {
			t.Errorf("lost %v", a.lost)
		}
		began := time.Now()
		if b.open("dirty", rw).mustBe(t, []byte("old")); time.Since(began) > time.Second {
			t.Errorf("another mount has waited for %v", time.Since(began))
		}
		a.crash(func() { a.sw.set("*", fs.ErrUnavailable) })
		a.crash(nil)
		if a.lost != nil {
			t.Errorf("reported again: %v", a.lost)
		}
		time.Sleep(time.Minute)
		a.handles[ids[0]].mustWrite(t, []byte("new"), 0)
		a.handles[ids[0]].mustFlush(t)
		_, err := a.handles[ids[1]].Write(ctxT(t), []byte("x"), 0)
		mustBeErr(t, err, fs.ErrFenced)
		a.handles[ids[2]].mustBe(t, []byte("old"))
		a.handles[ids[3]].mustBe(t, []byte("old"))
		again := a.open("closed", rw)
		mustBeErr(t, again.Fsync(ctxT(t), false), fs.ErrFenced)
		mustBeErr(t, again.Fsync(ctxT(t), false), nil)
		mustBeErr(t, a.Sync(ctxT(t)), fs.ErrFenced)
		mustBeErr(t, a.Sync(ctxT(t)), nil)
	})
}

func TestCrashWithoutLog_WithALockFailsItsHandleAndAllWriters(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		writer := a.keep(a.create("f"))
		locker, reader := a.keep(a.open("f", syscall.O_RDONLY)), a.keep(a.open("f", syscall.O_RDONLY))
		mustLock(t, a.handles[locker], rangeLock(1, fs.LockRead, 0, 9), fs.LockGranted)
		mustLock(t, a.handles[reader], rangeLock(2, fs.LockRead, 0, 9), fs.LockGranted)
		mustBeErr(t, a.handles[reader].CloseLocks(ctxT(t), 2), nil)
		a.upgrade()
		a.crashWithoutLog(nil)
		if a.OriginOf(1).MayRead() == nil || a.OriginOf(2).MayChange() != nil {
			t.Error("only requests from before the crash must fail")
		}
		a.upgrade()
		mustBeErr(t, a.handles[locker].LockLost(), fs.ErrFenced)
		mustBeErr(t, a.handles[writer].LockLost(), fs.ErrFenced)
		a.handles[reader].mustBe(t, nil)
		mustLock(t, b.open("f", rw), rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
	})
}

func TestCrash_ThenCloseEndsTheSessionOfTheDeadProcess(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		a.create("f")
		a.crash(nil)
		mustBeErr(t, a.Close(ctxT(t)), nil)
		began := time.Now()
		if b.create("g"); time.Since(began) > time.Second {
			t.Errorf("another mount has waited for %v", time.Since(began))
		}
	})
}

func TestCrashWithoutLog_FailsARenameOnlyIfTheFileHasLostData(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		a.stored("moved", []byte("old")).Release()
		h := a.stored("written", []byte("old"))
		h.mustWrite(t, []byte("new"), 0)
		h.Release()
		a.mustRename("moved", "elsewhere")
		a.crashWithoutLog(nil)
		a.crash(nil)
		time.Sleep(time.Minute)
		a.mustRename("moved", "elsewhere")
		mustBeErr(t, a.Rename(ctxT(t), fs.RootIno, "written", fs.RootIno, "elsewhere", 0), fs.ErrFenced)
		a.mustRename("written", "elsewhere")
		mustBeErr(t, a.Sync(ctxT(t)), fs.ErrFenced)
	})
}

// Shells ignore the result of close, and so does a process that exits.
func TestLostWrite_IsNotClearedByClose(t *testing.T) {
	losses := map[string]func(a *lineage) (*Handle, error){
		"refusal": func(a *lineage) (*Handle, error) { return a.loseAWrite("f"), errFinal },
		"crash without a log": func(a *lineage) (*Handle, error) {
			id := a.keep(a.stored("f", []byte("first")))
			a.handles[id].mustWrite(a.t, []byte("second"), 5)
			a.crashWithoutLog(nil)
			return a.handles[id], fs.ErrFenced
		},
	}
	takeovers := map[string]func(a *lineage){
		"same process": func(*lineage) {},
		"upgrade":      (*lineage).upgrade,
		"crash":        func(a *lineage) { a.crash(nil) },
	}
	calls := map[string]func(a *lineage, ino fs.Ino) error{
		"fsync": func(a *lineage, _ fs.Ino) error { return a.open("f", syscall.O_RDONLY).Fsync(ctxT(a.t), false) },
		"rename": func(a *lineage, _ fs.Ino) error {
			return a.Rename(ctxT(a.t), fs.RootIno, "f", fs.RootIno, "g", 0)
		},
		"link": func(a *lineage, ino fs.Ino) error {
			_, err := a.Link(ctxT(a.t), ino, fs.RootIno, "g")
			return err
		},
	}
	for loss, lose := range losses {
		for takeover, takeOver := range takeovers {
			for name, call := range calls {
				t.Run(loss+", "+takeover+", "+name, func(t *testing.T) {
					inherited(t, func(t *testing.T, a *lineage, _ *mount) {
						writer, want := lose(a)
						mustBeErr(t, writer.Flush(ctxT(t)), want)
						writer.Release()
						later := a.open("f", rw)
						mustBeErr(t, later.Flush(ctxT(t)), want)
						later.Release()
						takeOver(a)
						mustBeErr(t, call(a, writer.Ino()), want)
						mustBeErr(t, call(a, writer.Ino()), nil)
					})
				})
			}
		}
	}
}

func TestCrashWithoutLog_KeepsAnOpenDirectoryWhoseFsyncReportsLostNames(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		a.stored("synced", nil).Release()
		id := a.keepDir(fs.RootIno)
		a.create("lost").Release()
		a.crashWithoutLog(func() { a.sw.set("*", fs.ErrUnavailable) })
		if got := a.dirs[id].n.Attr(); !got.IsDir() {
			t.Errorf("before the first reply, the directory is %+v", got)
		}
		a.crash(nil)
		time.Sleep(time.Minute)
		var names []string
		must.Succeed(t, a.dirs[id].Read(ctxT(t), 0, func(e fs.Dirent) bool { names = append(names, e.Name); return true }))
		if !slices.Contains(names, "synced") || slices.Contains(names, "lost") {
			t.Errorf("the directory has %q", names)
		}
		mustBeErr(t, a.dirs[id].Fsync(ctxT(t)), fs.ErrFenced)
		mustBeErr(t, a.dirs[id].Fsync(ctxT(t)), nil)
	})
}

// Version 0.1.0 kept no cursors in the ledger. It listed the unreported errors in its handover.
func TestUpgrade_FromAProcessWithoutCursorsReportsItsErrorsOnce(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		failed, sound, dir := a.keep(a.create("failed")), a.keep(a.create("sound")), a.mkdir(fs.RootIno, "d")
		must.Succeed(t, a.Settle(ctxT(t)))
		h := a.Leave()
		h.HasCursors = false
		h.Late, h.LateDirs = map[uint64]fs.Code{failed: fs.CodeNoSpace}, map[fs.Ino]fs.Code{dir: fs.CodeQuota}
		a.Ledger().Handover.Set(h)
		must.Succeed(t, a.Close(ctxT(t)))
		a.takeOver(nil)

		d := a.dirs[a.keepDir(dir)]
		mustBeErr(t, d.Fsync(ctxT(t)), fs.ErrQuota)
		mustBeErr(t, d.Fsync(ctxT(t)), nil)
		mustBeErr(t, a.handles[failed].Fsync(ctxT(t), false), fs.ErrNoSpace)
		a.handles[failed].mustFlush(t)
		a.handles[sound].mustFlush(t)
	})
}

// Other mounts may have changed the file since the kernel has read the page.
func TestCrashWithoutALog_RefusesPagesThatTheKernelHasNotDroppedYet(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		page, dropped := make([]byte, mapped.PageSize), make(chan struct{})
		id := a.keep(a.stored("f", page))
		a.handles[id].mapPage(t)
		a.crashWithoutLog(func() { a.SetKernel(pageDropper(func() { <-dropped })) })
		defer close(dropped)
		mustBeErr(t, errOf(a.handles[id].WritePages(ctxT(t), page, 0)), fs.ErrFenced)
	})
}

// reluctantKernel drops pages only at the second attempt.
type reluctantKernel struct {
	Kernel
	attempts atomic.Int32
}

func (k *reluctantKernel) DropPages(fs.Ino) bool { return k.attempts.Add(1) > 1 }

func TestCrash_AsksAgainUntilTheKernelHasDroppedThePagesOfOpenFiles(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		a.stored("f", []byte("old")).Release()
		a.keep(a.open("f", syscall.O_RDONLY))
		k := &reluctantKernel{Kernel: a}
		a.crash(func() {
			a.sw.set("*", fs.ErrUnavailable)
			a.SetKernel(k)
		})
		if synctest.Wait(); k.attempts.Load() < 2 {
			t.Errorf("%d attempts", k.attempts.Load())
		}
	})
}

func TestCrash_KeepsOtherMountsWaitingWhileTheKernelDropsPages(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		a.keep(a.stored("f", []byte("old")))
		var dropped atomic.Bool
		a.crash(func() {
			a.SetKernel(pageDropper(func() {
				time.Sleep(dropsAwaited / 2)
				dropped.Store(true)
			}))
		})
		if b.open("f", rw).mustWrite(t, []byte("new"), 0); !dropped.Load() {
			t.Error("the kernel still has the old pages")
		}
		time.Sleep(time.Second)
	})
}

func TestUpgrade_KeepsTheEndOfAListing(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		a.fill(3)
		id := a.keepDir(fs.RootIno)
		first := a.dirs[id].readSome(t, 0, 1)[0]
		a.fillNamed("new", 1)
		a.upgrade()
		if rest := a.dirs[id].readSome(t, first.Cookie, 9); len(rest) != 2 {
			t.Errorf("%d entries follow the first one", len(rest))
		}
	})
}

func TestUpgrade_ReportsEachLossOnceToADescriptor(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		ino := a.stored("f", nil).Ino()
		told, behind := a.keep(a.open("f", rw)), a.keep(a.open("f", rw))
		fsync := func(id uint64) error { return a.handles[id].Fsync(ctxT(t), false) }
		a.writer.Losses().Record(ino, losses.OfData, fs.ErrNoSpace)
		mustBeErr(t, fsync(behind), fs.ErrNoSpace)
		a.writer.Losses().Record(ino, losses.OfData, fs.ErrNoSpace)
		mustBeErr(t, fsync(told), fs.ErrNoSpace)
		a.upgrade()
		mustBeErr(t, fsync(told), nil)
		mustBeErr(t, fsync(behind), fs.ErrNoSpace)
	})
}

func TestUpgrade_StillFailsQueuedRequestsOfAnEndedSession(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		a.withQueue().newest.Store(7)
		replaceSession(t, a.w, a.mount)
		a.upgrade()
		mustBeErr(t, a.OriginOf(7).MayChange(), fs.ErrFenced)
		mustBeErr(t, a.OriginOf(8).MayChange(), nil)
	})
}

func TestUpgrades_DoNotOpenARemovedFileWhoseDataWasDropped(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		const ino = 77
		a.writer.InheritDropped([]fs.Ino{ino}) // without a record in the ledger, as older versions leave it
		a.upgrade()
		n := a.writer.Use(ino)
		defer n.Release()
		mustBeErr(t, n.CheckWhole(), fs.ErrNotExist)
	})
}

func TestSettle_FailsWhileSomethingIsUnfinished(t *testing.T) {
	for name, begin := range map[string]func(t *testing.T, m, other *mount){
		"unflushed data": func(t *testing.T, m, _ *mount) {
			h := m.stored("f", nil)
			m.sw.set("stage", fs.ErrUnavailable)
			h.mustWrite(t, pattern(1, 100_000), 0)
		},
		"in-doubt transaction": func(t *testing.T, m, _ *mount) {
			m.stored("f", nil)
			m.sw.set("commit.answer", fs.ErrUnavailable)
			m.sw.set("abort", fs.ErrUnavailable)
			mustBeErr(t, errOf(m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)), fs.ErrUnavailable)
		},
		"unlock": func(t *testing.T, m, other *mount) {
			other.stored("f", nil)
			h, l := m.open("f", rw), rangeLock(1, fs.LockWrite, 0, 0)
			mustLock(t, h, l, fs.LockGranted)
			m.sw.set("lock", fs.ErrUnavailable)
			mustBeErr(t, errOf(h.Unlock(ctxT(t), l)), fs.ErrUnavailable)
		},
	} {
		t.Run(name, func(t *testing.T) {
			race(t, Config{WriteThrough: true, OpTimeout: 50 * time.Millisecond}, func(t *testing.T, _ *world, m, other *mount) {
				begin(t, m, other)
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				mustBeErr(t, m.Settle(ctx), fs.ErrUnavailable)
			})
		})
	}
}

func TestLostStores_FailOnlyTheirFileAndOnlyUntilItIsClosed(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		first, second, other := a.create("f"), a.open("f", rw), a.create("other")
		for _, h := range []*Handle{first, second, other} {
			a.keep(h)
		}
		a.kept.loseStores(first.Ino())
		mustBeErr(t, first.LockLost(), fs.ErrFenced)
		mustBeErr(t, a.kept.mayStore(other.Ino()), nil)
		first.Release()
		mustBeErr(t, a.kept.mayStore(first.Ino()), fs.ErrFenced)
		second.Release()
		mustBeErr(t, a.kept.mayStore(first.Ino()), nil)
	})
}

func TestUpgrade_DoesNotFailAFileThatWasOpenedAfterALossOfLocks(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		mustLock(t, a.handles[a.keep(a.stored("locked", nil))], rangeLock(1, fs.LockWrite, 0, 0), fs.LockGranted)
		a.crashWithoutLog(nil)
		f := a.keep(a.create("f"))
		a.upgrade()
		a.handles[f].mustWrite(t, []byte("x"), 0)
	})
}
