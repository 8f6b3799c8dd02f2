package vfs

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

const large = 256 << 10

// slowDown gives a mount's commits and blobs a duration.
func (m *mount) slowDown(commit, stage time.Duration) {
	m.sw.hook("commit", func() error { time.Sleep(commit); return nil })
	m.sw.hook("stage", func() error { time.Sleep(stage); return nil })
}

// contendedFile returns handles of two mounts, after the second has taken the file from the first.
func contendedFile(t *testing.T, w *world) (a, b *mount, ha, hb *Handle) {
	a, b = w.start(t, Config{}), w.leased(t, Config{})
	t.Cleanup(a.abandon)
	a.createKnown("f").mustWrite(t, []byte("first"), 0)
	ha, hb = a.open("f", rw|OpenUncached), b.open("f", rw|OpenUncached)
	hb.mustWrite(t, []byte("other"), 0)
	return a, b, ha, hb
}

func TestLargeWritesOfThreeMounts_AreStagedAtOnceUntilOneIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writes, stage = 12, 50 * time.Millisecond
		w := newWorld(t, memleader.Config{})
		first := w.leased(t, Config{})
		first.createKnown("f")
		var handles []*Handle
		for _, m := range []*mount{first, w.leased(t, Config{}), w.leased(t, Config{})} {
			m.slowDown(time.Millisecond, stage)
			handles = append(handles, m.open("f", rw|OpenUncached))
		}
		want := pattern(1, 3*writes*large)
		var writers sync.WaitGroup
		for i, h := range handles {
			writers.Go(func() {
				for k := range writes {
					off := (i*writes + k) * large
					h.mustWrite(t, want[off:off+large], uint64(off))
					time.Sleep(5 * time.Millisecond)
				}
			})
		}
		writers.Wait()
		direct := uint64(0)
		for _, h := range handles {
			h.mustBe(t, want)
			direct += h.f.DirectChanges()
		}
		if direct < writes {
			t.Errorf("only %d of %d writes were direct", direct, 3*writes)
		}
		time.Sleep(2 * time.Second)
		alone := handles[0]
		if n := first.asked(func() { alone.mustWrite(t, want[:large], 0) }, "commit"); n != 0 || !alone.n.IsUnflushed() {
			t.Errorf("the lease has not come back: %d commits", n)
		}
		w.audit(t)
	})
}

func TestDirectWrite_IsSeenByNobodyBeforeItIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, ha, hb := contendedFile(t, newWorld(t, memleader.Config{}))
		a.sw.hook("commit", func() error {
			ha.mustBe(t, []byte("other"))
			hb.mustBe(t, []byte("other"))
			return nil
		})
		data := pattern(1, large)
		want := bytes.Clone(data)
		ha.mustWrite(t, data, 0)
		clear(data) // the front end uses its buffer again
		if ha.mustBe(t, want); a.DirectChanges() != 1 {
			t.Fatal("the write was not direct")
		}
		a.abandon()
		time.Sleep(time.Minute)
		hb.mustBe(t, want)
	})
}

func TestDirectWrite_SurvivesFailures(t *testing.T) {
	for _, step := range []string{"stage", "stage.answer", "op.decide.before", "op.decide.after"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			a, _, ha, hb := contendedFile(t, w)
			failed := false
			a.sw.hook(step, func() error {
				if failed {
					return nil
				}
				failed = true
				return fs.ErrUnavailable
			})
			ha.mustWrite(t, pattern(1, large), 0)
			if hb.mustBe(t, pattern(1, large)); !failed {
				t.Errorf("%s was not reached", step)
			}
			w.audit(t)
		})
	}
}

func TestDirectWrite_ObeysTheRulesOfOtherWrites(t *testing.T) {
	for name, test := range map[string]func(t *testing.T, w *world, a, b *mount, h *Handle){
		"flags": func(t *testing.T, _ *world, a, b *mount, h *Handle) {
			b.setFlags(h.Ino(), fs.Immutable)
			_, err := h.Write(ctxT(t), pattern(1, large), 0)
			mustBeErr(t, err, fs.ErrPermission)
		},
		"flags at an open without a lease": func(t *testing.T, _ *world, a, b *mount, h *Handle) {
			h.mustWrite(t, pattern(1, large), 0)
			b.setFlags(h.Ino(), fs.AppendOnly)
			_, _, _, err := a.Open(ctxT(t), h.Ino(), rw)
			mustBeErr(t, err, fs.ErrPermission)
		},
		"privileges": func(t *testing.T, _ *world, a, b *mount, h *Handle) {
			setattr(t, b, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o4755})
			b.setCapabilities(h.Ino())
			if _, err := h.WriteKillPriv(ctxT(t), pattern(1, large), 0); err != nil || a.DirectChanges() != 1 {
				t.Fatal(err, a.DirectChanges())
			}
			if mode := b.attr(h.Ino()).Mode; mode != 0o755 || b.capable(h.Ino()) {
				t.Errorf("mode %o, capabilities %v", mode, b.capable(h.Ino()))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, memleader.Config{})
				a, b, h, _ := contendedFile(t, w)
				test(t, w, a, b, h)
			})
		})
	}
}

