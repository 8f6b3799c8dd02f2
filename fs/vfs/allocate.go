package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/internal/stride"
	"dfs/fs/vfs/writeback"
)

// Allocate is fallocate(2); Ino and Time of op are set here. It fails with ErrQuota or ErrNoSpace if the
// holes in the range cannot be filled now, but reserves nothing.
func (h *Handle) Allocate(ctx context.Context, op fs.Allocate) error {
	ctx, err := h.beginWrite(ctx)
	if err != nil {
		return err
	}
	off, length := op.Off, op.Len
	if length == 0 || op.Mode > fs.AllocateZero {
		return fmt.Errorf("allocate %d bytes, mode %d: %w", length, op.Mode, fs.ErrInvalid)
	}
	if off > fs.SizeMax || length > fs.SizeMax-off {
		return fmt.Errorf("allocate up to %d: %w", off+length, fs.ErrFileTooBig)
	}
	if op.Mode != fs.AllocatePunch {
		if err := h.checkFillable(ctx, fs.Range{From: off, To: off + length}); err != nil {
			return err
		}
	}
	if op.Mode == fs.AllocatePlain && op.KeepSize && !op.KillPriv {
		return nil // space is not reserved for single files
	}
	if op.Mode == fs.AllocatePunch {
		ctx = writeback.Urgent(ctx)
	}
	steps := h.n.Steps()
	defer steps.End()
	_, err = stride.Through(length, func(done, step uint64) (uint64, error) {
		op.Off, op.Len = off+done, step
		if err := steps.Do(ctx, func(ctx context.Context) error { return h.allocate(ctx, op) }); err != nil {
			return 0, err
		}
		return step, nil
	})
	return err
}

// checkFillable is CheckRoom for the holes in a range.
func (h *Handle) checkFillable(ctx context.Context, r fs.Range) error {
	holes := r.To - r.From
	if h.f.fitsForCertain(int64(holes)) {
		return nil
	}
	if err := h.n.Flush(ctx); err != nil { // the leader must know the file, and its data
		return err
	}
	for r.From < r.To {
		step, cancel := context.WithTimeout(ctx, h.f.cfg.OpTimeout)
		lay, err := h.f.client.LayoutAround(step, h.Ino(), r)
		cancel()
		if err != nil {
			return fs.UnavailableIfUnknown(err)
		}
		end := min(cmp.Or(lay.More, r.To), r.To)
		for _, e := range lay.Extents {
			if from, to := max(e.Off, r.From), min(e.End(), end); from < to {
				holes -= to - from
			}
		}
		r.From = end
	}
	return h.CheckRoom(ctx, int64(holes))
}

// allocate is one step of Allocate.
func (h *Handle) allocate(ctx context.Context, op fs.Allocate) error {
	n := h.n
	if err := n.DrainAll(ctx); err != nil {
		return err
	}
	op.Ino, op.Time = n.Ino(), h.f.now()
	r, err := writeback.Last(h.f.writer.DoAcquired(ctx, &op))
	if err == nil {
		n.Observe(r.Attr)
	}
	if op.Mode != fs.AllocatePlain && !errors.Is(err, fs.ErrTooManyExtents) {
		h.f.mappings.Zeroed(n.Ino(), op.Off, op.Off+op.Len)
		h.f.mappings.Replaced(n.Ino(), op.Off, op.Len)
	}
	return err
}

// ErrNoData is lseek(2)'s ENXIO: the offset is at or behind the end of the file, or SeekData found
// no data after it. It wraps fs.ErrInvalid.
var ErrNoData = fmt.Errorf("no data behind the offset: %w", fs.ErrInvalid)
