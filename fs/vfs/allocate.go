package vfs

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// Allocate is fallocate(2); Ino and Time of op are set here.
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
	if op.Mode == fs.AllocatePlain && op.KeepSize && !op.KillPriv {
		return nil // space is not reserved for single files
	}
	n := h.n
	ctx, cancel := context.WithTimeout(ctx, h.f.cfg.OpTimeout)
	defer cancel()
	done, err := h.lockForChange(ctx, n)
	if err != nil {
		return err
	}
	defer done()
	if err := n.DrainAll(ctx); err != nil {
		return err
	}
	op.Ino, op.Time = n.Ino(), h.f.now()
	if op.Mode != fs.AllocatePlain {
		defer h.f.mappings.Zeroed(n.Ino(), off, off+length)
	}
	return inSteps(length, func(done, step uint64) (uint64, error) {
		part := op // the journal may keep it
		part.Off, part.Len = off+done, step
		r, err := writeback.Last(h.f.writer.DoAcquired(ctx, &part))
		if err != nil {
			return 0, fs.StaleIfGone(err)
		}
		n.Observe(r.Attr)
		return step, nil
	})
}

// inSteps works through length bytes, in smaller and smaller steps when one touches too many
// extents. do returns how many bytes it did; fewer than its step end the work early.
func inSteps(length uint64, do func(done, step uint64) (uint64, error)) error {
	step := length
	for done := uint64(0); done < length; {
		step = min(step, length-done)
		k, err := do(done, step)
		switch {
		case errors.Is(err, fs.ErrTooManyExtents) && step > 1:
			step = (step + 1) / 2
		case err != nil:
			return err
		case k < step:
			return nil
		default:
			done += k
		}
	}
	return nil
}
