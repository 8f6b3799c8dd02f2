package vfs

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/session"
	"dfs/raftmeta/memleader"
	"dfs/test/dice"
	"dfs/test/must"
)

// mapper is a kernel in which programs have mapped a file. Like a real one, it holds a page locked
// while it reads it or writes it back.
type mapper struct {
	t     *testing.T
	h     *Handle
	pages [3]mappedPage
}

type mappedPage struct {
	lock        chan struct{} // not a mutex: with fake time, time must go on while somebody waits for it
	data        [mapped.PageSize]byte
	read, dirty bool
}

func (m *mount) mapped(t *testing.T, h *Handle) *mapper {
	k := &mapper{t: t, h: h}
	for i := range k.pages {
		k.pages[i].lock = make(chan struct{}, 1)
	}
	m.SetKernel(k)
	return k
}

func (k *mapper) DropNames()      {}
func (k *mapper) DropAttr(fs.Ino) {}

func (k *mapper) DropPages(ino fs.Ino) bool {
	if ino == k.h.Ino() {
		k.writeBack(true)
	}
	return true
}

// writeBack writes all pages back, one after the other. It drops them if drop is true.
func (k *mapper) writeBack(drop bool) {
	for i := range k.pages {
		p := &k.pages[i]
		p.lock <- struct{}{}
		if p.dirty {
			if _, err := k.h.WritePages(ctxT(k.t), p.data[:], uint64(i*mapped.PageSize)); err != nil {
				k.t.Error(err)
			}
		}
		p.read, p.dirty = p.read && !drop, false
		<-p.lock
	}
}

// at calls fn with the 8 bytes at an offset of the mapping, and stores what fn returns.
func (k *mapper) at(off int, fn func(uint64) uint64) {
	i := off / mapped.PageSize
	p := &k.pages[i]
	p.lock <- struct{}{}
	defer func() { <-p.lock }()
	if !p.read {
		data, covered, err := k.h.ReadPages(ctxT(k.t), make([]byte, mapped.PageSize), uint64(i*mapped.PageSize))
		if err != nil {
			k.t.Error(err)
		}
		clear(p.data[copy(p.data[:], slices.Concat(data...)):])
		if p.read = true; !covered {
			time.AfterFunc(5*time.Millisecond, func() { k.DropPages(k.h.Ino()) })
		}
	}
	word := p.data[off%mapped.PageSize:]
	old := binary.LittleEndian.Uint64(word)
	if n := fn(old); n != old {
		binary.LittleEndian.PutUint64(word, n)
		p.dirty = true
	}
}

func (k *mapper) load(off int) (n uint64) {
	k.at(off, func(old uint64) uint64 { n = old; return old })
	return n
}

func (k *mapper) add(off int) { k.at(off, func(old uint64) uint64 { return old + 1 }) }

func (k *mapper) locked(owner uint64, at int, fn func()) {
	l := rangeLock(owner, fs.LockWrite, uint64(at), uint64(at))
	if state, err := k.h.Lock(ctxT(k.t), l, true); err != nil || state != fs.LockGranted {
		k.t.Errorf("lock: %v, %v", state, err)
		return
	}
	fn()
	time.Sleep(dice.N(time.Millisecond)) // gives others time to change theirs
	if _, err := k.h.Unlock(ctxT(k.t), l); err != nil {
		k.t.Error(err)
	}
}

// mappers starts n mounts that have one file mapped.
func mappers(t *testing.T, n int, fn func(t *testing.T, w *world, mounts []*mount, all []*mapper)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		var mounts []*mount
		var all []*mapper
		for i := range n {
			m := w.leased(t, Config{})
			h := (*Handle)(nil)
			if i == 0 {
				h = m.create("f")
				h.mustWrite(t, make([]byte, 3*mapped.PageSize), 0)
			} else {
				h = m.open("f", rw)
			}
			mounts, all = append(mounts, m), append(all, m.mapped(t, h))
		}
		fn(t, w, mounts, all)
	})
}

