package vfs

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// Long searches of test/sim have found these races. test/planted has the fault that each test catches.

// race runs a test with two mounts in fake time. The first may end with unreported losses.
func race(t *testing.T, cfg Config, test func(t *testing.T, w *world, m, other *mount)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		m := w.start(t, cfg)
		m.awaitLeases()
		test(t, w, m, w.leased(t, Config{}))
	})
}

// underWay starts a call, and returns a moment later, when it waits or has ended.
func underWay(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	time.Sleep(time.Millisecond)
	return result
}

// creating returns when the leader has created "f". finish lets Create return.
func (m *mount) creating() (finish func() *Handle) {
	var h *Handle
	deliver := m.holdReply(func() (err error) {
		_, h, err = m.Create(ctxT(m.t), Caller{}, fs.RootIno, "f", 0o644, rw)
		return err
	})
	return func() *Handle {
		deliver()
		m.t.Cleanup(h.Release)
		return h
	}
}

func TestCreate_ReportsALossBeforeItsReturn(t *testing.T) {
	race(t, Config{WriteThrough: true}, func(t *testing.T, _ *world, m, _ *mount) {
		finish := m.creating()
		second := m.open("f", rw)
		second.mustWrite(t, pattern(1, 100_000), 0)
		m.sw.set("stage", errFinal)
		mustBeErr(t, second.Fsync(ctxT(t), false), errFinal)
		mustBeErr(t, m.open("f", rw).Fsync(ctxT(t), false), errFinal) // no later descriptor is told
		mustBeErr(t, finish().Fsync(ctxT(t), false), errFinal)
	})
}

func TestCreate_KeepsTheDataOfAFileThatIsRemovedBeforeItsReturn(t *testing.T) {
	race(t, Config{WriteThrough: true}, func(t *testing.T, _ *world, m, _ *mount) {
		m.switchTrashOff()
		finish := m.creating()
		second := m.open("f", rw)
		must.Succeed(t, m.Unlink(ctxT(t), fs.RootIno, "f"))
		second.mustWrite(t, []byte("kept"), 0)
		second.Release()
		finish().mustBe(t, []byte("kept"))
	})
}

func TestAppend_LeavesNoHoleIfTheEndIsLostWhileItWaits(t *testing.T) {
	race(t, Config{DirtyMax: 120_000}, func(t *testing.T, _ *world, m, _ *mount) {
		stored := m.createStoring("f")
		h, data := m.open("f", rw|syscall.O_APPEND), pattern(2, 50_000)
		appended := underWay(func() error { return errorOf(h.Write(ctxT(t), data, 0)) })
		m.sw.hook("stage", nil)
		stored(errFinal)
		must.Succeed(t, <-appended)
		h.mustBe(t, data)
	})
}

func TestAppend_WithoutAReservationLeavesNoHoleIfItsFlushLosesTheEnd(t *testing.T) {
	race(t, Config{}, func(t *testing.T, w *world, m, _ *mount) {
		w.setQuota(t, "/", 0, fs.Limits{Bytes: 1_000_000})
		stored := m.knows().createStoring("f")
		h, data, written := m.open("f", rw|syscall.O_APPEND), pattern(2, 1<<20), 0
		appended := underWay(func() (err error) {
			written, err = h.Write(ctxT(t), data, 0)
			return err
		})
		m.sw.hook("stage", nil)
		stored(errFinal)
		must.Succeed(t, <-appended)
		h.mustBe(t, data[:written])
	})
}

func TestFlushes_StayInOrderIfOneBetweenThemFails(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h := m.createKnown("f")
		for i, result := range []error{nil, errFinal, nil} {
			m.sw.hook("stage", func() error {
				time.Sleep(time.Duration(3-i) * time.Millisecond) // the last blob is stored first
				return result
			})
			h.mustWrite(t, pattern(i, 100_000), 0)
			m.writer.StartFlush()
			synctest.Wait()
		}
		other.open("f", rw).mustBe(t, pattern(2, 100_000))
	})
}

