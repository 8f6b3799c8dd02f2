package vfs

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

func (m *mount) setCapabilities(ino fs.Ino) {
	m.t.Helper()
	if err := m.Setxattr(ctxT(m.t), ino, fs.CapabilityXattr, []byte("cap_net_raw"), 0); err != nil {
		m.t.Fatal(err)
	}
}

// capable reports whether the mount shows file capabilities, in Getxattr and Listxattr.
func (m *mount) capable(ino fs.Ino) bool {
	m.t.Helper()
	_, err := m.Getxattr(ctxT(m.t), ino, fs.CapabilityXattr)
	if err != nil && !errors.Is(err, fs.ErrNoXattr) {
		m.t.Fatal(err)
	}
	names, listed := m.Listxattr(ctxT(m.t), ino)
	if listed != nil || slices.Contains(names, fs.CapabilityXattr) != (err == nil) {
		m.t.Fatalf("getxattr says %v, listxattr %q, %v", err, names, listed)
	}
	return err == nil
}

func TestCapabilities_OutlastTheFlushOfAnEarlierWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		h := m.createKnown("f")
		h.mustWrite(t, []byte("program"), 0)
		m.setCapabilities(h.Ino())
		if err := h.Fsync(ctxT(t), false); err != nil {
			t.Fatal(err)
		}
		if !m.capable(h.Ino()) || !other.capable(h.Ino()) {
			t.Error("the capabilities are gone")
		}
	})
}

func TestEveryChange_RemovesCapabilitiesWhoeverMakesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		h := m.create("f")
		set := func(s fs.Setattr) func(context.Context) error {
			return func(ctx context.Context) error { _, err := m.Setattr(ctx, h.Ino(), s); return err }
		}
		changes := map[string]func(context.Context) error{
			"privileged write":    func(ctx context.Context) error { _, err := h.Write(ctx, []byte("x"), 0); return err },
			"truncate":            set(fs.Setattr{Set: fs.SetSize, Size: 7}),
			"truncate to nothing": set(fs.Setattr{Set: fs.SetSize}),
			"punch a hole": func(ctx context.Context) error {
				return h.Allocate(ctx, fs.Allocate{Len: 5, Mode: fs.AllocatePunch})
			},
			"privileged copy": func(ctx context.Context) error {
				_, err := h.CopyTo(ctx, h, fs.Clone{DstOff: 10 * cloneMin, Len: 10})
				return err
			},
			"privileged clone": func(ctx context.Context) error {
				_, err := h.CopyTo(ctx, h, fs.Clone{DstOff: 10 * cloneMin, Len: cloneMin})
				return err
			},
		}
		for name, change := range killing(m, h) {
			changes["unprivileged "+name] = change
		}
		for name, change := range changes {
			h.mustWrite(t, pattern(1, 2*cloneMin), 0)
			h.mustFlush(t)
			other.setCapabilities(h.Ino())
			if !m.capable(h.Ino()) {
				t.Fatalf("%s: there is nothing to remove", name)
			}
			if err := change(ctxT(t)); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if m.capable(h.Ino()) {
				t.Errorf("%s: this mount shows them still", name)
			}
			if other.capable(h.Ino()) {
				t.Errorf("%s: another mount shows them still", name)
			}
			if m.capable(h.Ino()) {
				t.Errorf("%s: they are back on this mount", name)
			}
			here, there := m.attr(h.Ino()), other.attr(h.Ino())
			here.Atime, there.Atime = 0, 0 // they may be late
			if here != there {
				t.Errorf("%s: attributes are %+v here and %+v there", name, here, there)
			}
		}
		w.audit(t)
	})
}

func TestWrite_RemovesCapabilitiesInTheTransactionOfItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{WriteThrough: true}), w.mount(t, Config{WriteThrough: true})
		h := m.create("f")
		m.setCapabilities(h.Ino())
		before := m.sw.count("commit")
		h.mustWrite(t, []byte("data"), 0)
		if m.capable(h.Ino()) || m.sw.count("commit") != before {
			t.Fatal("a write must take them from this mount's view at once, and without a call")
		}
		if other.capable(h.Ino()) || m.sw.count("commit") != before+1 {
			t.Fatalf("after %d transactions", m.sw.count("commit")-before)
		}
	})
}

func TestWrite_RemovesCapabilitiesThoughTheFirstAnswerIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{WriteThrough: true}), w.mount(t, Config{WriteThrough: true})
		h := m.create("f")
		m.setCapabilities(h.Ino())
		lost := false
		m.sw.hook("commit.answer", func() error {
			if lost {
				return nil
			}
			lost = true
			return fs.ErrUnavailable
		})
		h.mustWrite(t, []byte("data"), 0)
		h.mustFlush(t)
		if !lost || m.capable(h.Ino()) || other.capable(h.Ino()) {
			t.Fatalf("answer lost: %v; capabilities here: %v, there: %v", lost, m.capable(h.Ino()), other.capable(h.Ino()))
		}
	})
}

