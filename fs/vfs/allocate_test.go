package vfs

import (
	"context"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/test/must"
)

func TestAllocate_FailsIfTheHolesExceedTheQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		w, ctx := limited(t, size), ctxT(t)
		m := w.mount(t, Config{}).knows()
		h := m.create("f") // the leader does not know it yet
		for _, op := range []fs.Allocate{{}, {KeepSize: true}, {Mode: fs.AllocateZero}} {
			op.Len = size + 1
			mustBeErr(t, h.Allocate(ctx, op), fs.ErrQuota)
		}
		if a := m.attr(h.Ino()); a.Size != 0 {
			t.Errorf("after the refusals the size is %d", a.Size)
		}
		h.mustWrite(t, pattern(1, size/2), 1000)
		must.Succeed(t, h.Allocate(ctx, fs.Allocate{Len: size})) // the data counts once
		mustBeErr(t, h.Allocate(ctx, fs.Allocate{Off: 999, Len: size + 1}), fs.ErrQuota)
		mustBeErr(t, h.Allocate(ctx, fs.Allocate{Off: size, Len: size/2 + 1}), fs.ErrQuota)
		must.Succeed(t, h.Allocate(ctx, fs.Allocate{Mode: fs.AllocatePunch, KeepSize: true, Len: 2 * size}))
	})
}

func TestAllocate_KeepsItsRangeWritableWhileOthersFillTheQuota(t *testing.T) {
	for name, write := range map[string]func(*Handle, context.Context, []byte, uint64) (int, error){
		"write": (*Handle).Write, "mapping": (*Handle).WritePages,
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			const size = 1 << 20
			w, ctx := limited(t, 2*size), ctxT(t)
			m, other := w.mount(t, Config{}).knows(), w.mount(t, Config{}).knows()
			h, greedy := m.create("f"), other.create("greedy")
			greedy.mustWrite(t, []byte("its mount reserves more"), 0)
			must.Succeed(t, h.Allocate(ctx, fs.Allocate{Len: size}))
			greedy.mustWrite(t, pattern(1, size), 0)
			mustBeErr(t, errOf(greedy.Write(ctxT(t), []byte("x"), size)), fs.ErrQuota)
			greedy.mustFlush(t)
			must.Get(write(h, ctxT(t), pattern(2, size), 0))
			h.mustFlush(t)
			other.open("f", rw).mustBe(t, pattern(2, size))
			mustBeErr(t, errOf(h.Write(ctxT(t), []byte("x"), size)), fs.ErrQuota)
		})
	}
}
