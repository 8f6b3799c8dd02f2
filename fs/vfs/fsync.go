package vfs

import (
	"cmp"
	"context"
	"fmt"

	"dfs/fs"
)

// Flush is close(2) of one descriptor. Other mounts see what was written before. It is durable a
// moment later, or when Fsync returns. Only with Config.CloseSync does Flush wait.
// It reports a late error that this handle has not reported yet.
// It never clears the error: Fsync, Rename or Link reports it again.
func (h *Handle) Flush(ctx context.Context) error {
	h.f.locks.DescriptorClosed(&h.locks)
	switch {
	case !h.writable():
		return nil
	case h.released.Load():
		return fs.ErrClosed
	case h.f.cfg.CloseSync, !h.f.cache.Holds(h.Ino(), fs.LeaseExclusive):
		return h.flushOwn(ctx, h.lostAtClose)
	}
	return cmp.Or(h.lostAtClose(), h.failure())
}

// Fsync makes the file durable, whichever mount has written it, as fsync(2) does with what other
// processes have written. Attributes and data are committed together, so dataOnly makes no
// difference.
func (h *Handle) Fsync(ctx context.Context, dataOnly bool) error {
	alone := h.f.cache.IsUnreleased(h.Ino()) // then no other mount has unflushed data of it
	if err := h.flushOwn(ctx, h.Lost); err != nil {
		return err
	}
	if alone {
		return nil
	}
	// To reply, the leader has the other mounts flush theirs.
	if _, err := h.n.Refresh(ctx); err != nil {
		return fmt.Errorf("fsync inode %d: %w", h.Ino(), fs.UnavailableIfUnknown(err))
	}
	return nil
}

// flushOwn makes durable what this mount has written to the file.
func (h *Handle) flushOwn(ctx context.Context, lost func() error) error {
	if h.released.Load() {
		return fs.ErrClosed
	}
	flushed := h.n.Fsync(ctx)
	if err := cmp.Or(lost(), h.failure(), flushed); err != nil {
		return err
	}
	return h.n.AwaitStrayPages(ctx)
}

// failure is LockLost, but returns the cause if the handle has failed because stores were refused.
func (h *Handle) failure() error {
	if h.failed.Load() {
		return cmp.Or(h.aboutLoss(h.n.StoreRefusal()), h.LockLost())
	}
	return h.LockLost()
}

// Lost returns an error, once, if something written to the file could not be flushed and is lost.
func (h *Handle) Lost() error { return h.aboutLoss(h.n.LateError(&h.errs)) }

// PeekLost returns the same error as Lost, but does not mark it as reported.
func (h *Handle) PeekLost() error { return h.aboutLoss(h.f.writer.Losses().Peek(h.Ino(), &h.errs)) }

// HasLosses reports whether the mount has a record of lost changes for a file.
func (f *FS) HasLosses(ino fs.Ino) bool { return f.writer.Losses().Has(ino) }

func (h *Handle) lostAtClose() error { return h.aboutLoss(h.n.CloseError(&h.errs)) }

func (h *Handle) aboutLoss(err error) error {
	if err != nil {
		return fmt.Errorf("earlier writes to inode %d are lost: %w", h.Ino(), err)
	}
	return nil
}