func TestCapabilities_SurviveWhatWasWrittenBeforeThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("program"), 0)
		m.setCapabilities(h.Ino()) // as a package manager does, without fsync
		h.mustFlush(t)
		if !m.capable(h.Ino()) || !other.capable(h.Ino()) {
			t.Fatal("the delayed flush has taken them")
		}
	})
}

func TestCapabilities_SurviveTheWriteBackOfAMapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("program"), 0)
		m.setCapabilities(h.Ino())
		if _, err := h.WritePages(ctxT(t), []byte("P"), 0); err != nil { // stored before, written back now
			t.Fatal(err)
		}
		h.mustFlush(t)
		if !m.capable(h.Ino()) || !other.capable(h.Ino()) {
			t.Fatal("the write-back has taken them; no local filesystem does that")
		}
	})
}

// Overlayfs copies a program in this order. Before truncate(2) and chown(2) the kernel removes
// capabilities itself.
func TestSizeAndOwner_OfRootsFileWithoutANameTakeNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		_, h, err := m.Tmpfile(ctxT(t), Caller{}, fs.RootIno, 0o600, rw)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Release()
		h.mustWrite(t, []byte("program"), 0)
		h.mustFlush(t)
		m.setCapabilities(h.Ino())
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: uint64(len("program"))})
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o6755})
		owner := fs.Setattr{Set: fs.SetUID | fs.SetGID, UID: 1, GID: 2, KillPriv: true}
		setattr(t, m, h.Ino(), owner)
		if _, err := m.Link(ctxT(t), h.Ino(), fs.RootIno, "program"); err != nil {
			t.Fatal(err)
		}
		if a := m.attr(h.Ino()); a.Mode != 0o6755 || a.UID != 1 || a.GID != 2 || !m.capable(h.Ino()) {
			t.Fatalf("%+v, capabilities: %v", a, m.capable(h.Ino()))
		}
		setattr(t, m, h.Ino(), owner)
		if a := m.attr(h.Ino()); a.Mode != 0o755 {
			t.Fatalf("with a name it has kept mode %o", a.Mode)
		}
	})
}

// The owner can still run it through a descriptor.
func TestChown_OfAUsersUnlinkedProgramTakesSetIDBits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("program")
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetUID | fs.SetGID, UID: 1, GID: 1})
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o6755})
		if err := m.Unlink(ctxT(t), fs.RootIno, "program"); err != nil {
			t.Fatal(err)
		}
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetUID | fs.SetGID, KillPriv: true})
		if a := m.attr(h.Ino()); a.UID != 0 || a.Mode != 0o755 {
			t.Fatalf("owner %d, mode %o", a.UID, a.Mode)
		}
	})
}

func TestWrite_AsksNothingAboutCapabilities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.mount(t, Config{}).create("f").mustWrite(t, []byte("data"), 0)
		m := w.mount(t, Config{})
		h := m.open("f", rw)
		before := m.sw.count("commit")
		for range 10 {
			h.mustWrite(t, []byte("more"), 0)
			h.mustFlush(t)
		}
		if asked := m.sw.count("getxattr") + m.sw.count("listxattr"); asked != 0 || m.sw.count("commit") != before+10 {
			t.Fatalf("10 small writes took %d questions about attributes, %d transactions", asked, m.sw.count("commit")-before)
		}
	})
}

// racingRemoval refuses a flush once, as if another mount had just removed the capabilities.
type racingRemoval struct {
	fs.Meta
	refused atomic.Bool
}

func (r *racingRemoval) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	if c := fs.LeasesOf(ctx); c != nil && len(c.Changed) > 0 && !r.refused.Swap(true) {
		return &fs.TxResult{Err: fs.CodeNoXattr, Failed: len(tx.Ops)}, nil
	}
	return r.Meta.Commit(ctx, tx)
}

func TestWrite_IsNotLostWhenItsCapabilitiesAreRemovedByAnotherMountFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		line := &racingRemoval{}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		h.mustFlush(t)
		if !line.refused.Load() {
			t.Fatal("nothing was refused: this shows nothing")
		}
		h.mustBe(t, []byte("data"))
	})
}

func TestChown_OfRootsProgramKeepsNoSetIDBitsIfItHasANameOrGetsAMode(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		for h, s := range map[*Handle]fs.Setattr{
			m.stored("f", nil): {Set: fs.SetUID, UID: 7},
			m.nameless(nil):    {Set: fs.SetUID | fs.SetMode, UID: 7, Mode: 0o755},
		} {
			setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o4755})
			if a := setattr(t, m, h.Ino(), s); a.Mode != 0o755 {
				t.Errorf("with %d names, the mode is %o", a.Nlink, a.Mode)
			}
		}
	})
}