func TestFsync_GetsAnotherAttemptAfterAnEarlierRefusal(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h, asked := m.createKnown("f"), make(chan struct{})
		h.mustWrite(t, pattern(1, 100_000), 0)
		m.sw.set("stage", fs.ErrNoSpace)
		m.sw.hook("statfs", func() error {
			m.sw.set("stage", nil)
			time.Sleep(time.Millisecond)
			close(asked)
			time.Sleep(time.Millisecond)
			return errFinal // so the cluster counts as full
		})
		m.sw.hook("stage", func() error { time.Sleep(time.Second); return nil })
		m.writer.StartFlush()
		<-asked
		h.mustFlush(t)
	})
}

func TestChmod_OfAFileThatIsGoneIsNotSentAgain(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.createKnown("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		m.storing()(fs.ErrStale)
		synctest.Wait()
		if h.n.IsUnflushed() {
			t.Error("the chmod is pending again")
		}
	})
}

// An access time waits for no lease, so its result may show half of another mount's flush.
func TestAtime_BringsNoOtherAttributes(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		theirs := other.stored("f", []byte("old"))
		time.Sleep(time.Millisecond)
		h := m.open("f", rw)
		h.mustBe(t, []byte("old"))
		theirs.mustWrite(t, []byte("a half"), 0)
		theirs.mustFlush(t)
		m.sendAtimes(ctxT(t))
		if size := h.n.Attr().Size; size != 3 {
			t.Errorf("the mount has learned the size %d without a lease", size)
		}
	})
}

func TestLateReply_DoesNotUndoACommittedTruncation(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.stored("f", []byte("long"))
		late := m.attr(h.Ino())
		truncate(t, m, h, 1)
		must.Succeed(t, m.writer.CommitJournal(ctxT(t), h.Ino()))
		defer m.cache.BeginDecision([]fs.Op{&fs.Setattr{Ino: h.Ino()}})() // the cache cannot be used
		if size := h.n.Observe(late).Size; size != 1 {
			t.Errorf("the size is %d again", size)
		}
	})
}

func TestLateReply_DoesNotLeaveADirectoryItsRemovedAttribute(t *testing.T) {
	race(t, Config{WriteThrough: true}, func(t *testing.T, _ *world, m, _ *mount) {
		dir := m.mkdir(fs.RootIno, "d")
		must.Succeed(t, m.Setxattr(ctxT(t), dir, "user.a", nil, 0))
		must.Get(m.Getxattr(ctxT(t), dir, "user.a"))
		remove := func() error { return m.Removexattr(ctxT(t), dir, "user.a") }
		m.holdReply(remove)
		mustBeErr(t, remove(), fs.ErrNoXattr)
		mustBeErr(t, errorOf(m.Getxattr(ctxT(t), dir, "user.a")), fs.ErrNoXattr)
	})
}

func TestLateReply_ToARemovalDoesNotLetUtimesReturnTheOldLinkCount(t *testing.T) {
	race(t, Config{WriteThrough: true}, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.create("f")
		h.mustWrite(t, []byte("dirty"), 0)
		m.holdReply(func() error { return errorOf(m.writer.Do(ctxT(t), &fs.Unlink{Parent: fs.RootIno, Name: "f"})) })
		if a := setattr(t, m, h.Ino(), mtime(1)); a.Nlink != 0 {
			t.Errorf("the file has %d links", a.Nlink)
		}
	})
}

// wantUnusedDuring demands that the cache does not serve an inode while the leader decides an operation.
func (m *mount) wantUnusedDuring(op fs.Op, ino fs.Ino) {
	m.t.Helper()
	defer m.cache.BeginDecision([]fs.Op{op})()
	if _, ok := m.cache.Cached(ino); ok {
		m.t.Errorf("the record of inode %d is used during %s", ino, op.Describe())
	}
}

