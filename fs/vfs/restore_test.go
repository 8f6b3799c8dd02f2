package vfs

import (
	"syscall"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// restore copies a file of the first snapshot to the start of dst, as cp(1) does.
func (m *mount) restore(ino fs.Ino, dst *Handle) {
	ctx := ctxT(m.t)
	from := must.Get(m.OpenReader(ctx, ino.In(1)))
	defer from.Release()
	for off := uint64(0); off < from.Attr().Size; {
		off += must.Get(from.CopyTo(ctx, dst, fs.Clone{SrcOff: off, DstOff: off, Len: 1 << 30}))
	}
}

func TestCopyFromASnapshot_RestoresTheFileItself(t *testing.T) {
	const size = 4 * cloneMin
	for name, change := range map[string]func(*testing.T, *mount, *Handle) *Handle{
		"opened with O_TRUNC": func(t *testing.T, m *mount, h *Handle) *Handle {
			setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize})
			return m.open("f", rw|syscall.O_TRUNC)
		},
		"with unflushed writes in a hole": func(t *testing.T, _ *mount, h *Handle) *Handle {
			h.mustWrite(t, pattern(2, cloneMin), cloneMin+7)
			return h
		},
		"after an interrupted truncation": func(t *testing.T, m *mount, h *Handle) *Handle {
			must.Get(m.writer.DoFlushed(ctxT(t), h.Ino(), &fs.Setattr{Ino: h.Ino(), Set: fs.SetSize | fs.SetTail}))
			return h
		},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			m, other, ctx, want := w.leased(t, Config{}), w.leased(t, Config{}), ctxT(t), pattern(1, size)
			h := m.stored("f", want)
			must.Succeed(t, h.Allocate(ctx, fs.Allocate{Mode: fs.AllocatePunch, KeepSize: true, Off: cloneMin, Len: cloneMin}))
			clear(want[cloneMin : 2*cloneMin])
			must.Succeed(t, w.meta.CreateSnapshot(ctx, "s", 1))
			dst := change(t, m, h)
			m.restore(h.Ino(), dst)
			dst.mustBe(t, want)
			other.open("f", rw).mustBe(t, want)
			w.audit(t)
		})
	}
}