// Under locks, each program increments one counter of its own and two that all share. Meanwhile the
// kernels write pages back at any time, and another mount writes to the same page without a
// mapping.
func TestMapping_CountersUnderLocksAreExact(t *testing.T) {
	const programs, rounds, writes = 6, 25, 5
	mappers(t, 3, func(t *testing.T, w *world, _ []*mount, all []*mapper) {
		other := w.leased(t, Config{}).open("f", rw)
		var running sync.WaitGroup
		running.Go(func() {
			for n := range writes {
				time.Sleep(10 * time.Millisecond)
				other.mustWrite(t, binary.LittleEndian.AppendUint64(nil, uint64(n+1)), 1024)
			}
		})
		for i := range programs {
			running.Go(func() {
				k, owner := all[i%len(all)], uint64(i+1)
				for n := range rounds {
					k.locked(owner, 0, func() {
						if a, b := k.load(0), k.load(2*mapped.PageSize); a != b {
							t.Errorf("program %d sees %d and %d, which are changed together", i, a, b)
						}
						k.add(0)
						k.add(2 * mapped.PageSize)
					})
					own := 64 + 8*i
					k.locked(owner, own, func() {
						if got := k.load(own); got != uint64(n) {
							t.Errorf("program %d has counted to %d and sees %d", i, n, got)
						}
						k.add(own)
					})
					if dice.N(4) == 0 {
						k.writeBack(dice.N(2) == 0)
					}
					_ = k.load(3*mapped.PageSize - 8) // programs also read without a lock
				}
			})
		}
		running.Wait()
		for i, k := range all {
			k.locked(99, 0, func() {
				if a, b := k.load(0), k.load(2*mapped.PageSize); a != programs*rounds || b != a {
					t.Errorf("mount %d sees %d and %d of %d", i, a, b, programs*rounds)
				}
				if got := k.load(1024); got != writes {
					t.Errorf("mount %d sees %d of %d writes", i, got, writes)
				}
				for p := range programs {
					if got := k.load(64 + 8*p); got != rounds {
						t.Errorf("mount %d sees %d stores of program %d, of %d", i, got, p, rounds)
					}
				}
			})
		}
	})
}

// The mount decides about the locks, and leaves the stores in its kernel. It dies as soon as it has
// returned the delegation, when another mount can get a lock.
func TestMapping_StoresOutliveTheMountAfterItsDelegation(t *testing.T) {
	mappers(t, 1, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		m, k := mounts[0], all[0]
		for range 5 {
			k.locked(1, 0, func() { k.add(0) })
		}
		if here, _ := m.lockTable.Delegated(k.h.Ino()); !here || !k.pages[0].dirty {
			t.Errorf("the test is void: the mount decides: %v, the stores are in the kernel: %v", here, k.pages[0].dirty)
		}
		m.once("lock", func() { m.sw.set("*", fs.ErrUnavailable) })
		m.locks.ReturnDelegations([]fs.Ino{k.h.Ino()})
		must.Happen(t, waitMax, "the delegation is returned", func() bool { return m.sw.count("lock") > 2 })
		expire(t, w, m)
		var p [8]byte
		if _, err := w.leased(t, Config{}).open("f", rw).Read(ctxT(t), p[:], 0); err != nil ||
			binary.LittleEndian.Uint64(p[:]) != 5 {
			t.Errorf("the other mount reads %v: %v", p, err)
		}
		m.sw.set("*", nil)
	})
}

// If other mounts have the file open, what a program has stored and unlocked survives the death of
// its mount. So does what it wrote to other files before.
func TestMapping_StoresOutliveTheMountAfterUnlock(t *testing.T) {
	mappers(t, 2, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		log := mounts[0].create("log")
		for n := range 5 {
			log.mustWrite(t, []byte{byte(n + 1)}, uint64(n))
			all[0].locked(1, 0, func() { all[0].add(0) })
		}
		a, err := w.meta.Mount(func(string) error { return nil }).Getattr(ctxT(t), log.Ino())
		if err != nil || a.Size != 5 {
			t.Errorf("of the other file %d bytes are flushed, want 5: %v", a.Size, err)
		}
		if mounts[0].writer.AnyUnflushed() {
			t.Error("something is not flushed")
		}
	})
}

