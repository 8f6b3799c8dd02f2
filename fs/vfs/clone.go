package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/journal"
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
	return h.clone(ctx, dst, op)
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
func (h *Handle) cloneAt(ctx context.Context, g Guards, src fs.Ino, op fs.Clone) (total uint64, err error) {
	if err := h.n.DrainAll(ctx); err != nil {
		return 0, err
	}
	err = inSteps(op.Len, func(done, step uint64) (uint64, error) {
		r, err := writeback.Last(h.f.writer.DoAcquired(ctx, g.before(&fs.Clone{Src: src, SrcOff: op.SrcOff + done, Dst: h.Ino(),
			DstOff: op.DstOff + done, Len: step, Time: h.f.now(), KillPriv: op.KillPriv})...))
		if err != nil {
			return 0, fs.StaleIfGone(err)
		}
		h.n.Observe(r.Attr)
		total += r.N
		return r.N, nil
	})
	if total > 0 {
		return total, nil // an error that lasts is reported by the next call
	}
	return 0, err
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

// Entry is one Version of a file, with its name.
type Entry struct {
	Parent fs.Ino
	Name   string
	Attr   fs.Attr
}

func (e *Entry) guard() Guard { return Guard{Ino: e.Attr.Ino, Version: e.Attr.Version} }

// Move describes a call of MoveRange.
type Move struct {
	Src, Dst            Guard
	SrcOff, DstOff, Len uint64
	// Record is a file that says where the data is. It may be Src. It gets the name NewName in its
	// directory, and Metadata.
	Record   Entry
	NewName  string
	Metadata Metadata
}

// MoveRange moves data to another file, leaves a hole, and records that, all in one transaction.
// It returns the attributes of Dst. Unlike a copy, it needs little room in a quota: 1/512 of the
// length. ErrConflict: one of the three files has another Version.
func (f *FS) MoveRange(ctx context.Context, m Move) (fs.Attr, error) {
	r := &m.Record
	return f.commitMove(ctx, Guards{m.Src, m.Dst, r.guard()}, m.Dst.Ino, func(steps uint64, now fs.Time) []fs.Op {
		ops := moveOps(fs.Clone{Src: m.Src.Ino, SrcOff: m.SrcOff, Dst: m.Dst.Ino, DstOff: m.DstOff, Len: m.Len, Time: now}, steps)
		ops = append(ops, m.Metadata.ops(r.Attr.Ino, now)...)
		return append(ops, &fs.Rename{Parent: r.Parent, Name: r.Name, NewParent: r.Parent, NewName: m.NewName, Time: now})
	})
}

// moveOps returns the operations that clone a range and punch it out of its source, in so many
// steps. Quotas are checked after each operation, so only one step is ever charged twice.
func moveOps(all fs.Clone, steps uint64) (ops []fs.Op) {
	step := (all.Len + steps - 1) / steps
	for off := uint64(0); off < all.Len; off += step {
		op := all
		op.SrcOff, op.DstOff, op.Len, op.KillPriv = all.SrcOff+off, all.DstOff+off, min(step, all.Len-off), true
		ops = append(ops, &op,
			&fs.Allocate{Ino: op.Src, Off: op.SrcOff, Len: op.Len, Mode: fs.AllocatePunch, Time: op.Time, KillPriv: true})
	}
	return ops
}

// commitMove commits the operations that ops returns. If they exceed a quota or the limit of extents,
// it tries again with the data divided into more steps. It returns the attributes of dst afterwards.
func (f *FS) commitMove(ctx context.Context, g Guards, dst fs.Ino,
	ops func(steps uint64, now fs.Time) []fs.Op) (a fs.Attr, err error) {
	ctx, cancel := context.WithTimeout(f.client.Begin(ctx), f.cfg.OpTimeout)
	defer cancel()
	if err := f.writer.JobError(ctx); err != nil {
		return fs.Attr{}, err
	}
	whole := ops(1, f.now())
	if err := f.client.ReportPinOfRemoved(ctx, whole[len(whole)-1]); err != nil {
		return fs.Attr{}, err
	}
	inos := journal.InosOf(whole...)
	for _, one := range g {
		inos = append(inos, one.Ino)
	}
	inos = journal.Distinct(inos) // sorted, as operation locks must be
	done, _, err := f.client.Acquire(ctx, inos...)
	if err != nil {
		return fs.Attr{}, err
	}
	defer done()
	for _, ino := range inos {
		n := f.writer.Use(ino)
		defer n.Release()
		if err := n.Lock(ctx); err != nil {
			return fs.Attr{}, err
		}
		defer n.Unlock()
		if err := n.DrainWhole(ctx); err != nil { // unflushed writes then break a guard
			return fs.Attr{}, err
		}
	}
	var results []fs.Result
	for _, steps := range replaceSteps {
		results, err = f.writer.DoAcquired(ctx, g.before(ops(steps, f.now())...)...)
		if !errors.Is(err, fs.ErrQuota) && !errors.Is(err, fs.ErrTooManyExtents) {
			break
		}
	}
	if err != nil {
		return fs.Attr{}, err
	}
	for i, r := range results {
		if i >= len(g) {
			f.writer.ObserveChange(r.Attr)
		}
		if r.Replaced.Ino != 0 {
			f.writer.NameRemovedFrom(r.Parent.Ino, r.Replaced)
		}
		if r.Attr.Ino == dst {
			a = r.Attr
		}
	}
	return a, nil
}
