package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/journal"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
	"dfs/test/tier"
)

// leased starts a mount, and waits until its leases are valid.
func (w *world) leased(t testing.TB, cfg Config) *mount {
	t.Helper()
	m := w.mount(t, cfg)
	m.awaitLeases()
	return m
}

func (m *mount) awaitLeases() {
	m.t.Helper()
	must.Happen(m.t, waitMax, "leases may be used", func() bool {
		if !m.cache.Valid() {
			return false
		}
		_, err := m.Getattr(ctxT(m.t), fs.RootIno)
		return err == nil && m.cache.Holds(fs.RootIno, fs.LeaseShared)
	})
}

// learnCommit tells the cache that the leader has decided an operation.
func (m *mount) learnCommit(op fs.Op, r fs.Result) {
	tx := &fs.Tx{Ops: []fs.Op{op}}
	commit, result := m.cache.BeginCommit(tx, 0), &fs.TxResult{Results: []fs.Result{r}}
	_ = m.cache.EndCall(m.cache.BeginCall(), &fs.LeaseCall{}, func(a cache.Reply) { a.LearnCommit(commit, tx.Ops, result) })
}

// forgetRecords leaves the mount with the leases on what an operation changes, but without the records.
// That happens when the leader has decided an operation that the mount cannot apply.
func (m *mount) forgetRecords(op fs.Op, parent fs.Ino) {
	m.learnCommit(op, fs.Result{Parent: fs.Attr{Ino: parent}})
	for _, ino := range journal.InosOf(op) {
		if _, _, ok := m.cache.Attr(ino); ok || !m.cache.Holds(ino, fs.LeaseShared) {
			m.t.Fatal("the record is there or the lease is gone, the test is void")
		}
	}
}

// asked returns how many of these calls a mount makes while fn runs.
func (m *mount) asked(fn func(), calls ...string) int {
	n := 0
	for _, c := range calls {
		n -= m.sw.count(c)
	}
	fn()
	for _, c := range calls {
		n += m.sw.count(c)
	}
	return n
}

var reads = []string{"lookup", "getattr", "readdir", "listxattr", "getxattr", "pin", "layout"}

func TestUnderALease_NothingIsAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		m.create("f").mustWrite(t, []byte("x"), 0)
		look := func() {
			a, err := m.Lookup(ctxT(t), fs.RootIno, "f")
			if err != nil || a.Size != 1 {
				t.Fatal(a, err)
			}
			if _, err := m.Getattr(ctxT(t), a.Ino); err != nil {
				t.Fatal(err)
			}
			if _, err := m.Lookup(ctxT(t), fs.RootIno, "missing"); !errors.Is(err, fs.ErrNotExist) {
				t.Fatal(err)
			}
			if _, err := m.Getxattr(ctxT(t), a.Ino, "user.x"); !errors.Is(err, fs.ErrNoXattr) {
				t.Fatal(err)
			}
			if got := m.names(t); len(got) != 1 || got[0] != "f" {
				t.Fatal(got)
			}
			m.open("f", rw).mustBe(t, []byte("x"))
		}
		look()
		if n := m.asked(look, reads...); n != 0 {
			t.Fatalf("%d calls were made for what is known", n)
		}
	})
}

// names lists the root directory.
func (m *mount) names(t testing.TB) []string {
	t.Helper()
	d, err := m.OpenDir(ctxT(t), fs.RootIno)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Release()
	var list []string
	if err := d.Read(ctxT(t), 0, func(e fs.Dirent) bool { list = append(list, e.Name); return true }); err != nil {
		t.Fatal(err)
	}
	return list
}

func TestOtherMountsChanges_AreSeenAtTheNextCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		ha := a.create("f")
		ha.mustWrite(t, []byte("one"), 0)
		hb := b.open("f", rw)
		hb.mustBe(t, []byte("one")) // what a has not flushed yet
		for i := range 20 {
			from, to, in := ha, hb, a
			if i%2 == 1 {
				from, to, in = hb, ha, b
			}
			want := fmt.Appendf(nil, "round %02d", i)
			from.mustWrite(t, want, 0)
			to.mustBe(t, want)

			name := fmt.Sprint("n", i)
			other := a
			if in == a {
				other = b
			}
			if _, err := other.Lookup(ctxT(t), fs.RootIno, name); !errors.Is(err, fs.ErrNotExist) {
				t.Fatal(err)
			}
			if _, err := in.Mkdir(ctxT(t), Caller{}, fs.RootIno, name, 0o755); err != nil {
				t.Fatal(err)
			}
			if _, err := other.Lookup(ctxT(t), fs.RootIno, name); err != nil {
				t.Fatal("made by the other mount, and not there:", err)
			}
			if got := other.names(t); len(got) != i+2 {
				t.Fatal(i, got)
			}
		}
		if err := a.Rename(ctxT(t), fs.RootIno, "n1", fs.RootIno, "n2", 0); err != nil {
			t.Fatal(err)
		}
		if _, err := b.Lookup(ctxT(t), fs.RootIno, "n1"); !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		if err := b.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		if at, err := a.Getattr(ctxT(t), ha.Ino()); err != nil || at.Nlink != 0 {
			t.Fatal("removed by the other mount, and known as if not:", at, err)
		}
	})
}