// While stores cannot be flushed, no other mount gets the lock. It would continue with old data.
func TestMapping_KeepsTheLockUntilStoresAreShared(t *testing.T) {
	mappers(t, 2, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		l := rangeLock(1, fs.LockWrite, 0, 0)
		mustLock(t, all[0].h, l, fs.LockGranted)
		_ = all[1].load(0)
		all[0].add(0)
		mounts[0].sw.set("getattr", fs.ErrUnavailable) // it gets no exclusive lease
		_, err := all[0].h.Unlock(ctxT(t), l)
		mustBeErr(t, err, fs.ErrUnavailable)
		lower := l
		lower.Type = fs.LockRead
		_, err = all[0].h.Lock(ctxT(t), lower, false)
		mustBeErr(t, err, fs.ErrUnavailable)
		time.Sleep(time.Minute)
		if list := w.meta.Locks(); len(list) != 1 || list[0].Type != fs.LockWrite {
			t.Errorf("the leader has the locks %+v", list)
		}
		mounts[0].sw.set("getattr", nil)
		all[1].locked(2, 0, func() {
			if got := all[1].load(0); got != 1 {
				t.Errorf("the next owner of the lock sees %d", got)
			}
		})
	})
}

func TestMapping_KeepsTheDelegationUntilStoresAreShared(t *testing.T) {
	mappers(t, 1, func(t *testing.T, _ *world, mounts []*mount, all []*mapper) {
		m, k := mounts[0], all[0]
		k.h.mustFlush(t)
		k.locked(1, 0, func() { k.add(0) })
		if here, _ := m.lockTable.Delegated(k.h.Ino()); !here || !k.pages[0].dirty {
			t.Fatalf("the test is void: the mount decides: %v, the stores are in the kernel: %v", here, k.pages[0].dirty)
		}
		m.sw.set("commit", fs.ErrUnavailable)
		defer m.sw.set("commit", nil)
		calls := m.asked(func() {
			m.locks.ReturnDelegations([]fs.Ino{k.h.Ino()})
			time.Sleep(time.Minute)
		}, "lock")
		if calls > 0 {
			t.Error("the delegation is returned")
		}
	})
}

// The other mount has a lease on the file, but has not opened it.
func TestMapping_ReadUnderASharedLeaseIsWrittenBackAtUnlock(t *testing.T) {
	mappers(t, 1, func(t *testing.T, w *world, _ []*mount, all []*mapper) {
		k := all[0]
		k.h.mustFlush(t)
		must.Get(w.leased(t, Config{}).Getattr(ctxT(t), k.h.Ino()))
		if k.locked(1, 0, func() { k.add(0) }); k.pages[0].dirty {
			t.Error("the store is still in the kernel")
		}
	})
}

func TestMapping_KeepsTheLockUntilOthersHaveDroppedTheirPages(t *testing.T) {
	mappers(t, 2, func(t *testing.T, _ *world, _ []*mount, all []*mapper) {
		h, l := all[0].h, rangeLock(1, fs.LockWrite, 0, 0)
		mustLock(t, h, l, fs.LockGranted)
		_ = all[1].load(0)
		all[1].pages[0].lock <- struct{}{} // so the other kernel cannot drop the page
		must.Get(h.WritePages(ctxT(t), pattern(1, mapped.PageSize), 0))
		short, cancel := context.WithTimeout(ctxT(t), time.Second)
		defer cancel()
		_, err := h.Unlock(short, l)
		<-all[1].pages[0].lock
		mustBeErr(t, err, fs.ErrUnavailable)
	})
}

// Before another mount reads a file, all stores to its mapping on this mount are written back and
// flushed.
func TestMapping_IsFlushedBeforeAnotherMountReads(t *testing.T) {
	mappers(t, 1, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		all[0].locked(1, 0, func() { all[0].add(0) })
		mounts[0].sw.hook("flush.decide.before", func() error {
			time.Sleep(50 * time.Millisecond)
			return nil
		})
		b := w.leased(t, Config{})
		k := b.mapped(t, b.open("f", rw))
		k.locked(1, 0, func() {
			if got := k.load(0); got != 1 {
				t.Errorf("it reads %d", got)
			}
		})
	})
}

