package vfs

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/memleader"
)

// stuckKernel writes no page back when it is asked to, as during a truncation.
type stuckKernel struct{ *mapper }

func (stuckKernel) DropPages(fs.Ino) bool {
	time.Sleep(time.Second) // as long as a real front end waits
	return false
}

func TestPageThatIsWrittenBackAfterItsLease_UndoesNoChangeOfAnotherMount(t *testing.T) {
	for name, size := range map[string]uint64{"small file": 3 * mapped.PageSize, "too large for twins": 1 << 30} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			a, b := w.leased(t, Config{}), w.leased(t, Config{})
			h := a.createKnown("f")
			h.mustWrite(t, []byte{0}, size-1)
			k := a.mapped(t, h)
			a.SetKernel(stuckKernel{k})
			k.add(0)
			other := b.open("f", rw)
			other.mustWrite(t, []byte{7}, 8)
			other.mustFlush(t)

			_, err := h.WritePages(ctxT(t), k.pages[0].data[:], 0)
			stored := byte(1)
			if size > 3*mapped.PageSize {
				mustBeErr(t, err, fs.ErrFenced)
				mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrFenced)
				stored = 0
			} else if err != nil {
				t.Fatal(err)
			}
			h.mustFlush(t)
			got := make([]byte, 9)
			if _, err := other.Read(ctxT(t), got, 0); err != nil || got[0] != stored || got[8] != 7 {
				t.Errorf("the file begins with %v: %v", got, err)
			}
		})
	}
}

// impatientKernel waits for a write-back only as long as a real front end does.
type impatientKernel struct{ *mapper }

func (k impatientKernel) DropPages(ino fs.Ino) bool {
	done := make(chan bool, 1)
	go func() { done <- k.mapper.DropPages(ino) }()
	select {
	case dropped := <-done:
		return dropped
	case <-time.After(time.Second):
		return false
	}
}

func TestPageThatWaitsForMemory_UndoesNoChangeOfAnotherMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dirtyMax = 100_000
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{DirtyMax: dirtyMax}), w.leased(t, Config{})
		h, large := a.stored("f", make([]byte, mapped.PageSize)), a.createKnown("large")
		k := a.mapped(t, h)
		a.SetKernel(impatientKernel{k})
		k.add(0)
		upload := a.block("stage")
		large.mustWrite(t, pattern(1, dirtyMax), 0)
		const uploadTime = twinTime + 3*time.Second
		time.AfterFunc(uploadTime, func() { close(upload.open) })

		other := b.open("f", rw)
		other.mustWrite(t, []byte{7}, 8)
		other.mustFlush(t)
		time.Sleep(uploadTime)
		h.mustFlush(t)
		if got := other.content(t); got[0] != 1 || got[8] != 7 {
			t.Errorf("the file begins with %v", got[:9])
		}
	})
}

func TestPageThatIsWrittenBackAfterItsLease_IsRefusedIfTheFileCouldNotBeRead(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h := m.stored("f", pattern(1, 100_000))
		k := m.mapped(t, h)
		m.SetKernel(stuckKernel{k})
		k.add(0)
		m.reader.Cache().Clear()
		m.sw.set("get", errFinal)
		other.open("f", rw).mustWrite(t, []byte{7}, 8)
		mustBeErr(t, errOf(h.WritePages(ctxT(t), k.pages[0].data[:], 0)), fs.ErrFenced)
	})
}