// kernel is a front end that caches everything that it may, as far as a test tells it.
type kernel struct {
	mu      sync.Mutex
	dropped map[fs.Ino]int
	names   int
	hold    chan struct{} // not nil: DropAttr and DropPages wait for it
	reached chan struct{}
}

func (k *kernel) DropNames() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.names++
}

func (k *kernel) DropAttr(ino fs.Ino) { k.drop(ino) }
func (k *kernel) DropPages(ino fs.Ino) bool {
	k.drop(ino)
	return true
}

func (k *kernel) drop(ino fs.Ino) {
	k.mu.Lock()
	hold := k.hold
	k.mu.Unlock()
	if hold != nil {
		k.reached <- struct{}{}
		<-hold
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.dropped == nil {
		k.dropped = map[fs.Ino]int{}
	}
	k.dropped[ino]++
}

func TestChange_WaitsUntilOtherKernelsHaveDroppedTheirCaches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		k := &kernel{hold: make(chan struct{}), reached: make(chan struct{}, 9)}
		ino := b.createKnown("f").Ino()
		a.SetKernel(k)
		if _, valid, err := a.GetattrFor(ctxT(t), ino); err != nil || valid == 0 {
			t.Fatal(valid, err)
		}
		end := make(chan error, 1)
		go func() {
			_, err := b.Setattr(ctxT(t), ino, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
			end <- err
		}()
		must.Happen(t, waitMax, "the kernel is asked to drop the file", func() bool { return len(k.reached) > 0 })
		synctest.Wait()
		select {
		case err := <-end:
			t.Fatal("the change was answered while another mount's kernel remembered what was before:", err)
		default:
		}
		close(k.hold)
		if err := <-end; err != nil {
			t.Fatal(err)
		}
		if at, err := a.Getattr(ctxT(t), ino); err != nil || at.Mode != 0o600 {
			t.Fatal(at, err)
		}
	})
}

// A program must not learn from another machine of a change that its own mount does not show yet.
func TestOwnChange_IsSeenByNobodyElseBeforeItIsKnownHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		if _, err := a.Lookup(ctxT(t), fs.RootIno, "f"); !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		g := a.block("commit.answer")
		end := make(chan error, 1)
		go func() {
			_, err := a.Mkdir(ctxT(t), Caller{}, fs.RootIno, "f", 0o755)
			end <- err
		}()
		<-g.reached // it is applied, and the reply is on its way
		seen := make(chan error, 1)
		go func() {
			_, err := b.Lookup(ctxT(t), fs.RootIno, "f")
			if err == nil {
				_, err = a.Lookup(ctxT(t), fs.RootIno, "f")
			}
			seen <- err
		}()
		synctest.Wait()
		close(g.open)
		if err := <-end; err != nil {
			t.Fatal(err)
		}
		if err := <-seen; err != nil {
			t.Fatal("the other mount saw it, and then this one did not:", err)
		}
	})
}

func TestOpenUnderALease_IsPinnedBeforeTheLeaseGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		h := b.create("f")
		h.mustWrite(t, []byte("data"), 0)
		h.mustFlush(t)
		h.Release()
		a.open("f", syscall.O_RDONLY).Release()
		var r *Handle
		if n := a.asked(func() { r = a.open("f", syscall.O_RDONLY) }, "pin"); n != 0 {
			t.Fatalf("opening asked %d times", n)
		}
		if err := b.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		if err := w.meta.Reap(); err != nil {
			t.Fatal(err)
		}
		r.mustBe(t, []byte("data"))
	})
}

