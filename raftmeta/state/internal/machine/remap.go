package machine

import (
	"bytes"

	"dfs/fs"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// remap maps bytes of a file to their copies; see fs.Remap. The file's bytes stay the same, so it
// keeps its Version, and leases on it do not matter. Only the cluster does this, never a mount on its
// own records, so it is not a method of namespace.
func (c *change) remap(o *fs.Remap) (posix.OpResult, error) {
	if c.n.Level < record.LevelPlacement {
		return posix.OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	if err := c.checkCopies(o); err != nil {
		return posix.OpResult{}, err
	}
	if slot, _ := o.Ino.Snapshot(); slot != 0 && c.n.Level >= record.LevelMovedHistory {
		return c.remapHistory(o)
	}
	i, err := c.Inode(o.Ino)
	if err != nil || i == nil || i.Type != fs.TypeRegular {
		return posix.OpResult{}, err
	}
	b, copied, n := c.NewBudget(), o.BlobOff, uint64(0)
	for k := range o.From {
		from := &o.From[k]
		now, err := c.Overlapping(i, from.Off, from.End(), b)
		if err != nil {
			return posix.OpResult{}, err
		}
		for _, e := range now {
			if e = e.Slice(from.Off, from.End()); !sameBytes(&e, from) {
				continue
			}
			to := fs.Extent{Off: e.Off, Len: e.Len, Blob: o.Blob, BlobOff: copied + e.Off - from.Off}
			if len(now) == 1 && e.Off == from.Off { // the usual case; otherwise merges may have changed now
				err = c.ReplaceWithin(i, to, now[0], b)
			} else {
				err = c.ReplaceRange(i, to, b)
			}
			if err != nil {
				return posix.OpResult{}, err
			}
			c.history.copies = append(c.history.copies, copiedExtent{o.Ino, e, to})
			c.blobs.inheritAge(o.Blob, e.Blob)
			n += e.Len
		}
		copied += from.Len
	}
	return posix.OpResult{N: n}, nil
}

// remapHistory maps extents in the history of a snapshot to their copies. The present file no
// longer has these extents.
func (c *change) remapHistory(o *fs.Remap) (r posix.OpResult, _ error) {
	c.ExtentsLeft -= len(o.From)
	if c.ExtentsLeft < 0 {
		return r, record.Refuse(fs.ErrTooManyExtents)
	}
	slot, ino := o.Ino.Snapshot()
	to := fs.Extent{Blob: o.Blob, BlobOff: o.BlobOff}
	for _, from := range o.From {
		to.Off, to.Len = from.Off, from.Len
		moved, err := c.history.moveKept(slot, copiedExtent{ino, from, to})
		if err != nil {
			return r, err
		}
		if moved {
			c.blobs.inheritAge(o.Blob, from.Blob)
			r.N += from.Len
		}
		to.BlobOff += from.Len
	}
	return r, nil
}

// checkCopies refuses a Remap whose extents are malformed or out of order, or whose blob does not
// contain as many bytes.
func (c *change) checkCopies(o *fs.Remap) error {
	copies := fs.Extent{Blob: o.Blob, BlobOff: o.BlobOff}
	end := uint64(0)
	for k := range o.From {
		e := &o.From[k]
		if e.Len == 0 || e.Len > fs.BlobMax || e.Off < end || e.Inline() && uint64(len(e.Data)) != e.Len {
			return record.Refuse(fs.ErrInvalid)
		}
		if err := posix.CheckRange(e.Off, e.Len); err != nil {
			return err
		}
		end = e.End()
		copies.Len += e.Len
	}
	if copies.Len == 0 || copies.Inline() {
		return record.Refuse(fs.ErrInvalid)
	}
	return c.blobs.CheckMapping(&copies)
}

// sameBytes reports whether an extent has the bytes that another one has in the same place of the
// file. The other one includes its range.
func sameBytes(e, other *fs.Extent) bool {
	if e.Inline() != other.Inline() {
		return false
	}
	was := other.Slice(e.Off, e.End())
	return e.Blob == was.Blob && e.BlobOff == was.BlobOff && bytes.Equal(e.Data, was.Data)
}