// A mount keeps a revoked lease until its turn is over. A page that the kernel reads in that time has
// no twin, so it must not stay under the shared lease that the reader would leave to the mount.
func TestMapping_ReadDuringATurnIsDroppedAtItsEnd(t *testing.T) {
	mappers(t, 1, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		a, ino := mounts[0], all[0].h.Ino()
		if err := a.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		b := w.leased(t, Config{})
		a.cache.Contention().Committed(10 * time.Millisecond)
		a.cache.Contention().Granted(ino, time.Now(), 0)
		looked := make(chan error)
		go func() {
			_, err := b.Getattr(ctxT(t), ino)
			looked <- err
		}()
		time.Sleep(time.Millisecond)
		if !a.cache.IsAlone(ino) {
			t.Fatal("the turn is over")
		}
		all[0].add(0)
		if err := <-looked; err != nil {
			t.Fatal(err)
		}
		if got := b.mapped(t, b.open("f", rw)).load(0); got != 1 {
			t.Errorf("the other mount reads %d", got)
		}
	})
}

// The other mount's open only lowers the lease, because the kernel has no pages yet. It comes after
// the grant of the lock, and nothing is delegated that the leader could recall.
func TestMapping_IsWrittenBackAfterAnOpenElsewhere(t *testing.T) {
	mappers(t, 1, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		m, k := mounts[0], all[0]
		k.h.mustFlush(t)
		k.locked(1, 0, func() {
			m.locks.ReturnDelegations([]fs.Ino{k.h.Ino()})
			time.Sleep(time.Second)
			w.leased(t, Config{}).open("f", rw)
			k.h.mustWrite(t, []byte{1}, mapped.PageSize) // takes the exclusive lease again
			k.add(0)
		})
		if k.pages[0].dirty {
			t.Error("the store is still in the kernel")
		}
	})
}

// Another mount's stat ends the exclusive lease, under which the leader has said that the file is
// open only here.
func TestMapping_OfOneMountCostsNothingAgainAfterAStatElsewhere(t *testing.T) {
	mappers(t, 1, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		k := all[0]
		k.locked(1, 0, func() { k.add(0) })
		must.Get(w.leased(t, Config{}).Getattr(ctxT(t), k.h.Ino()))
		for range 2 {
			k.locked(1, 0, func() { k.add(0) })
		}
		if calls := mounts[0].asked(func() { k.locked(1, 0, func() { k.add(0) }) }, "lock"); calls > 0 || !k.pages[0].dirty {
			t.Errorf("%d lock calls; the store is still in the kernel: %v", calls, k.pages[0].dirty)
		}
	})
}

// If only one mount has a file open, locks on it cost nothing: its pages stay in the kernel, and
// nothing is flushed.
func TestMapping_OfOneMountIsNotWrittenBackForLocks(t *testing.T) {
	mappers(t, 1, func(t *testing.T, _ *world, mounts []*mount, all []*mapper) {
		k := all[0]
		k.h.mustFlush(t)
		before := mounts[0].sw.count("op.decide.before") + mounts[0].sw.count("flush.decide.before")
		for range 10 {
			k.locked(1, 0, func() { k.add(0) })
		}
		if !k.pages[0].dirty {
			t.Error("the page was written back")
		}
		if after := mounts[0].sw.count("op.decide.before") + mounts[0].sw.count("flush.decide.before"); after != before {
			t.Errorf("%d transactions", after-before)
		}
	})
}

func TestMapping_PageFromBeforeACallDoesNotUndoIt(t *testing.T) {
	const at = 64
	ones, twos := slices.Repeat([]byte{1}, 8), slices.Repeat([]byte{2}, cloneMin)
	for _, call := range []string{"write", "punch", "clone"} {
		mappers(t, 1, func(t *testing.T, _ *world, mounts []*mount, all []*mapper) {
			k, source := all[0], mounts[0].create("source")
			source.mustWrite(t, twos, 0)
			k.h.mustWrite(t, ones, at)
			ctx := ctxT(t)
			k.add(0)
			var err error
			want := binary.LittleEndian.Uint64(twos)
			switch call {
			case "write":
				_, err = k.h.Write(ctx, twos[:8], at)
			case "punch":
				want, err = 0, k.h.Allocate(ctx, fs.Allocate{Mode: fs.AllocatePunch, Off: at, Len: 8, KeepSize: true})
			case "clone":
				_, err = source.CopyTo(ctx, k.h, fs.Clone{DstOff: at, Len: cloneMin})
			}
			must.Succeed(t, err)
			k.writeBack(true)
			k.add(at) // a later store counts
			k.writeBack(true)
			if stored, changed := k.load(0), k.load(at); stored != 1 || changed != want+1 {
				t.Errorf("%s: the file has %x and %x, want 1 and %x", call, stored, changed, want+1)
			}
		})
	}
}