func TestDecision_CoversEveryFileThatItMayChange(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		dir := m.mkdir(fs.RootIno, "d")
		m.stored("other", nil)
		a := m.attr(m.stored("f", nil).Ino())
		// A lookup may bring the lease before the reply does.
		m.wantUnusedDuring(&fs.Create{Parent: dir, Name: "new", Ino: a.Ino}, a.Ino)
		// An earlier decision may give the name to this file.
		m.wantUnusedDuring(&fs.Unlink{Parent: fs.RootIno, Name: "other"}, a.Ino)
		// The file has come here under a name that the mount has not cached.
		a.Version++
		m.learnCommit(&fs.Rename{Parent: fs.RootIno, Name: "unknown", NewParent: dir, NewName: "g"},
			fs.Result{Attr: a, Parent: fs.Attr{Ino: dir}})
		m.wantUnusedDuring(&fs.Unlink{Parent: dir, Name: "g"}, a.Ino)
	})
}

// Otherwise an unpin could overtake the reply, which would then count for the next open.
func TestRemoval_HoldsThePinThatItReports(t *testing.T) {
	race(t, Config{WriteThrough: true}, func(t *testing.T, _ *world, m, other *mount) {
		other.stored("f", nil)
		h, isHeld := m.open("f", rw), false
		m.once("pin", func() {
			h.Release()
			isHeld = m.client.Pins.IsHeld(h.Ino())
		})
		must.Succeed(t, m.client.ReportPinOfRemoved(ctxT(t), &fs.Unlink{Parent: fs.RootIno, Name: "f"}))
		if !isHeld {
			t.Error("the pin had no user during its call")
		}
	})
}

func TestRemoval_GoesOnIfItsNameHasMeantADeletedFile(t *testing.T) {
	race(t, Config{WriteThrough: true}, func(t *testing.T, _ *world, m, other *mount) {
		other.stored("f", nil)
		m.open("f", rw)
		m.sw.set("pin", fs.ErrNotExist)
		must.Succeed(t, m.Unlink(ctxT(t), fs.RootIno, "f"))
	})
}

func TestReader_KeepsATemporaryFileFromDroppingItsData(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.nameless([]byte("one"))
		defer must.Get(m.OpenReader(ctxT(t), h.Ino())).Release()
		h.mustWrite(t, []byte("two"), 3)
		h.Release()
		must.Succeed(t, h.n.CheckWhole())
	})
}

func TestReader_RefusesAFileWhoseDataWasDropped(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		for range 10 { // now and then the leader has deleted the file already, which proves nothing
			h := m.nameless([]byte("dropped"))
			h.Release()
			mustBeErr(t, errorOf(m.OpenReader(ctxT(t), h.Ino())), fs.ErrNotExist)
		}
	})
}

// A dropped operation can give the name to that file after Rename has checked another one.
func TestRename_ChecksForLostDataAgainWhenItIsApplied(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.loseAWrite("f")
		_, err := m.writer.Do(ctxT(t), &fs.Rename{Parent: fs.RootIno, Name: "f", NewParent: fs.RootIno, NewName: "g"})
		mustBeErr(t, err, errFinal)
	})
}

// Its records are gone, so the mount would name an old Version as a base, and lose its session.
func TestResume_WaitsForALeaseThatOnlyTheKernelHoldsUp(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		ino := m.stored("f", []byte("x")).Ino()
		m.cache.Release([]fs.Ino{fs.RootIno}, false)
		must.Happen(t, waitMax, "only the file is leased", func() bool { return len(m.cache.Leased()) == 1 })
		k := &kernel{hold: make(chan struct{}), reached: make(chan struct{}, 10)}
		m.SetKernel(k)
		m.cache.Release([]fs.Ino{ino}, false)
		<-k.reached
		released := underWay(func() error { m.writer.ReleaseClean(ctxT(t)); return nil })
		if len(released) > 0 {
			t.Error("the lease counts as one with work")
		}
		close(k.hold)
		<-released
	})
}

