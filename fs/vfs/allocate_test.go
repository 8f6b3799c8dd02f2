package vfs

import (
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
