package vfs

import (
	"cmp"
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/stride"
	"dfs/fs/vfs/writeback"
)

// cloneMin is the length from which sharing extents beats copying bytes. The leader decides a
// clone, and this mount commits its whole journal before it asks.
const cloneMin = 256 << 10

// CopyTo copies op's range to dst as copy_file_range(2) does. It returns the number of bytes
// copied: fewer than asked for at the end of the file. Large ranges share their extents instead of
// being copied. Src, Dst and Time of op are set here. It returns ErrInvalid for overlapping ranges
// of one file.
func (h *Handle) CopyTo(ctx context.Context, dst *Handle, op fs.Clone) (uint64, error) {
	ctx, err := dst.beginWrite(ctx)
	if err := cmp.Or(h.usable(), err); err != nil {
		return 0, err
	}
	if op.SrcOff > fs.SizeMax || op.DstOff > fs.SizeMax {
		return 0, fs.ErrFileTooBig
	}
	op.Len = min(op.Len, fs.SizeMax-op.SrcOff)
	if h.n == dst.n && op.SrcOff < op.DstOff+op.Len && op.DstOff < op.SrcOff+op.Len {
		return 0, fmt.Errorf("copy within inode %d: the ranges overlap: %w", h.Ino(), fs.ErrInvalid)
	}
	if op.Len < cloneMin {
		return h.copyBytes(ctx, dst, op)
	}
	return cloneInSteps(op, func(part fs.Clone) (uint64, error) { return h.clone(ctx, dst, part) })
}

// cloneInSteps divides a clone into parts that fit into a transaction, and returns the bytes copied.
func cloneInSteps(op fs.Clone, clone func(part fs.Clone) (uint64, error)) (uint64, error) {
	total, err := stride.Through(op.Len, func(done, step uint64) (uint64, error) {
		return clone(fs.Clone{SrcOff: op.SrcOff + done, DstOff: op.DstOff + done, Len: step, KillPriv: op.KillPriv})
	})
	if total > 0 {
		return total, nil // an error that lasts is reported by the next call
	}
	return 0, err
}

func (h *Handle) copyBytes(ctx context.Context, dst *Handle, op fs.Clone) (uint64, error) {
	p := make([]byte, op.Len)
	k, err := h.Read(ctx, p, op.SrcOff)
	if k == 0 || err != nil {
		return 0, err
	}
	// copy_file_range(2) writes at its offset even if the handle appends.
	done, err := dst.write(ctx, p[:k], op.DstOff, false, op.KillPriv)
	return uint64(done), err
}

func (h *Handle) clone(ctx context.Context, dst *Handle, op fs.Clone) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, h.f.cfg.OpTimeout)
	defer cancel()
	done, err := dst.lockForChange(ctx, h.n)
	if err != nil {
		return 0, err
	}
	defer done()
	if err := h.n.DrainAll(ctx); err != nil {
		return 0, err
	}
	total, err := dst.cloneAt(ctx, nil, h.Ino(), op)
	if total > 0 {
		h.noteRead()
	}
	return total, err
}

// cloneAt has the leader share the extents of an inode with dst, which is acquired and locked.
func (h *Handle) cloneAt(ctx context.Context, g Guards, src fs.Ino, op fs.Clone) (uint64, error) {
	if err := h.n.DrainAll(ctx); err != nil {
		return 0, err
	}
	op.Src, op.Dst, op.Time = src, h.Ino(), h.f.now()
	r, err := writeback.Last(h.f.writer.DoAcquired(ctx, g.before(&op)...))
	if err != nil {
		return 0, fs.StaleIfGone(err)
	}
	h.n.Observe(r.Attr)
	h.f.mappings.Replaced(h.Ino(), op.DstOff, r.N)
	return r.N, nil
}

// CopyTo is Handle.CopyTo for the reader's Version. If the file has another one by now, and
// the leader has to be asked, the error is ErrConflict.
func (s *FileReader) CopyTo(ctx context.Context, dst *Handle, op fs.Clone) (uint64, error) {
	ctx, err := dst.beginWrite(ctx)
	if err != nil {
		return 0, err
	}
	if op.Len = min(op.Len, s.attr.Size-min(op.SrcOff, s.attr.Size)); op.Len < cloneMin {
		p := make([]byte, op.Len)
		n, err := s.Read(ctx, p, op.SrcOff)
		if n == 0 || err != nil {
			return 0, err
		}
		done, err := dst.write(ctx, p[:n], op.DstOff, false, op.KillPriv)
		return uint64(done), err
	}
	return cloneInSteps(op, func(part fs.Clone) (uint64, error) { return s.clone(ctx, dst, part) })
}

func (s *FileReader) clone(ctx context.Context, dst *Handle, op fs.Clone) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, s.f.cfg.OpTimeout)
	defer cancel()
	done, err := dst.acquireWith(ctx, cmp.Or(s.pinned, dst.n).Ino())
	if err != nil {
		return 0, fs.StaleIfGone(err)
	}
	defer done()
	if err := dst.n.Lock(ctx); err != nil { // the guard protects the source
		return 0, err
	}
	defer dst.n.Unlock()
	var g Guards
	if s.pinned != nil {
		g = Guards{{Ino: s.ino, Version: s.attr.Version}}
	}
	return dst.cloneAt(ctx, g, s.ino, op)
}
