package vfs

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

// The kernel has found the name before the unlink, and opens the file after it.
func TestRemovedFile_DoesNotOpenWithoutItsLastWrites(t *testing.T) {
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
}

func TestRemovedFile_HasItsLastWritesForAnotherMount(t *testing.T) {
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
}