func TestDirectWrites_FillAQuotaExactly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 20*large + 1000
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		w.setQuota(t, "/", 0, fs.Limits{Bytes: limit})
		a, b, ha, hb := contendedFile(t, w)
		a.knows()
		b.knows()
		size := 0
		for i := 0; ; i++ {
			n, err := []*Handle{ha, hb}[i%2].Write(ctxT(t), pattern(i, large), uint64(size))
			if size += n; err != nil {
				mustBeErr(t, err, fs.ErrQuota)
				break
			}
		}
		ha.mustFlush(t)
		hb.mustFlush(t)
		if got := b.attr(hb.Ino()).Size; size != limit || got != limit || a.DirectChanges()+b.DirectChanges() == 0 {
			t.Errorf("%d bytes were written, and the file has %d; %d direct writes", size, got, a.DirectChanges())
		}
	})
}

func TestDirectWrite_IsNotSentUnderTheNextSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, _, ha, hb := contendedFile(t, w)
		a.sw.hook("stage", func() error {
			expire(t, w, a)
			time.Sleep(time.Minute)
			return nil
		})
		_, err := ha.Write(context.Background(), pattern(1, large), 0)
		mustBeErr(t, err, fs.ErrFenced)
		hb.mustBe(t, []byte("other"))
	})
}

func TestSmallChangesOfThreeMounts_TakeFairTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		mounts := []*mount{w.leased(t, Config{}), w.leased(t, Config{}), w.leased(t, Config{})}
		mounts[0].createKnown("f")
		end, counts := time.Now().Add(time.Second), make([]int, len(mounts))
		var writers sync.WaitGroup
		for i, m := range mounts {
			h := m.open("f", rw|OpenUncached)
			m.slowDown(time.Millisecond, 0)
			writers.Go(func() {
				for ; time.Now().Before(end); counts[i]++ {
					h.mustWrite(t, []byte{1}, uint64(i))
					time.Sleep(200 * time.Microsecond)
				}
			})
		}
		writers.Wait()
		for i, m := range mounts {
			if commits := m.sw.count("commit"); counts[i] < 1000 || commits > counts[i]/50 {
				t.Errorf("mount %d: %d writes in %d commits; all: %v", i, counts[i], commits, counts)
			}
		}
	})
}

func TestDirectoryThatChangesHandsForEachCall_IsLeftToTheLeaderForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds = 40
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		for _, m := range []*mount{a, b} {
			m.sw.hook("getattr", func() error { time.Sleep(time.Millisecond); return nil })
		}
		for i := range rounds {
			name := fmt.Sprint(i)
			a.create(name).mustWrite(t, []byte(name), 0)
			b.open(name, rw).mustBe(t, []byte(name))
			if err := b.Unlink(ctxT(t), fs.RootIno, name); err != nil {
				t.Fatal(err)
			}
			_, err := a.Lookup(ctxT(t), fs.RootIno, name)
			mustBeErr(t, err, fs.ErrNotExist)
		}
		if a.DirectChanges() < rounds/2 || b.DirectChanges() < rounds/2 {
			t.Errorf("%d and %d direct changes in %d rounds", a.DirectChanges(), b.DirectChanges(), rounds)
		}
		time.Sleep(2 * time.Second)
		if n := a.asked(func() { a.mkdir(fs.RootIno, "d") }, "commit"); n != 0 {
			t.Errorf("the lease has not come back: %d commits", n)
		}
		w.audit(t)
	})
}

func TestWatchedFile_HasLittleUnflushedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		h, data := a.createKnown("f"), pattern(1, 64<<10)
		link := make(chan struct{}, 1) // takes one blob at a time
		a.sw.hook("stage", func() error {
			link <- struct{}{}
			time.Sleep(100 * time.Millisecond)
			<-link
			return nil
		})
		b.attr(h.Ino())
		for k := range 128 {
			h.mustWrite(t, data, uint64(k*len(data)))
			committed, err := a.client.CommittedAttr(ctxT(t), h.Ino())
			if unflushed := uint64((k+1)*len(data)) - committed.Size; err != nil || unflushed > 2<<20 {
				t.Fatalf("%d bytes are unflushed after %d writes: %v", unflushed, k, err)
			}
		}
		if size := b.attr(h.Ino()).Size; size != 8<<20 {
			t.Errorf("the watcher sees %d bytes", size)
		}
	})
}