func TestOwnUnlinkOfAnOpenFile_KeepsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a := w.leased(t, Config{})
		h := a.create("f")
		h.mustWrite(t, []byte("data"), 0)
		h.mustFlush(t)
		h.Release()
		must.Happen(t, waitMax, "the pin of the first handle is gone", func() bool {
			a.client.Pins.Due <- struct{}{}
			return !a.client.Pins.Has(h.Ino())
		})
		r := a.open("f", syscall.O_RDONLY)
		if err := a.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		if err := w.meta.Reap(); err != nil {
			t.Fatal(err)
		}
		r.mustBe(t, []byte("data"))
	})
}

func TestFailover_KeepsLeasesAndTheNextLeaderRevokesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		h := a.create("f")
		h.mustWrite(t, []byte("dirty"), 0)
		if err := w.meta.Failover(); err != nil {
			t.Fatal(err)
		}
		b.awaitLeases()
		if !a.cache.Holds(h.Ino(), fs.LeaseExclusive) {
			t.Fatal("the lease was lost with the leader")
		}
		b.open("f", rw).mustBe(t, []byte("dirty"))
		if a.cache.Holds(h.Ino(), fs.LeaseExclusive) {
			t.Fatal("the next leader does not know of the lease")
		}
	})
}

func TestEndedSession_KnowsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		k := &kernel{}
		a.SetKernel(k)
		ino := b.createKnown("f").Ino()
		if _, valid, err := a.GetattrFor(ctxT(t), ino); err != nil || valid == 0 {
			t.Fatal(valid, err)
		}
		expire(t, w, a)
		if _, err := b.Setattr(ctxT(t), ino, fs.Setattr{Set: fs.SetMode, Mode: 0o600}); err != nil {
			t.Fatal(err)
		}
		must.Happen(t, waitMax, "the front forgets", func() bool { k.mu.Lock(); defer k.mu.Unlock(); return k.dropped[ino] > 0 && k.names > 0 })
		if at, err := a.Getattr(ctxT(t), ino); err != nil || at.Mode != 0o600 {
			t.Fatal(at, err)
		}
	})
}

// Two mounts change the same two directories in both orders, and the same file, all the time.
func TestAcquire_NeverDeadlocks(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	w := newWorld(t, memleader.Config{})
	mounts := []*mount{w.leased(t, Config{}), w.leased(t, Config{})}
	var dirs [2]fs.Ino
	for i := range dirs {
		a, err := mounts[0].Mkdir(ctxT(t), Caller{}, fs.RootIno, fmt.Sprint("d", i), 0o755)
		if err != nil {
			t.Fatal(err)
		}
		dirs[i] = a.Ino
	}
	shared := mounts[0].create("shared").Ino()
	if err := mounts[0].Sync(ctxT(t)); err != nil { // the other mount knows only numbers, no names
		t.Fatal(err)
	}
	var group sync.WaitGroup
	for i, m := range mounts {
		for j := range 2 {
			group.Go(func() {
				name := fmt.Sprint("f", i, j)
				if _, err := m.Mkdir(ctxT(t), Caller{}, dirs[j], name, 0o755); err != nil {
					t.Error(err)
					return
				}
				at := j
				for range 50 {
					if err := m.Rename(ctxT(t), dirs[at], name, dirs[1-at], name, 0); err != nil {
						t.Error(err)
						return
					}
					at = 1 - at
					if _, err := m.Setattr(ctxT(t), shared, fs.Setattr{Set: fs.SetMode, Mode: 0o640}); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
	}
	group.Wait()
}

// Eight writers on two mounts append records of different lengths to one file.
func TestAppends_OfTwoMountsAreAllThereAndComplete(t *testing.T) {
	t.Parallel()
	w := newWorld(t, memleader.Config{})
	mounts := []*mount{w.leased(t, Config{}), w.leased(t, Config{})}
	mounts[0].create("log")
	const writers, rounds = 4, 25
	var group sync.WaitGroup
	for i, m := range mounts {
		for j := range writers {
			h := m.open("log", syscall.O_WRONLY|syscall.O_APPEND)
			group.Go(func() {
				for k := range rounds {
					line := fmt.Appendf(nil, "%d-%d-%d-%s\n", i, j, k, bytes.Repeat([]byte("x"), 1+(i*7+j*13+k*31)%97))
					if n, err := h.Write(ctxT(t), line, 0); n != len(line) || err != nil {
						t.Error(n, err)
						return
					}
				}
			})
		}
	}
	group.Wait()
	seen := map[string]bool{}
	for line := range bytes.SplitSeq(bytes.TrimSuffix(mounts[1].open("log", rw).content(t), []byte("\n")), []byte("\n")) {
		seen[string(line)] = true
	}
	for i := range mounts {
		for j := range writers {
			for k := range rounds {
				line := fmt.Sprintf("%d-%d-%d-%s", i, j, k, bytes.Repeat([]byte("x"), 1+(i*7+j*13+k*31)%97))
				if !seen[line] {
					t.Fatalf("lost or torn: %s", line)
				}
				delete(seen, line)
			}
		}
	}
	if len(seen) > 0 {
		t.Fatalf("%d lines that nobody wrote", len(seen))
	}
}

// A mount that was stopped for a while may have replied to its kernel late.
func TestExpiredLeases_MakeTheKernelDropItsCaches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 300})
		m := w.leased(t, Config{})
		k := &kernel{}
		m.SetKernel(k)
		ino := m.create("f").Ino()
		if _, valid, err := m.GetattrFor(ctxT(t), ino); err != nil || valid == 0 || valid > 300*time.Millisecond {
			t.Fatal(valid, err)
		}
		m.sw.set("beat", fs.ErrUnavailable)
		m.sw.set("attach", fs.ErrUnavailable)
		must.Happen(t, waitMax, "the front forgets", func() bool { k.mu.Lock(); defer k.mu.Unlock(); return k.dropped[ino] > 0 && k.names > 0 })
		asked := func() int {
			return m.asked(func() {
				if _, err := m.Getattr(ctxT(t), ino); err != nil {
					t.Fatal(err)
				}
			}, "getattr")
		}
		if asked() == 0 {
			t.Fatal("a lease is used when its time is over")
		}
		m.sw.set("beat", nil)
		m.sw.set("attach", nil)
		must.Happen(t, waitMax, "leases are as good as before", func() bool { return asked() == 0 })
		time.Sleep(2 * time.Second)
		_, _, err := m.GetattrFor(ctxT(t), ino)
		must.Succeed(t, err)
		drops := func() int { k.mu.Lock(); defer k.mu.Unlock(); return k.dropped[ino] }
		before := drops()
		m.sw.set("beat", fs.ErrUnavailable)
		m.sw.set("attach", fs.ErrUnavailable)
		must.Happen(t, waitMax, "the kernel drops its caches again", func() bool { return drops() > before })
		m.sw.set("beat", nil)
		m.sw.set("attach", nil)
	})
}