func TestReplace_OfEachOthersSourceDoesNotDeadlock(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		f, g := m.stored("f", []byte("f")), other.stored("g", []byte("g"))
		sources, guards := []*Handle{m.open("g", rw), other.open("f", rw)}, []Guard{m.now("f"), other.now("g")}
		f.mustWrite(t, []byte("F"), 0)
		g.mustWrite(t, []byte("G"), 0)
		var results []<-chan error
		for i, m := range []*mount{m, other} {
			m.once("getattr", func() { time.Sleep(10 * time.Millisecond) })
			results = append(results, underWay(func() error { return errorOf(sources[i].Replace(ctxT(t), guards[i])) }))
		}
		for _, result := range results {
			mustBeErr(t, <-result, fs.ErrConflict)
		}
	})
}

func TestCtime_IsNotSetBackByAFlush(t *testing.T) {
	setxattr := func(m *mount, h *Handle) error { return m.Setxattr(ctxT(m.t), h.Ino(), "user.a", nil, 0) }
	for name, change := range map[string]func(*mount, *Handle) error{
		"setxattr":         setxattr,
		"rename to itself": func(m *mount, _ *Handle) error { return m.Rename(ctxT(m.t), fs.RootIno, "f", fs.RootIno, "f", 0) },
	} {
		t.Run(name, func(t *testing.T) {
			race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
				h := m.createKnown("f")
				time.Sleep(time.Millisecond)
				h.mustWrite(t, pattern(1, 100_000), 0)
				stored := m.storing()
				time.Sleep(time.Millisecond)
				must.Succeed(t, change(m, h))
				cached, _ := m.cache.Cached(h.Ino())
				want := max(cached.Ctime, m.attr(h.Ino()).Ctime)
				stored(nil)
				synctest.Wait()
				if now, ok := m.cache.Cached(h.Ino()); ok && now.Ctime < cached.Ctime {
					t.Errorf("the cached ctime has gone from %d to %d", cached.Ctime, now.Ctime)
				}
				if got := other.attr(h.Ino()).Ctime; got != want {
					t.Errorf("the ctime is %d, want %d", got, want)
				}
			})
		})
	}
}

func TestCtime_OfTheJournalOutlastsOlderDirtyData(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h := m.createKnown("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		time.Sleep(time.Millisecond)
		want := fs.TimeOf(time.Now())
		must.Succeed(t, m.Setxattr(ctxT(t), h.Ino(), "user.a", nil, 0))
		if got := other.attr(h.Ino()).Ctime; got < want {
			t.Errorf("the ctime is %d, want %d", got, want)
		}
	})
}

func TestFallocate_LeavesNoOlderCtimePending(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		stored := m.createStoring("f")
		h := m.open("f", rw)
		allocated := underWay(func() error { return h.Allocate(ctxT(t), fs.Allocate{Len: 200_000}) })
		must.Succeed(t, m.Setxattr(ctxT(t), h.Ino(), "user.a", nil, 0))
		stored(nil)
		must.Succeed(t, <-allocated)
		if h.n.IsUnflushed() {
			t.Error("the ctime of the setxattr would be committed after that of the fallocate")
		}
	})
}

func TestLink_WorksOnceAllNamesAreInOneQuotaTree(t *testing.T) {
	race(t, Config{}, func(t *testing.T, w *world, m, _ *mount) {
		dir, ino := m.mkdir(fs.RootIno, "d"), m.stored("outside", nil).Ino()
		link := func(name string) error { return errors.Join(errorOf(m.Link(ctxT(t), ino, dir, name)), m.Sync(ctxT(t))) }
		must.Succeed(t, errors.Join(link("f"), link("g")))
		w.setQuota(t, "/d", 0, fs.Limits{Inodes: 100})
		if !must.Get(m.knows().client.Reserve(ctxT(t), &fs.Addition{Ino: ino}, fs.Return{})).Counting {
			t.Error("the mount may link a file that has names in two trees")
		}
		must.Succeed(t, m.Unlink(ctxT(t), fs.RootIno, "outside"))
		must.Succeed(t, link("h"))
	})
}

