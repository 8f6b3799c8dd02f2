package vfs

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// filler is a file that a front end of mount a has mapped, and that b writes.
type filler struct {
	t    *testing.T
	a, b *mount
	k    *kernel // a's
	h    *Handle // a's
	w    *Handle // b's
	old  []byte
}

func fillers(t *testing.T, fn func(f *filler)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		f := &filler{t: t, a: w.leased(t, Config{}), b: w.leased(t, Config{InlineMax: -1}), old: pattern(1, 20000), k: &kernel{}}
		f.a.SetKernel(f.k)
		f.w = f.b.create("f")
		f.w.mustWrite(t, f.old, 0)
		f.w.mustFlush(t)
		f.h = f.a.open("f", syscall.O_RDONLY)
		fn(f)
	})
}

type filled struct {
	data    []byte
	covered bool
	err     error
}

// fill reads the whole file like a front end that caches pages.
func (f *filler) fill() filled {
	p := make([]byte, len(f.old))
	data, covered, err := f.h.ReadPages(ctxT(f.t), p, 0)
	return filled{slices.Concat(data...), covered, err}
}

func (f *filler) is(got filled, want []byte) {
	f.t.Helper()
	if got.err != nil || !got.covered || !bytes.Equal(got.data, want) {
		f.t.Fatalf("covered %v, %v: %s", got.covered, got.err, diff(got.data, want))
	}
}

func (f *filler) later(fn func() filled) chan filled {
	done := make(chan filled, 1)
	go func() { done <- fn() }()
	return done
}

// write has b write, and returns a channel that is ready when that is done.
func (f *filler) write(p []byte) chan filled {
	return f.later(func() filled {
		_, err := f.w.Write(ctxT(f.t), p, 0)
		return filled{err: err}
	})
}

func (f *filler) drops() int {
	f.k.mu.Lock()
	defer f.k.mu.Unlock()
	return f.k.dropped[f.h.Ino()]
}

func TestReadPages_UnderALeaseThatIsReleasedMeanwhileReadsAgain(t *testing.T) {
	fillers(t, func(f *filler) {
		g := f.a.block("get")
		page := f.later(f.fill)
		<-g.reached
		changed := pattern(2, 20000)
		if r := <-f.write(changed); r.err != nil {
			t.Fatal(r.err)
		}
		close(g.open)
		f.is(<-page, changed)
	})
}

func TestReadPages_DuringADropWaitsOrIsDroppedByAnother(t *testing.T) {
	for _, ends := range []bool{true, false} {
		t.Run(fmt.Sprintf("the pass ends soon %v", ends), func(t *testing.T) {
			fillers(t, func(f *filler) {
				f.is(f.fill(), f.old)
				hold := make(chan struct{})
				f.k.hold, f.k.reached = hold, make(chan struct{}, 9)
				changed := pattern(2, 20000)
				written := f.write(changed)
				<-f.k.reached
				page := f.later(f.fill)
				synctest.Wait()
				if len(page) > 0 {
					t.Error("a page is answered at once while others are being dropped")
				}
				if !ends { // it may wait for this page
					time.Sleep(2 * releaseWait)
					f.is(<-page, f.old)
				}
				f.k.mu.Lock()
				f.k.hold = nil
				f.k.mu.Unlock()
				close(hold)
				if r := <-written; r.err != nil {
					t.Fatal(r.err)
				}
				if ends {
					f.is(<-page, changed)
				}
				if got, want := f.drops(), map[bool]int{true: 1, false: 2}[ends]; got != want {
					t.Errorf("the pages were dropped %d times before the change, want %d", got, want)
				}
			})
		})
	}
}

// A page that was read without a lease may be older than a lock that is granted before the page
// arrives.
func TestLock_WaitsForAnUncoveredPageThatIsOnItsWay(t *testing.T) {
	fillers(t, func(f *filler) {
		ino, entered, before := f.h.Ino(), f.a.cache.DropsBegun(), f.drops()
		arrived := f.a.mappings.BeginRead(ino, entered)
		locked := f.later(func() filled {
			_, err := f.h.Lock(ctxT(f.t), rangeLock(1, fs.LockRead, 0, 9), false)
			return filled{err: err}
		})
		time.Sleep(time.Second)
		if len(locked) > 0 {
			f.t.Error("the lock is granted")
		}
		f.a.mappings.Given(ino, &mapped.Read{Moment: entered, Length: mapped.PageSize})
		arrived()
		if got := <-locked; got.err != nil || f.drops() == before {
			f.t.Errorf("the page was dropped %d times: %v", f.drops()-before, got.err)
		}
	})
}

// A signal ends the context of a call. But the program has the lock if it was granted before, and
// its file still works.
func TestLock_IsKeptThoughASignalComesWhileAPageIsOnItsWay(t *testing.T) {
	fillers(t, func(f *filler) {
		ino := f.h.Ino()
		arrived := f.a.mappings.BeginRead(ino, f.a.cache.DropsBegun())
		ctx, signal := context.WithCancel(ctxT(f.t))
		locked := f.later(func() filled {
			_, err := f.h.Lock(ctx, rangeLock(1, fs.LockWrite, 0, 9), false)
			return filled{err: err}
		})
		time.Sleep(time.Second)
		signal()
		time.Sleep(time.Second)
		arrived()
		if got := <-locked; got.err != nil {
			f.t.Errorf("the lock is refused: %v", got.err)
		}
		if err := f.h.usable(); err != nil {
			f.t.Errorf("the handle is of no use any more: %v", err)
		}
	})
}

// A lock was granted while a page is on its way to the kernel, and then the cluster becomes
// unreachable.
func TestReadPages_ThatHangsDoesNotBlockALockForEver(t *testing.T) {
	fillers(t, func(f *filler) {
		arrived := f.a.mappings.BeginRead(f.h.Ino(), f.a.cache.DropsBegun())
		locked := f.later(func() filled {
			_, err := f.h.Lock(ctxT(f.t), rangeLock(1, fs.LockRead, 0, 9), false)
			return filled{err: err}
		})
		time.Sleep(f.a.cfg.OpTimeout + time.Second)
		if len(locked) > 0 {
			f.t.Fatalf("the call did not wait for a read that takes long: %v", (<-locked).err)
		}
		f.a.sw.set("*", fs.ErrUnavailable)
		time.Sleep(client.WaitsMax * f.a.cfg.OpTimeout)
		if len(locked) == 0 {
			f.t.Fatal("the call hangs without a leader")
		}
		if r := <-locked; r.err == nil {
			f.t.Error("the lock is held, and the kernel may have old pages")
		}
		f.a.sw.set("*", nil)
		arrived()
		time.Sleep(time.Minute)
		if state, err := f.w.Lock(ctxT(f.t), rangeLock(2, fs.LockWrite, 0, 9), false); err != nil || state != fs.LockGranted {
			f.t.Errorf("the lock that failed is still held: %v, %v", state, err)
		}
	})
}

func TestReadPages_ThatHasNoTimeToReadAgainIsNotCovered(t *testing.T) {
	fillers(t, func(f *filler) {
		g := f.a.block("get")
		page := f.later(f.fill)
		<-g.reached
		must.Succeed(t, (<-f.write(pattern(2, 20000))).err)
		time.Sleep(2 * coverTime)
		close(g.open)
		if got := <-page; got.covered || got.err != nil {
			t.Errorf("covered %v, %v", got.covered, got.err)
		}
	})
}
