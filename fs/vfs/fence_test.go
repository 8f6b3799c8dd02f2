package vfs

import (
	"bytes"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/session"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// A writer waits for memory, and continues because the session's end frees some. What it writes
// then would be under no lease, and another mount may have changed the file already.
func TestWriterThatOutlivesItsSession_Fails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const blob = 4 << 20 // one is being flushed, and there is no memory for more
		w := newWorld(t, memleader.Config{})
		a, b := w.start(t, Config{BlobSize: blob, DirtyMax: blob + blob/8}), w.start(t, Config{})
		a.awaitLeases()
		f, other := a.create("f"), a.create("other")
		f.mustWrite(t, []byte("old"), 0)
		f.mustFlush(t)
		g := a.block("commit") // so that the memory stays full
		other.mustWrite(t, make([]byte, blob), 0)
		now := bytes.Repeat([]byte("n"), 1<<20)
		wrote := make(chan error, 1)
		go func() {
			_, err := f.Write(ctxT(t), now, 0)
			wrote <- err
		}()
		synctest.Wait() // it waits for memory
		expire(t, w, a)
		h := b.open("f", rw)
		h.mustBe(t, []byte("old"))
		close(g.open)
		mustBeErr(t, <-wrote, fs.ErrFenced)
		h.mustBe(t, []byte("old"))
		for _, h := range []*Handle{f, other, h} {
			h.Release()
		}
		if err := errors.Join(a.Close(ctxT(t)), b.Close(ctxT(t))); err != nil && !errors.Is(err, fs.ErrFenced) {
			t.Fatal(err)
		}
	})
}

// When a session is over, the kernel first drops what it has cached. Only then may there be a next
// session, under which the old leases would look valid.
func TestNextSession_BeginsWhenTheLastOnesLeasesAreForgotten(t *testing.T) {
	// Fake time would stand still while the session loop waits for a mutex.
	w := newWorld(t, memleader.Config{})
	m := w.leased(t, Config{})
	k := &kernel{reached: make(chan struct{}, 9)}
	m.SetKernel(k)
	m.create("f")
	if _, _, err := m.GetattrFor(ctxT(t), fs.RootIno); err != nil {
		t.Fatal(err)
	}
	held := make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	t.Cleanup(release) // otherwise a failed test would hang in Close
	k.mu.Lock()
	k.hold = held
	k.mu.Unlock()
	// The session loop is between two attempts to attach, so it finds out by itself that the
	// session has ended.
	m.sw.set("attach", fs.ErrUnavailable)
	if err := w.meta.Failover(); err != nil {
		t.Fatal(err)
	}
	attached := m.sw.count("attach")
	must.Happen(t, waitMax, "the keeper attaches anew", func() bool { return m.sw.count("attach") > attached })
	opened := m.sw.count("opensession")
	go m.client.Fenced(expire(t, w, m))
	<-k.reached
	for range 100_000 {
		if runtime.Gosched(); m.client.Session() != nil || m.sw.count("opensession") > opened {
			t.Fatal("a new session is opened while the kernel still has what it cached under the last one")
		}
	}
	release()
	must.Happen(t, waitMax, "there is a new session", func() bool { return m.client.Session() != nil })
}

// The write asks for the time between its two checks of the session.
func TestWrite_WhoseSessionEndsMeanwhileLeavesNoDirtyData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var onNow atomic.Pointer[func()]
		m := newWorld(t, memleader.Config{}).start(t, Config{Now: func() time.Time {
			if f := onNow.Swap(nil); f != nil {
				(*f)()
			}
			return time.Now()
		}})
		h := m.stored("f", []byte("old"))
		synctest.Wait()
		s := m.client.Session()
		onNow.Store(new(func() { session.NewCurrent(s).Drop(s) }))
		mustBeErr(t, errOf(h.Write(ctxT(t), []byte("new"), 0)), fs.ErrFenced)
		if h.n.IsUnflushed() {
			t.Error("the next session would flush the data")
		}
	})
}