// The mount writes many changed parts of a page as one range, with the file's bytes between them.
func TestMapping_ScatteredStoresKeepTheBytesBetweenThem(t *testing.T) {
	mappers(t, 2, func(t *testing.T, w *world, _ []*mount, all []*mapper) {
		k, want := all[0], pattern(1, 3*mapped.PageSize)
		k.h.mustWrite(t, want, 0)
		all[1].load(0) // so the first mount keeps a twin of the page
		k.locked(1, 0, func() {
			for off := mapped.PageSize; off < 2*mapped.PageSize; off += mapped.PageSize / (2 * scatteredMin) {
				k.add(off)
				binary.LittleEndian.PutUint64(want[off:], binary.LittleEndian.Uint64(want[off:])+1)
			}
		})
		all[1].h.mustBe(t, want)
	})
}

func TestWroteThrough_BytesAreNotWrittenBackAsStores(t *testing.T) {
	mappers(t, 2, func(t *testing.T, _ *world, _ []*mount, all []*mapper) {
		k := all[1]
		all[0].load(0)
		k.load(0) // two mounts cache the page, so it has a twin
		k.h.mustWrite(t, []byte("old"), 0)
		copy(k.pages[0].data[:], "old")
		k.h.WroteThrough([]byte("old"), 0)
		page := k.pages[0].data
		page[8]++ // a program's store
		got := must.Get(k.h.f.mappings.Changed(k.h.Ino(), 0, page[:]))
		if want := []fs.Range{{From: 8, To: 9}}; !slices.Equal(got, want) {
			t.Errorf("the stores are %v, want %v", got, want)
		}
	})
}

func TestWroteThrough_DropsThePagesOfAnOlderSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, page := newWorld(t, memleader.Config{}).leased(t, Config{}), pattern(1, mapped.PageSize)
		h, dropped := m.stored("f", page), make(chan struct{}, 9)
		m.SetKernel(pageDropper(func() { dropped <- struct{}{} }))
		endRead := m.mappings.BeginRead(h.Ino(), 0)
		m.mappings.Given(h.Ino(), &mapped.Read{Session: new(session.Session), Length: len(page), Alone: true, Covered: true})
		endRead()
		h.WroteThrough(page, 0)
		if synctest.Wait(); len(dropped) == 0 {
			t.Error("the kernel keeps its pages")
		}
	})
}

func TestWroteThrough_PagesAreNotWrittenBackUnderTheNextSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, page := w.leased(t, Config{}), pattern(1, mapped.PageSize)
		h := m.stored("f", page)
		h.WroteThrough(page, 0)
		slow := &kernel{hold: make(chan struct{}), reached: make(chan struct{}, 9)}
		m.SetKernel(slow)
		defer close(slow.hold)
		go m.client.Fenced(expire(t, w, m))
		<-slow.reached
		_, err := m.mappings.Changed(h.Ino(), 0, pattern(2, mapped.PageSize))
		mustBeErr(t, err, fs.ErrFenced)
	})
}

