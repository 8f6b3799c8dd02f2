package vfs

import (
	"context"
	"errors"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/stride"
)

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
// It returns the attributes of Dst. Unlike a copy, it needs no room in a quota; below feature level 16,
// 1/512 of the length. ErrConflict: one of the three files has another Version.
//
// Data with too many extents for one operation is cloned in steps instead, and stays in Src, too. After an
// error, Dst may have a part of it.
func (f *FS) MoveRange(ctx context.Context, m Move) (fs.Attr, error) {
	ctx = f.client.Begin(ctx)
	a, err := f.commitMove(ctx, m.guards(), m.Dst.Ino, forQuota, func(steps uint64, now fs.Time) []fs.Op {
		return append(moveOps(*m.clone(0, m.Len, now), steps), m.recordOps(now)...)
	})
	if !errors.Is(err, fs.ErrTooManyExtents) {
		return a, err
	}
	_, err = stride.Through(m.Len, func(done, step uint64) (_ uint64, err error) {
		a, err = f.commitMove(ctx, m.guards(), m.Dst.Ino, nil, func(_ uint64, now fs.Time) []fs.Op {
			ops := []fs.Op{m.clone(done, step, now)}
			if done+step == m.Len {
				ops = append(ops, m.recordOps(now)...)
			}
			return ops
		})
		if err != nil {
			return 0, err
		}
		m.Dst.Version = a.Version
		return step, nil
	})
	return a, err
}

func (m *Move) guards() Guards { return Guards{m.Src, m.Dst, m.Record.guard()} }

// clone returns the operation that clones n bytes, from an offset in the moved data on.
func (m *Move) clone(off, n uint64, now fs.Time) *fs.Clone {
	return &fs.Clone{Src: m.Src.Ino, SrcOff: m.SrcOff + off, Dst: m.Dst.Ino, DstOff: m.DstOff + off, Len: n,
		Time: now, KillPriv: true}
}

func (m *Move) recordOps(now fs.Time) []fs.Op {
	r := &m.Record
	return append(m.Metadata.ops(r.Attr.Ino, now),
		&fs.Rename{Parent: r.Parent, Name: r.Name, NewParent: r.Parent, NewName: m.NewName, Time: now})
}

// dividing lists the refusals after which a transaction is tried again with more, smaller operations.
type dividing []fs.Code

var (
	forQuota = dividing{fs.CodeQuota}
	// forExtents allows transactions of up to fs.TxExtentsMax extents, for which all mounts wait.
	forExtents = dividing{fs.CodeQuota, fs.CodeTooManyExtents}
)

func (d dividing) after(err error) bool { return slices.Contains(d, fs.CodeOf(err)) }

// moveOps returns the operations that clone a range and punch it out of its source, in so many
// steps. Below feature level 16, one step at a time is charged twice.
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

// commitMove commits the operations that ops returns for data that is divided into some steps. It returns
// the attributes of dst afterwards.
func (f *FS) commitMove(ctx context.Context, g Guards, dst fs.Ino, divides dividing,
	ops func(steps uint64, now fs.Time) []fs.Op) (a fs.Attr, err error) {
	ctx, cancel := context.WithTimeout(f.client.Begin(ctx), f.cfg.OpTimeout)
	defer cancel()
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
		if !divides.after(err) {
			break
		}
	}
	if err != nil {
		return fs.Attr{}, err
	}
	for i, r := range results {
		if i >= len(g) && r.Attr.Ino != 0 {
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
