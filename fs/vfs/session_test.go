package vfs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/fs/vfs/session"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func expire(t *testing.T, w *world, m *mount) *session.Session {
	t.Helper()
	r, reaped := m.client.Session(), make(chan struct{})
	defer close(reaped)
	m.sw.hook("opensession", func() error { <-reaped; return nil }) // or its pins could save the orphans
	if err := w.meta.Expire(r.Session); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestFencedSession_LosesItsDataAndSaysSoOnce(t *testing.T) {
	for _, phase := range []string{"dirty", "flying"} {
		runInFakeTime(t, phase, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			m := w.mount(t, Config{})
			h := m.create("f")
			h.mustWrite(t, []byte("durable"), 0)
			h.mustFlush(t)
			h2 := m.open("f", rw)
			h.mustWrite(t, []byte("lost"), 0)
			if phase == "flying" {
				g := m.block("commit")
				m.writer.StartFlush()
				<-g.reached
				expire(t, w, m)
				close(g.open)
			} else {
				expire(t, w, m)
			}
			must.Happen(t, waitMax, "a new session is open", func() bool { r := m.client.Session(); return r != nil && r.ID > 1 })
			mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrFenced)
			mustBeErr(t, h2.Fsync(ctxT(t), false), fs.ErrFenced)
			h.mustFlush(t)
			h.mustBe(t, []byte("durable"))
			h.mustWrite(t, []byte("again"), 0)
			h.mustFlush(t)
			w.mount(t, Config{}).open("f", rw).mustBe(t, []byte("againle"))
		})
	}
}

func TestFencedSession_FailsTheChangeThatFindsOutAndRepeatsARead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{WriteThrough: true})
		warm(t, m)
		// Without a stream, only the calls find out.
		m.sw.set("attach", fs.ErrUnavailable)
		attached := m.sw.count("attach")
		if err := w.meta.Failover(); err != nil {
			t.Fatal(err)
		}
		must.Happen(t, waitMax, "the stream has ended", func() bool { return m.sw.count("attach") > attached })
		expire(t, w, m)
		_, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
		mustBeErr(t, err, fs.ErrFenced)
		must.Happen(t, waitMax, "a new session is open", func() bool { return m.client.Session() != nil })
		expire(t, w, m)
		_, err = m.Lookup(ctxT(t), fs.RootIno, "d")
		mustBeErr(t, err, fs.ErrNotExist)
		h := m.create("f")
		m.sw.set("attach", nil)
		h.mustWrite(t, []byte("x"), 0)
	})
}

func TestFencedSession_OpenFilesArePinnedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		named, orphan := m.create("f"), m.create("g")
		orphan.mustWrite(t, []byte("data"), 0)
		orphan.mustFlush(t)
		if err := m.Unlink(ctxT(t), fs.RootIno, "g"); err != nil {
			t.Fatal(err)
		}
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		expire(t, w, m) // the leader deletes the file
		must.Happen(t, waitMax, "a new session is open", func() bool { r := m.client.Session(); return r != nil && r.ID > 1 })
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		named.mustWrite(t, []byte("x"), 0)
		named.mustFlush(t)
		_, err := orphan.Write(ctxT(t), []byte("x"), 0)
		mustBeErr(t, err, fs.ErrStale)
		_, err = orphan.Read(ctxT(t), make([]byte, 1), 0)
		mustBeErr(t, err, fs.ErrStale)
	})
}

func TestReleaseWhileASessionIsReplaced_LeavesNoPin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{WriteThrough: true})
		_, h, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o644, rw)
		if err != nil {
			t.Fatal(err)
		}
		pinned, released := make(chan struct{}), make(chan struct{})
		stay := m.create("g") // pinned again after f
		var calls atomic.Int32
		m.sw.hook("pin", func() error {
			if calls.Add(1) == 2 { // f and g were pinned when they were created; this is the second of the two
				close(pinned)
				<-released
			}
			return nil
		})
		expire(t, w, m)
		<-pinned
		must.Happen(t, waitMax, "f is pinned under the new session", func() bool { return w.meta.Pins() == 1 })
		h.Release()
		close(released)
		must.Happen(t, waitMax, "only g is pinned", func() bool { return m.client.Session() != nil && pinnedOnly(m, stay.Ino()) })
		must.Happen(t, waitMax, "and the leader knows", func() bool { return w.meta.Pins() == 1 })
	})
}

// pinnedOnly reports whether ino is pinned, and nothing else is.
func pinnedOnly(m *mount, ino fs.Ino) bool {
	all := m.client.Pins.All()
	return len(all) == 1 && all[0] == ino
}

// deaf is a connection whose streams accept the first keepalive, and then hang until they are
// closed. As on a real network, they do not end with the context that they were opened in.
type deaf struct {
	fs.Meta
	closed atomic.Int32
}

type deafStream struct {
	fs.Stream
	line *deaf
	end  chan struct{}
	once sync.Once
}

func (d *deaf) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	st, err := d.Meta.Attach(ctx, s, held)
	if err != nil {
		return nil, err
	}
	return &deafStream{Stream: st, line: d, end: make(chan struct{})}, nil
}

func (s *deafStream) Send(fs.Keepalive) error {
	<-s.end
	return fs.ErrClosed
}

func (s *deafStream) Close() error {
	s.once.Do(func() { close(s.end); s.line.closed.Add(1) })
	return s.Stream.Close()
}

