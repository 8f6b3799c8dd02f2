package vfs

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// makers returns the two calls that create and open a file.
func makers() map[string]func(*mount) (*Handle, error) {
	return map[string]func(*mount) (*Handle, error){
		"named": func(m *mount) (*Handle, error) {
			_, h, err := m.Create(ctxT(m.t), Caller{}, fs.RootIno, "f", 0o644, rw|syscall.O_EXCL)
			return h, err
		},
		"nameless": func(m *mount) (*Handle, error) {
			_, h, err := m.Tmpfile(ctxT(m.t), Caller{}, fs.RootIno, 0o600, rw)
			return h, err
		},
	}
}

// untilReply runs fn once, between the next decision and its reply.
func (m *mount) untilReply(fn func() error) {
	var once sync.Once
	m.sw.hook("commit.answer", func() (err error) {
		once.Do(func() { err = fn() })
		return err
	})
}

// holds checks that the handle's file exists and is pinned, and that closing the handle unpins it.
func (w *world) holds(t *testing.T, m *mount, h *Handle) {
	t.Helper()
	must.Happen(t, waitMax, "it is pinned", func() bool { return w.meta.Pins() == 1 })
	if err := w.meta.Reap(); err != nil {
		t.Fatal(err)
	}
	h.mustWrite(t, []byte("data"), 0)
	h.mustFlush(t)
	h.mustBe(t, []byte("data"))
	h.Release()
	must.Happen(t, waitMax, "it is unpinned", func() bool { return w.meta.Pins() == 0 })
}

func TestCreateAndOpen_IsOneCall(t *testing.T) {
	for name, makeOne := range makers() {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{TimeoutMillis: 60})
			m := w.mount(t, Config{WriteThrough: true})
			warm(t, m)
			must.Happen(t, waitMax, "nothing is pinned", func() bool { return w.meta.Pins() == 0 })
			commits, pins, inos := m.sw.count("commit"), m.sw.count("pin"), m.sw.count("allocinos")
			h, err := makeOne(m)
			if err != nil {
				t.Fatal(err)
			}
			commits, pins, inos = m.sw.count("commit")-commits, m.sw.count("pin")-pins, m.sw.count("allocinos")-inos
			if commits != 1 || pins != 0 || inos != 0 {
				t.Errorf("%d commits, %d pins, %d ranges of inode numbers", commits, pins, inos)
			}
			if w.meta.Pins() != 1 {
				t.Errorf("%d pins", w.meta.Pins())
			}
			w.holds(t, m, h)
		})
	}
}

func TestCreateAndOpen_SurvivesARemovalBeforeItsAnswer(t *testing.T) {
	for name, makeOne := range makers() {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			other := w.mount(t, Config{WriteThrough: true})
			w.wrap = func(m fs.Meta) fs.Meta { return leaseless{m} } // a lease would delay the removal
			m := w.mount(t, Config{WriteThrough: true})
			m.untilReply(func() error {
				if name == "named" {
					if err := other.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
						t.Errorf("the file was not removed: %v", err)
					}
				}
				return w.meta.Reap()
			})
			h, err := makeOne(m)
			if err != nil {
				t.Fatal(err)
			}
			w.holds(t, m, h)
		})
	}
}

// The leader decides, and another one takes over before the reply. Attach tells the new one which
// file is being created.
func TestCreateAndOpen_SurvivesAChangeOfLeadersBeforeItsAnswer(t *testing.T) {
	for name, makeOne := range makers() {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{TimeoutMillis: 60})
			m := w.mount(t, Config{})
			must.Happen(t, waitMax, "the session is attached", func() bool { return m.sw.count("beat") > 0 })
			m.untilReply(func() error {
				if err := w.meta.Failover(); err != nil {
					return err
				}
				must.Happen(t, waitMax, "the next leader has been told", func() bool { return w.meta.Pins() == 1 })
				beats := m.sw.count("beat")
				must.Happen(t, waitMax, "and the first beat is past", func() bool { return m.sw.count("beat") > beats+1 })
				return errors.Join(w.meta.Reap(), fs.ErrUnavailable)
			})
			pins := m.sw.count("pin")
			h, err := makeOne(m)
			if err != nil {
				t.Fatal(err)
			}
			if m.sw.count("pin") != pins {
				t.Error("it was pinned by a call")
			}
			w.holds(t, m, h)
		})
	}
}

// The session that created the file ends before the reply. Nobody has pinned the file until the
// next session does.
func TestCreateAndOpen_UnderASessionThatEndedMeanwhile(t *testing.T) {
	for name, makeOne := range makers() {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{TimeoutMillis: 60})
			m := w.mount(t, Config{})
			m.untilReply(func() error {
				old, reaped := m.client.Session(), make(chan struct{})
				defer close(reaped)
				m.sw.hook("attach", func() error {
					if m.client.Session() != old { // the next session attaches only after that
						<-reaped
					}
					return nil
				})
				expire(t, w, m)
				must.Happen(t, waitMax, "there is another session", func() bool { r := m.client.Session(); return r != nil && r != old })
				return w.meta.Reap()
			})
			h, err := makeOne(m)
			if name == "nameless" {
				mustBeErr(t, err, fs.ErrStale)
			} else if err != nil {
				t.Fatal(err)
			} else {
				w.holds(t, m, h)
			}
			must.Happen(t, waitMax, "nothing is held", func() bool { return len(m.client.Pins.All()) == 0 && w.meta.Pins() == 0 })
		})
	}
}

func TestCreate_ThatIsRefusedLeavesNoPin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// A stream that breaks would be attached again, with the present list of pins.
		w := newWorld(t, memleader.Config{TimeoutMillis: 2000})
		m := w.mount(t, Config{})
		// Otherwise the first keepalive may report the new file, and the leader relies on the mount to
		// unpin it.
		must.Happen(t, waitMax, "the first beat is past", func() bool { return m.sw.count("beat") > 1 })
		if _, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "f", 0o755); err != nil {
			t.Fatal(err)
		}
		if w.meta.Pins() != 0 {
			t.Error("a directory that was made is pinned")
		}
		_, err := makers()["named"](m)
		mustBeErr(t, err, fs.ErrExist)
		if w.meta.Pins() != 0 {
			t.Error("the leader pins what was never made")
		}
		must.Happen(t, waitMax, "the mount has forgotten it", func() bool {
			return m.client.Pins.Len() == 0
		})
	})
}

// leaseless is a leader that grants no leases for the calls of a create in the root.
type leaseless struct{ fs.Meta }

func wantNoLease(ctx context.Context) context.Context {
	if call := fs.LeasesOf(ctx); call != nil {
		call.Want = fs.LeaseNone
	}
	return ctx
}

func (m leaseless) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	if ino == fs.RootIno {
		ctx = wantNoLease(ctx)
	}
	return m.Meta.Getattr(ctx, ino)
}

func (m leaseless) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	return m.Meta.Commit(wantNoLease(ctx), tx)
}

// If the old leader got the commit and a new leader got the Attach, the new leader would not know
// the mount's lease on the file.
func TestCreate_DuringAnAttachIsCommittedAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		m.create("first").mustFlush(t)
		if _, err := m.Lookup(ctxT(t), fs.RootIno, "f"); !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		g, commits := m.block("attach"), m.sw.count("commit")
		if err := w.meta.Failover(); err != nil {
			t.Fatal(err)
		}
		<-g.reached
		h := m.create("f")
		m.writer.StartCommit()
		if synctest.Wait(); m.sw.count("commit") != commits {
			t.Error("the file was sent before the end of the Attach")
		}
		close(g.open)
		h.mustFlush(t)
	})
}