// A program stores the value again that the file had before the call.
func TestMapping_StoreCountsAfterItsBytesWereZeroed(t *testing.T) {
	const size = mapped.PageSize
	for name, zero := range map[string]func(t *testing.T, m *mount, h *Handle){
		"punch": func(t *testing.T, _ *mount, h *Handle) {
			must.Succeed(t, h.Allocate(ctxT(t), fs.Allocate{Mode: fs.AllocatePunch, Off: size - 8, Len: 8, KeepSize: true}))
		},
		"zeroed range": func(t *testing.T, _ *mount, h *Handle) {
			must.Succeed(t, h.Allocate(ctxT(t), fs.Allocate{Mode: fs.AllocateZero, Off: size - 8, Len: 8}))
		},
		"truncation":          func(t *testing.T, m *mount, h *Handle) { truncate(t, m, h, size-8) },
		"truncation in steps": func(t *testing.T, m *mount, h *Handle) { truncate(t, m, h, 8) },
	} {
		t.Run(name, func(t *testing.T) {
			withNarrow(t, size/2, func(t *testing.T, _ *world, m *mount, _ *narrow) {
				page := slices.Repeat([]byte{1}, size)
				h := m.createWith("f", page)
				m.giveWithTwin(h, page)
				zero(t, m, h)
				m.mappings.Refreshed(h.Ino(), 0, size)
				if stores := must.Get(m.mappings.Changed(h.Ino(), 0, page)); len(stores) != 1 || stores[0].To != size {
					t.Errorf("the stores are %v", stores)
				}
			})
		})
	}
}

func TestMapping_ScatteredStoresKeepTheBytesBetweenThemIfTheseCannotBeRead(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		want := pattern(1, 100_000)
		h, page := m.stored("f", want), slices.Clone(want[:mapped.PageSize])
		m.giveWithTwin(h, page)
		for i := range 2 * scatteredMin {
			page[8*i]++
			want[8*i]++
		}
		m.reader.Cache().Clear()
		m.sw.set("get", errFinal)
		must.Get(h.WritePages(ctxT(t), page, 0))
		m.sw.set("get", nil)
		h.mustBe(t, want)
	})
}

// giveWithTwin notes that the kernel has read the first page of a file that other mounts use, too.
func (m *mount) giveWithTwin(h *Handle, page []byte) {
	defer m.mappings.BeginRead(h.Ino(), 0)()
	m.mappings.Given(h.Ino(), &mapped.Read{Session: m.client.Session(), Length: len(page), Data: [][]byte{page}, Covered: true})
}
func TestFsync_OfPagesWithoutTheLeaseWaitsUntilOtherKernelsHaveDroppedTheirs(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h := m.stored("f", make([]byte, mapped.PageSize))
		_, _, err := other.open("f", 0).ReadPages(ctxT(t), make([]byte, mapped.PageSize), 0)
		must.Succeed(t, err)
		var dropped atomic.Bool
		other.SetKernel(pageDropper(func() {
			time.Sleep(100 * time.Millisecond)
			dropped.Store(true)
		}))
		must.Get(h.WritePages(ctxT(t), pattern(1, mapped.PageSize), 0))
		if h.mustFlush(t); !dropped.Load() {
			t.Error("the other kernel still has the old page")
		}
	})
}

func TestMapping_PageThatIsReadWhileTheSessionEndsCanBeWrittenBack(t *testing.T) {
	race(t, Config{ReadAhead: -1}, func(t *testing.T, w *world, m, other *mount) {
		other.stored("f", pattern(1, 100_000))
		h, page, g := m.open("f", rw), make([]byte, mapped.PageSize), m.block("get")
		m.SetKernel(stuckKernel{m.mapped(t, h)})
		read := underWay(func() error {
			_, _, err := h.ReadPages(ctxT(t), page, 0)
			return err
		})
		<-g.reached
		replaceSession(t, w, m)
		close(g.open)
		must.Succeed(t, <-read)
		must.Succeed(t, errOf(h.WritePages(ctxT(t), page, 0)))
	})
}

func TestMapping_CallThatKeepsTheBytesMakesNoStores(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		page := slices.Repeat([]byte{1}, mapped.PageSize)
		h := m.stored("f", page)
		m.giveWithTwin(h, page)
		setattr(t, m, h.Ino(), mtime(5))
		must.Succeed(t, h.Allocate(ctxT(t), fs.Allocate{Len: mapped.PageSize}))
		m.mappings.Refreshed(h.Ino(), 0, mapped.PageSize)
		if stores := must.Get(m.mappings.Changed(h.Ino(), 0, page)); len(stores) != 0 {
			t.Errorf("the stores are %v", stores)
		}
	})
}
