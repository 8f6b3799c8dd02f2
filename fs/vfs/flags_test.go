package vfs

import (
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