func TestReservation_DuringAScanKeepsItsBytesFromOthers(t *testing.T) {
	race(t, Config{}, func(t *testing.T, w *world, m, other *mount) {
		add := &fs.Addition{Ino: m.mkdir(m.mkdir(fs.RootIno, "p"), "inside"), Usage: fs.Usage{Bytes: 90_000}}
		must.Succeed(t, m.Sync(ctxT(t)))
		w.setQuota(t, "/", 0, fs.Limits{Bytes: 100_000})
		scan := must.Get(w.meta.BeginPolicy("/p", fs.Policy{Replicas: 1}))
		must.Get(m.client.Reserve(ctxT(t), add, fs.Return{}))
		if r := must.Get(other.client.Reserve(ctxT(t), add, fs.Return{})); !r.Wait {
			t.Errorf("a second mount may write the same bytes: %+v", r)
		}
		must.Succeed(t, scan())
	})
}

func TestMoveRange_IsRefusedAfterAnUnflushedWrite(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.stored("part", []byte("moved"))
		h := m.stored("whole", nil)
		part, whole := m.entryOf("part"), m.entryOf("whole")
		h.mustWrite(t, []byte("dirty"), 0)
		_, err := m.MoveRange(ctxT(t), Move{Src: part.guard(), Dst: whole.guard(), Len: 5, Record: part, NewName: "moved"})
		mustBeErr(t, err, fs.ErrConflict)
	})
}

func TestTruncation_ByRootKeepsASetuidBitThatFollowsTheLastWrite(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h := m.create("f")
		must.Get(h.WriteKillPriv(ctxT(t), []byte("by a user"), 0))
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o4755})
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize})
		h.mustFlush(t)
		if mode := other.attr(h.Ino()).Mode; mode != 0o4755 {
			t.Errorf("the mode is %o", mode)
		}
	})
}

func TestResume_FailsIfAnotherMountHasChangedTheFile(t *testing.T) {
	withAbsentee(t, func(t *testing.T, a *absentee) {
		patient := a.world.leased(t, Config{OpTimeout: time.Minute})
		a.sw.set("*", fs.ErrUnavailable)
		theirs := patient.open("unsynced", rw)
		theirs.mustWrite(t, []byte("theirs"), 0)
		theirs.mustFlush(t)
		a.sw.set("*", nil)
		must.Happen(t, waitMax, "the mount is back", a.cache.Valid)
		if err := a.Sync(ctxT(t)); !errors.As(err, new(*Conflict)) {
			t.Errorf("sync: %v", err)
		}
		theirs.mustBe(t, []byte("theirs"))
	})
}

// The new leader answers the pins only after each session has sent a keepalive.
func TestNextSession_OpensAlthoughTheLeaderChangesBeforeItsPins(t *testing.T) {
	race(t, Config{}, func(t *testing.T, w *world, m, _ *mount) {
		m.stored("f", nil)
		m.once("pin", func() { must.Do(w.meta.Failover()) })
		old := expire(t, w, m)
		must.Happen(t, old.Timeout()/2, "the next session is open", func() bool {
			s := m.client.Session()
			return s != nil && s != old
		})
	})
}

func TestChmod_OutlastsAnOlderBatchUnderALapsedLease(t *testing.T) {
	var slept atomic.Int64
	cfg := Config{FlushAge: time.Hour, Boottime: func() time.Duration { return uptime() + time.Duration(slept.Load()) }}
	race(t, cfg, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.create("f")
		sent := make(chan struct{})
		m.sw.hook("flush.decide.before", func() error { <-sent; return nil })
		go func() { must.Succeed(t, m.writer.CommitJournal(ctxT(t), h.Ino())) }()
		synctest.Wait()
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o123})
		slept.Store(int64(time.Minute))
		close(sent)
		synctest.Wait()
		if got := h.n.Attr(); got.Mode != 0o123 || got.Version == 0 {
			t.Errorf("after the commit of its creation, the file has the mode %o and the Version %d", got.Mode, got.Version)
		}
	})
}