// No event tells a mount that the leader has deleted an inode. So what only another mount has open
// is not answered from the cache.
func TestOrphan_ThatIsNotOpenHereIsAskedForEachTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 300})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		here := m.create("f")
		ino := here.Ino()
		h := other.open("f", syscall.O_RDONLY)
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		look := func() {
			t.Helper()
			if a, err := m.Getattr(ctxT(t), ino); err != nil || a.Nlink != 0 {
				t.Fatal(a, err)
			}
		}
		look()
		if n := m.asked(look, reads...); n != 0 {
			t.Errorf("open here, it is asked for %d times", n)
		}
		here.Release()
		if _, valid, err := m.GetattrFor(ctxT(t), ino); err != nil || valid != 0 {
			t.Errorf("the front may believe it for %v, %v", valid, err)
		}
		h.Release()
		must.Happen(t, waitMax, "it is reaped", func() bool {
			_, err := m.Getattr(ctxT(t), ino)
			return errors.Is(err, fs.ErrNotExist)
		})
	})
}

// A reader sees the content before the truncation or after it, and no zeros in between.
func TestReadDuringATruncation_SeesTheOldContentOrTheNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{WriteThrough: true}) // so that the leader truncates the file
		h := m.create("f")
		old := pattern(1, 100)
		h.mustWrite(t, old[:60], 0)
		h.mustFlush(t)
		h.mustWrite(t, old[60:], 60)
		h.mustBe(t, old) // now the mount knows its extents
		looked := false
		m.sw.hook("op.decide.after", func() error {
			if looked {
				return nil
			}
			looked = true
			p := make([]byte, 100)
			k, err := h.Read(ctxT(t), p, 0)
			if err != nil || !bytes.Equal(p[:k], old) && !bytes.Equal(p[:k], old[:30]) {
				t.Errorf("%d bytes, %v, %s", k, err, diff(p[:k], old))
			}
			return nil
		})
		truncate(t, m, h, 30)
		if !looked {
			t.Fatal("nobody looked")
		}
		h.mustBe(t, old[:30])
	})
}