func TestSendThatHangs_IsBrokenOffAndTheSessionAttachedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		var line *deaf
		w.wrap = func(m fs.Meta) fs.Meta {
			line = &deaf{Meta: m}
			return line
		}
		w.mount(t, Config{})
		must.Happen(t, waitMax, "two streams were given up", func() bool { return line.closed.Load() >= 2 })
	})
}

func TestFailover_PinsAreReclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		h.mustFlush(t)
		// Otherwise an earlier Attach could arrive after the fail-over, with a list of pins from before
		// the file.
		must.Happen(t, waitMax, "the session is attached", func() bool { return m.sw.count("beat") > 0 })
		if err := w.meta.Failover(); err != nil {
			t.Fatal(err)
		}
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		must.Happen(t, waitMax, "the pin is back", func() bool { return w.meta.Pins() == 1 })
		if err := w.meta.Reap(); err != nil {
			t.Fatal(err)
		}
		h.mustBe(t, []byte("data"))
	})
}

// A file is opened at the old leader after the list of pins for the new one was made.
func TestFailover_TheFirstKeepaliveReportsPinsThatTheListMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		h.mustFlush(t)
		h.Release()
		must.Happen(t, waitMax, "f is not pinned", func() bool { return w.meta.Pins() == 0 && !m.client.Pins.Has(h.Ino()) })

		var opened *Handle
		missed := make(chan error, 1)
		var once, breaks sync.Once
		m.sw.hook("attach", func() error { // the list is made, and not sent yet
			once.Do(func() {
				a, err := m.Lookup(ctxT(t), fs.RootIno, "f")
				if err == nil {
					_, opened, _, err = m.FS.Open(ctxT(t), a.Ino, rw)
				}
				if err == nil {
					err = m.Unlink(ctxT(t), fs.RootIno, "f")
				}
				missed <- errors.Join(err, w.meta.Failover())
			})
			return nil
		})
		m.sw.hook("beat", func() error {
			broken := false
			breaks.Do(func() { broken = true })
			if broken {
				return fs.ErrUnavailable
			}
			return w.meta.Reap() // between the reply to Attach and the first keepalive, too
		})
		if err := <-missed; err != nil {
			t.Fatal(err)
		}
		must.Happen(t, waitMax, "the pin is back", func() bool { return w.meta.Pins() == 1 })
		if err := w.meta.Reap(); err != nil {
			t.Fatal(err)
		}
		opened.mustBe(t, []byte("data"))
		opened.Release()
		must.Happen(t, waitMax, "and goes with the handle", func() bool { return w.meta.Pins() == 0 })
	})
}

func TestPins_WhatIsHeldAfterTheListIsUnlisted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := session.NewPins()
		for _, ino := range []fs.Ino{1, 2, 3} {
			if err := p.Hold(ctxT(t), ino); err != nil {
				t.Fatal(err)
			}
		}
		p.Release(3)
		if got := p.List(); !slices.Equal(got, []fs.Ino{1, 2}) {
			t.Errorf("the list is %v", got)
		}
		for _, ino := range []fs.Ino{2, 3, 4, 5} {
			if err := p.Hold(ctxT(t), ino); err != nil {
				t.Fatal(err)
			}
		}
		p.Release(5)
		if got := p.Unlisted(); !slices.Equal(got, []fs.Ino{3, 4}) {
			t.Errorf("not on it are %v", got)
		}
		if got := p.List(); !slices.Equal(got, []fs.Ino{1, 2, 3, 4}) || len(p.Unlisted()) != 0 {
			t.Errorf("the next list is %v", got)
		}
	})
}

func TestSession_IsAttachedAgainWhenKeepalivesAreNotAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		m.sw.set("beat", fs.ErrUnavailable)
		must.Happen(t, waitMax, "several tries", func() bool { return m.sw.count("attach") > 3 })
		m.sw.set("beat", nil)
		at := m.sw.count("attach")
		must.Happen(t, waitMax, "beats go through", func() bool { return m.sw.count("beat") > at+10 })
	})
}

func TestSession_ReceivesTheListOfNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
		m := w.mount(t, Config{})
		told := make(chan []fs.NodeInfo, 10)
		m.OnNodes(func(l []fs.NodeInfo, _ int) { told <- l })
		for l := range told {
			if len(l) == 1 {
				break
			}
		}
		w.meta.Tell([]fs.NodeInfo{{ID: "n1"}, {ID: "n2"}})
		for l := range told {
			if len(l) == 2 {
				break
			}
		}
		if len(m.Nodes()) != 2 {
			t.Fatal(m.Nodes())
		}
	})
}

func TestClose_EndsTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.start(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("x"), 0)
		if err := m.Close(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		w.meta.View(func(v state.View) {
			if l, err := v.Sessions(); err != nil || len(l) != 0 {
				t.Fatal(l, err)
			}
		})
		w.mount(t, Config{}).open("f", rw).mustBe(t, []byte("x"))
	})
}

func TestPins_ManyUnpinsDoNotWaitForTheNextKeepalive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{}) // keepalives every 2.5 s
		m := w.mount(t, Config{})
		must.Happen(t, waitMax, "the first beat", func() bool { return m.sw.count("beat") > 0 })
		for ino := range fs.Ino(4096) {
			if err := m.client.Pins.Hold(ctxT(t), ino+100); err != nil {
				t.Fatal(err)
			}
			m.client.Pins.Release(ino + 100)
		}
		must.Happen(t, waitMax, "all are unpinned", func() bool {
			return m.client.Pins.Len() == 0
		})
		if n := m.sw.count("beat"); n > 3 {
			t.Fatalf("%d beats", n)
		}
	})
}