func TestGetattr_ShowsAnAtimeThatIsSentBeforeItsReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		other := w.mount(t, Config{})
		slow := &slowGetattr{started: make(chan struct{}), release: make(chan struct{})}
		w.wrap = func(m fs.Meta) fs.Meta { slow.Meta = m; return slow }
		m := w.mount(t, Config{Now: (&clock{now: 1000}).tick})
		dir := must.Get(m.OpenDir(ctxT(t), fs.RootIno))
		must.Succeed(t, dir.Read(ctxT(t), 0, func(fs.Dirent) bool { return true }))
		dir.Release()
		want, got := m.attr(fs.RootIno).Atime, make(chan fs.Time)
		other.create("f") // revokes the lease on the directory
		slow.on = true
		go func() { got <- m.attr(fs.RootIno).Atime }()
		<-slow.started // the leader has replied with the old atime
		slow.on = false
		m.sendAtimes(ctxT(t))
		close(slow.release)
		if atime := <-got; atime != want {
			t.Errorf("the atime is %d, want %d", atime, want)
		}
	})
}

func TestRenameAside_KeepsItsCtimeIfOlderDataIsInFlight(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		moved := m.attr(m.createKnown("new").Ino())
		stored := m.createStoring("old")
		old := must.Get(m.Lookup(ctxT(t), fs.RootIno, "old"))
		time.Sleep(time.Millisecond)
		op := fs.Rename{Parent: fs.RootIno, Name: "new", NewParent: fs.RootIno, NewName: "old"}
		var replies atomic.Int32
		m.sw.hook("commit.answer", func() error {
			if replies.Add(1) == 1 {
				time.Sleep(100 * time.Millisecond) // the reply to the next commit overtakes this one
			}
			return nil
		})
		renamed := underWay(func() error {
			return m.RenameAside(ctxT(t), Guards{{Ino: moved.Ino, Version: moved.Version}}, op, "aside")
		})
		stored(nil)
		must.Succeed(t, <-renamed)
		if a := other.attr(old.Ino); a.Ctime <= old.Ctime {
			t.Errorf("the ctime is %d, and was %d before the rename", a.Ctime, old.Ctime)
		}
	})
}

func TestRenameAside_KeepsItsCtimeIfTheReplyToAnOlderChangeIsLate(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		moved := m.attr(m.createKnown("new").Ino())
		stored := m.createStoring("old")
		late := must.Get(m.Lookup(ctxT(t), fs.RootIno, "old"))
		late.Ctime++
		time.Sleep(time.Millisecond)
		m.sw.hook("op.decide.after", func() error {
			m.writer.StartFlush()
			time.Sleep(100 * time.Millisecond) // the flush ends before the rename has its reply
			return nil
		})
		op := fs.Rename{Parent: fs.RootIno, Name: "new", NewParent: fs.RootIno, NewName: "old"}
		renamed := underWay(func() error {
			return m.RenameAside(ctxT(t), Guards{{Ino: moved.Ino, Version: moved.Version}}, op, "aside")
		})
		m.writer.ObserveChange(late)
		stored(nil)
		must.Succeed(t, <-renamed)
		if a := other.attr(late.Ino); a.Ctime <= late.Ctime {
			t.Errorf("the ctime is %d, and was %d before the rename", a.Ctime, late.Ctime)
		}
	})
}

func TestCtime_OfAFlushOutlastsARenameThatDoesNothing(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.createKnown("f")
		time.Sleep(time.Millisecond)
		h.mustWrite(t, pattern(1, 100_000), 0)
		want, stored := m.attr(h.Ino()).Ctime, m.storing()
		must.Succeed(t, m.Rename(ctxT(t), fs.RootIno, "f", fs.RootIno, "f", 0))
		stored(nil)
		synctest.Wait()
		if cached, ok := m.cache.Cached(h.Ino()); !ok || cached.Ctime != want {
			t.Errorf("after the flush the cache has the ctime %d, want %d", cached.Ctime, want)
		}
	})
}