func TestFileOpenedForUpdate_IsPacedUntilOthersCouldHaveCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		m.createKnown("f")
		m.slowDown(time.Millisecond, 10*time.Millisecond)
		h, data := m.open("f", rw), pattern(1, 64<<10)
		for _, paced := range []bool{true, false} {
			began := time.Now()
			for k := range 48 {
				h.mustWrite(t, data, uint64(k*len(data)))
			}
			if waited := time.Since(began); waited > 0 != paced {
				t.Errorf("paced is %v, and the writes took %v", paced, waited)
			}
			h.mustFlush(t)
			time.Sleep(time.Second)
		}
	})
}

func TestCopiesInOppositeDirections_DoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		a.createKnown("f").mustWrite(t, pattern(1, large), 0)
		b.createKnown("g").mustWrite(t, pattern(2, large), 0)
		pairs := [][2]*Handle{{a.open("g", rw), a.open("f", rw)}, {b.open("f", rw), b.open("g", rw)}}
		a.slowDown(10*time.Millisecond, 0)
		b.slowDown(10*time.Millisecond, 0)
		var copies sync.WaitGroup
		for _, p := range pairs {
			copies.Go(func() {
				if n, err := p[0].CopyTo(ctxT(t), p[1], fs.Clone{DstOff: large, Len: large}); n != large || err != nil {
					t.Errorf("%d bytes: %v", n, err)
				}
			})
		}
		copies.Wait()
		pairs[0][1].mustBe(t, append(pattern(1, large), pattern(2, large)...))
	})
}

func TestReads_OfADirectoryThatAnotherMountKeepsChangingDoNotStarve(t *testing.T) {
	for _, writeThrough := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			a, b := w.leased(t, Config{WriteThrough: writeThrough}), w.leased(t, Config{})
			log := a.createKnown("log")
			a.slowDown(2*time.Millisecond, 2*time.Millisecond)
			end := time.Now().Add(time.Second)
			var writers sync.WaitGroup
			writers.Go(func() {
				for i := 0; time.Now().Before(end); i++ {
					a.create(fmt.Sprint(i)).mustFlush(t)
				}
			})
			writers.Go(func() {
				for ; time.Now().Before(end); time.Sleep(time.Millisecond) {
					log.mustWrite(t, []byte("x"), 0)
				}
			})
			for ; time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
				began := time.Now()
				_, listed := b.client.Readdir(ctxT(t), fs.RootIno, 0, listMin)
				_, found := b.Lookup(ctxT(t), fs.RootIno, "log")
				if took := time.Since(began); listed != nil || found != nil || took > 200*time.Millisecond {
					t.Errorf("write-through %v: %v and %v after %v", writeThrough, listed, found, took)
				}
			}
			writers.Wait()
		})
	}
}

// Without the lease, the call would keep the operation lock while the leader waits for mapped pages.
func TestTruncation_OfAContendedFileTakesTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, h, _ := contendedFile(t, newWorld(t, memleader.Config{}))
		h.mustWrite(t, pattern(1, large), 0)
		setattr(t, a, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 1})
		if !a.cache.IsAlone(h.Ino()) || a.DirectChanges() == 0 {
			t.Errorf("alone %v after %d direct changes", a.cache.IsAlone(h.Ino()), a.DirectChanges())
		}
	})
}

// The rename comes while the write's blob is staged, and must be committed before the write.
func TestDirectWrite_DoesNotOvertakeARenameThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, writes := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}}), 0
		hangs := make(chan struct{})
		w.wrap = func(m fs.Meta) fs.Meta {
			return &refusing{Meta: unreserving{m}, refuse: func(op fs.Op) bool {
				if _, is := op.(*fs.Write); is {
					writes++
				}
				if _, is := op.(*fs.Rename); is {
					<-hangs
				}
				return false
			}}
		}
		w.setQuota(t, "/", 0, fs.Limits{Bytes: 1 << 30})
		m := w.leased(t, Config{})
		must.Happen(t, waitMax, "the mount knows of the quota", m.client.Nodes.ReserveInodes)
		h := m.createKnown("f")
		m.tree() // now the mount knows all names
		m.once("stage", func() { m.mustRename("f", "g") })
		if _, err := h.Write(ctxT(t), pattern(1, large), 0); err == nil || writes > 0 {
			t.Errorf("the mount has sent %d writes: %v", writes, err)
		}
		close(hangs)
		must.Succeed(t, m.Sync(ctxT(t)))
		h.mustBe(t, nil)
	})
}

// unreserving admits all writes, but reserves no bytes for them.
type unreserving struct{ fs.Meta }

func (m unreserving) Reserve(ctx context.Context, s fs.Session, add fs.Addition, back fs.Return) (fs.Reservation, error) {
	if add.Bytes > 0 {
		return fs.Reservation{}, nil
	}
	return m.Meta.Reserve(ctx, s, add, back)
}
