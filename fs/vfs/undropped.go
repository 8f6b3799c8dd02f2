package vfs

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
)

// twinTime bounds the reading of a file for its twins. Another mount waits meanwhile.
const twinTime = 2 * time.Second

// guardedKernel is the front end's Kernel. If that keeps pages of a mapping although their
// exclusive lease is being released, it will write them back later, when other mounts may have
// changed the file. guardedKernel sees to it that this does not undo their changes.
type guardedKernel struct {
	Kernel
	f *FS
}

// DropPages implements Kernel.
func (k guardedKernel) DropPages(ino fs.Ino) bool {
	if k.Kernel.DropPages(ino) {
		return true
	}
	if f := k.f; f.mappings.Has(ino) && f.cache.IsReleasing(ino) && f.cache.AllExclusive(ino) {
		if err := f.addTwins(ino); err != nil {
			f.mappings.RefuseWithoutTwins(ino)
			f.cfg.Logger.Error("the kernel has not written back a mapped file in time; what programs have stored in it "+
				"and not synced may be lost, and msync then fails", "ino", ino, "err", err)
		}
	}
	return false
}

// addTwins reads a file, so that only the bytes that programs have stored are written later.
func (f *FS) addTwins(ino fs.Ino) error {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), twinTime)
	defer cancel()
	h := &Handle{f: f, n: f.writer.Use(ino)}
	defer h.n.Release()
	if err := h.n.Lock(ctx); err != nil { // no page is written back meanwhile
		return err
	}
	defer h.n.Unlock()
	a, err := h.n.Refresh(ctx)
	if err != nil {
		return err
	}
	if !f.mappings.TwinsFit(a.Size) {
		return fmt.Errorf("a copy of %d bytes: %w", a.Size, fs.ErrTooLarge)
	}
	content := make([]byte, a.Size)
	if _, err := h.readData(ctx, content, 0, nil); err != nil {
		return err
	}
	f.mappings.AddTwins(ino, content)
	return nil
}
