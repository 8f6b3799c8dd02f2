package vfs

import (
	"testing"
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