// A truncation does not hide what another mount has done before.
func TestStatDuringATruncation_IsOfTheFileAsOthersLeftIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{WriteThrough: true}), w.leased(t, Config{})
		h := a.create("f")
		h.mustWrite(t, pattern(1, 10), 0)
		b.open("f", rw).mustWrite(t, pattern(2, 90), 10)
		looked := false
		a.sw.hook("op.decide.before", func() error {
			if at, err := a.Getattr(ctxT(t), h.Ino()); !looked && (err != nil || at.Size != 100) {
				t.Errorf("size %d, %v", at.Size, err)
			}
			looked = true
			return nil
		})
		truncate(t, a, h, 30)
		if !looked {
			t.Fatal("nobody looked")
		}
	})
}

// While the leader decides the new mode of a directory, this mount creates a file there. The mount
// must not keep the old mode.
func TestChmodOfADirectory_CountsWhileAFileIsCreatedThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		mkdir := func(parent fs.Ino, name string) fs.Ino {
			t.Helper()
			a, err := m.Mkdir(ctxT(t), Caller{}, parent, name, 0o755)
			if err != nil {
				t.Fatal(err)
			}
			return a.Ino
		}
		d, e := mkdir(fs.RootIno, "d"), mkdir(fs.RootIno, "e")
		mkdir(d, "sub")
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		// Only the leader can decide this rename. The mount then does not know the attributes of d any
		// more. The leader also decides the mode, which closes d.
		if err := m.Rename(ctxT(t), d, "sub", e, "sub", 0); err != nil {
			t.Fatal(err)
		}
		created := false
		m.sw.hook("op.decide.before", func() error {
			if !created {
				created = true
				mkdir(d, "new")
			}
			return nil
		})
		if _, err := m.Setattr(ctxT(t), d, fs.Setattr{Set: fs.SetMode, Mode: 0o700}); err != nil {
			t.Fatal(err)
		}
		if a, err := m.Getattr(ctxT(t), d); err != nil || a.Mode != 0o700 || !created {
			t.Errorf("mode %o, %v, created %v", a.Mode, err, created)
		}
	})
}

// fsync(2) makes durable what all processes have written, on any machine.
func TestFsync_OfAnotherMountsWritesOutlivesThatMount(t *testing.T) {
	for name, flags := range map[string]uint32{"read-write": rw, "read-only": syscall.O_RDONLY} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			a, b := w.leased(t, Config{}), w.start(t, Config{})
			b.awaitLeases()
			hb := b.create("f")
			hb.mustWrite(t, []byte("data"), 0)
			ha := a.open("f", flags)
			hb.mustWrite(t, []byte("more"), 4)
			ha.mustFlush(t)
			b.abandon()
			if err := w.meta.ExpireAll(); err != nil {
				t.Fatal(err)
			}
			w.dropUndecided(t)
			w.mount(t, Config{}).open("f", syscall.O_RDONLY).mustBe(t, []byte("datamore"))
		})
	}
}

// SQLite creates and removes a journal file in each transaction.
func TestRemovedFiles_NeedNoKeepaliveOfTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		remove := func() {
			if err := errors.Join(m.Unlink(ctxT(t), fs.RootIno, "journal"), m.Sync(ctxT(t))); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		keepalives := m.asked(func() {
			for range 10 {
				m.createKnown("journal").Release()
				remove()
			}
		}, "beat")
		if keepalives != 0 {
			t.Errorf("%d keepalives", keepalives)
		}
		// Another mount does not wait for the regular keepalive.
		m.createKnown("journal").Release()
		open := other.open("journal", rw)
		remove()
		began := time.Now()
		if a := other.attr(open.Ino()); a.Nlink != 0 || time.Since(began) > 100*time.Millisecond {
			t.Errorf("after %v, another mount gets %+v", time.Since(began), a)
		}
	})
}

// The leader revokes the lease on a removed file while the mount is still releasing it.
func TestRemovedFile_IsReleasedAtOnceIfItIsRevokedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		m.createKnown("f").Release()
		open := other.open("f", rw)
		done, err := m.client.AwaitExclusive(ctxT(t), open.Ino()) // the release waits for this
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(m.Unlink(ctxT(t), fs.RootIno, "f"), m.Sync(ctxT(t))); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(100*time.Millisecond, done)
		began := time.Now()
		if other.attr(open.Ino()); time.Since(began) != 100*time.Millisecond {
			t.Errorf("another mount has waited for %v", time.Since(began))
		}
	})
}
