package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/stride"
	"dfs/fs/vfs/writeback"
)

// Allocate is fallocate(2); Ino and Time of op are set here. It fails with ErrQuota or ErrNoSpace if the
// holes in the range cannot be filled now. It reserves them in quotas, but not on disks.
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
		if err := h.promise(ctx, fs.Range{From: off, To: off + length}); err != nil {
			return err
		}
	}
	if op.Mode == fs.AllocatePlain && op.KeepSize && !op.KillPriv {
		return nil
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

// promise makes sure that the quotas let programs fill the holes in a range. An older cluster only
// checks that.
func (h *Handle) promise(ctx context.Context, r fs.Range) error {
	if h.f.fitsForCertain(int64(r.To - r.From)) {
		return nil
	}
	holes, err := h.holesIn(ctx, r)
	if err == nil {
		err = h.CheckRoom(ctx, int64(holes))
	}
	if err != nil || !h.f.client.Nodes.Limited() {
		return err
	}
	result, err := h.claimRoom(ctx, &fs.Promise{Ino: h.Ino(), Bytes: holes, End: r.To})
	switch {
	case err == nil:
		h.f.writer.ObserveChange(result.Attr)
	case errors.Is(err, fs.ErrBusy):
		return fmt.Errorf("mounts have reserved the rest: %w", fs.ErrQuota)
	case slices.Contains(unannounced, fs.CodeOf(err)):
		return nil
	}
	return err
}

// holesIn flushes the file, and returns how many bytes of a range have no data.
func (h *Handle) holesIn(ctx context.Context, r fs.Range) (uint64, error) {
	if err := h.n.Flush(ctx); err != nil {
		return 0, err
	}
	holes := r.To - r.From
	for r.From < r.To {
		step, cancel := context.WithTimeout(ctx, h.f.cfg.OpTimeout)
		lay, err := h.f.client.LayoutAround(step, h.Ino(), r)
		cancel()
		if err != nil {
			return 0, fs.UnavailableIfUnknown(err)
		}
		end := min(cmp.Or(lay.More, r.To), r.To)
		for _, e := range lay.Extents {
			if from, to := max(e.Off, r.From), min(e.End(), end); from < to {
				holes -= to - from
			}
		}
		r.From = end
	}
	return holes, nil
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
