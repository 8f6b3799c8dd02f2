package vfs

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

func (m *mount) setFlags(ino fs.Ino, flags fs.InodeFlags) {
	m.t.Helper()
	if err := m.SetFlags(ctxT(m.t), ino, flags); err != nil {
		m.t.Fatal(err)
	}
}

func TestFlags_KeepWhatWasWrittenBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("synced "), 0) // small, so it waits in the metadata to be moved
		h.mustFlush(t)
		h.mustWrite(t, []byte("unflushed"), 7)
		m.setFlags(h.Ino(), fs.Immutable)
		if _, err := h.Write(ctxT(t), []byte("x"), 0); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("write: %v", err)
		}
		if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetMtime, Mtime: 1}); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("set the mtime: %v", err)
		}
		h.mustFlush(t)
		other.open("f", syscall.O_RDONLY).mustBe(t, []byte("synced unflushed"))
		if flags, err := other.Flags(ctxT(t), h.Ino()); flags != fs.Immutable || err != nil {
			t.Errorf("the other mount shows the flags %#x, %v", flags, err)
		}
		other.setFlags(h.Ino(), 0)
		h.mustWrite(t, []byte("S"), 0)
		h.mustFlush(t)
		w.audit(t)
	})
}

func TestAppendOnlyFile_LeavesNoSyncedDataInTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := compactingWorld(t)
		m := w.mount(t, Config{})
		h := m.create("log")
		h.mustWrite(t, pattern(1, 10<<10), 0)
		h.mustFlush(t)
		m.setFlags(h.Ino(), fs.AppendOnly)
		appending := m.open("log", syscall.O_WRONLY|syscall.O_APPEND)
		for i := range 3 {
			appending.mustWrite(t, pattern(i, 10<<10), 0)
			appending.mustFlush(t)
		}
		w.wantInlineLater(t, h, 0)
	})
}

func TestFlags_RefuseOpensAndChangesAtOnce(t *testing.T) {
	for name, leases := range map[string]bool{"with leases": true, "without leases": false} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			owner := w.leased(t, Config{})
			frozen, log := owner.stored("frozen", nil).Ino(), owner.stored("log", nil).Ino()
			owner.setFlags(frozen, fs.Immutable)
			owner.setFlags(log, fs.AppendOnly)
			m, ctx := owner, ctxT(t)
			if !leases {
				w.wrap = func(line fs.Meta) fs.Meta { return uncachedReads{line} }
				m = w.mount(t, Config{})
			}
			_, _, _, err := m.Open(ctx, frozen, rw|syscall.O_APPEND)
			mustBeErr(t, err, fs.ErrPermission)
			_, _, _, err = m.Open(ctx, log, rw|syscall.O_APPEND|syscall.O_TRUNC)
			mustBeErr(t, err, fs.ErrPermission)
			owner.open("log", rw|syscall.O_APPEND).mustWrite(t, []byte("unflushed"), 0)
			mustBeErr(t, errOf(owner.Setattr(ctx, log, fs.Setattr{Set: fs.SetSize, Size: 1})), fs.ErrPermission)
		})
	}
}

// uncachedReads is a connection whose reads bring no leases.
type uncachedReads struct{ fs.Meta }

func (m uncachedReads) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return m.Meta.Getattr(wantNoLease(ctx), ino)
}

func (m uncachedReads) Pin(ctx context.Context, s fs.Session, ino fs.Ino) (fs.Attr, error) {
	return m.Meta.Pin(wantNoLease(ctx), s, ino)
}

func (m uncachedReads) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	return m.Meta.Getxattr(wantNoLease(ctx), ino, name)
}

func (m uncachedReads) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	return m.Meta.Lookup(wantNoLease(ctx), dir, name)
}

func (m uncachedReads) Layout(ctx context.Context, ino fs.Ino, off, n uint64) (*fs.Layout, error) {
	return m.Meta.Layout(wantNoLease(ctx), ino, off, n)
}
