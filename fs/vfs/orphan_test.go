package vfs

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// The kernel has found the name before the unlink, and opens the file after it.
func TestRemovedFile_DoesNotOpenWithoutItsLastWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{TimeoutMillis: 600_000, ReapDelay: time.Hour}).leased(t, Config{})
		m.switchTrashOff()
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		h.Release()
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		if _, _, _, err := m.Open(ctxT(t), h.Ino(), syscall.O_RDONLY); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("open of a file whose data was dropped: %v, want ErrNotExist", err)
		}
		mustBeErr(t, errOf(m.OpenReader(ctxT(t), h.Ino())), fs.ErrNotExist)
	})
}

func TestRemovedFile_ThatIsClosedEverywhereDoesNotOpenOnAnotherMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 600_000, ReapDelay: time.Hour})
		a, b, ctx := w.leased(t, Config{}), w.leased(t, Config{}), ctxT(t)
		a.switchTrashOff()
		h := a.create("f")
		must.Succeed(t, a.Unlink(ctx, fs.RootIno, "f"), a.Sync(ctx))
		h.mustWrite(t, []byte("data"), 0)
		h.Release()
		must.Happen(t, waitMax, "the leader knows of the close", func() bool {
			a.client.Pins.ReportNow()
			return !a.client.Pins.Has(h.Ino())
		})
		_, _, _, err := b.Open(ctx, h.Ino(), rw|OpenIfUsed)
		mustBeErr(t, err, fs.ErrNotExist)
	})
}

func TestRemovedFile_HasItsLastWritesForAnotherMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 600_000, ReapDelay: time.Hour})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		h := a.create("f")
		h.mustWrite(t, []byte("one"), 0)
		r := b.open("f", syscall.O_RDONLY)
		h.mustWrite(t, []byte("two"), 3)
		h.Release()
		if err := a.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		r.mustBe(t, []byte("onetwo"))
	})
}

// Once a file without a name is closed, the leader may delete it. No change of it may wait in the
// journal then.
func TestUnnamedFile_LosesNoChangeWhenItIsClosed(t *testing.T) {
	tmpfile := func(t *testing.T, m *mount) *Handle {
		_, h, err := m.Tmpfile(ctxT(t), Caller{}, fs.RootIno, 0o600, rw)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Lookup(ctxT(t), fs.RootIno, "named"); !errors.Is(err, fs.ErrNotExist) { // now the mount knows that
			t.Fatal(err)
		}
		return h
	}
	removed := func(t *testing.T, m *mount) *Handle {
		h := m.create("f")
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		return h
	}
	setattr := func(set fs.Setattr) func(*mount, *Handle) error {
		return func(m *mount, h *Handle) error {
			_, err := m.Setattr(ctxT(m.t), h.Ino(), set)
			return err
		}
	}
	for name, c := range map[string]struct {
		open   func(*testing.T, *mount) *Handle
		change func(*mount, *Handle) error
		named  bool
	}{
		"link": {tmpfile, func(m *mount, h *Handle) error {
			_, err := m.Link(ctxT(m.t), h.Ino(), fs.RootIno, "named")
			return err
		}, true},
		"publish": {tmpfile, func(m *mount, h *Handle) error {
			_, err := h.LinkNew(ctxT(m.t), fs.RootIno, "named")
			return err
		}, true},
		"chmod":    {removed, setattr(fs.Setattr{Set: fs.SetMode, Mode: 0o400}), false},
		"truncate": {removed, setattr(fs.Setattr{Set: fs.SetSize, Size: 1 << 20}), false},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{TimeoutMillis: 600_000})
			m := w.leased(t, Config{})
			h := c.open(t, m)
			h.mustWrite(t, []byte("data"), 0)
			if err := m.Sync(ctxT(t)); err != nil {
				t.Fatal(err)
			}
			if err := c.change(m, h); err != nil {
				t.Fatal(err)
			}
			h.Release()
			must.Happen(t, waitMax, "the leader has dropped the pin", func() bool {
				m.client.Pins.ReportNow()
				return !m.client.Pins.Has(h.Ino())
			})
			if err := errors.Join(w.meta.Reap(), m.Sync(ctxT(t))); err != nil {
				t.Error(err)
			}
			if c.named {
				w.leased(t, Config{}).open("named", rw).mustBe(t, []byte("data"))
			}
		})
	}
}

// A program can keep an O_PATH descriptor of a temporary file, which does not count as a handle.
func TestTmpfile_GetsNoNameAfterItsDataWasDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{TimeoutMillis: 600_000, ReapDelay: time.Hour}).leased(t, Config{})
		h := m.nameless([]byte("data"))
		h.Release()
		if _, err := m.Link(ctxT(t), h.Ino(), fs.RootIno, "named"); err == nil {
			m.open("named", rw).mustBe(t, []byte("data"))
		} else if !errors.Is(err, fs.ErrNotExist) {
			t.Error(err)
		}
	})
}

func TestTmpfile_KeepsWhatIsWrittenWhileItGetsAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{TimeoutMillis: 600_000}).leased(t, Config{})
		h := m.nameless(nil)
		deliver := m.holdReply(func() error {
			_, err := m.Link(ctxT(t), h.Ino(), fs.RootIno, "named")
			return err
		})
		h.mustWrite(t, []byte("data"), 0)
		h.Release()
		deliver()
		m.open("named", rw).mustBe(t, []byte("data"))
	})
}

// The leader learns of a close only with the next keepalive.
func TestRemovedFile_ThatAnotherMountHasJustClosedIsStaleOrWhole(t *testing.T) {
	for name, known := range map[string]bool{"private": false, "known to others": true} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{TimeoutMillis: 600_000})
			a, b, ctx := w.leased(t, Config{}), w.leased(t, Config{}), ctxT(t)
			h := a.create("f")
			if known {
				b.open("f", rw).Release()
			}
			must.Succeed(t, a.Unlink(ctx, fs.RootIno, "f"), a.Sync(ctx))
			h.mustWrite(t, []byte("data"), 0)
			h.Release()
			_, late, _, err := b.Open(ctx, h.Ino(), rw|OpenIfUsed)
			if err != nil {
				mustBeErr(t, err, fs.ErrNotExist)
				return
			}
			defer late.Release()
			must.Happen(t, waitMax, "the leader knows of the close", func() bool {
				a.client.Pins.ReportNow()
				return !a.client.Pins.Has(h.Ino())
			})
			late.mustWrite(t, []byte("more"), 4)
			must.Succeed(t, w.meta.Reap(), b.Sync(ctx))
			late.mustBe(t, []byte("datamore"))
		})
	}
}
