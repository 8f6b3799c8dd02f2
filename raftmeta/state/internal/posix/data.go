package posix

import (
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

func (ns *fileData) write(o *fs.Write) (OpResult, error) {
	i, err := ns.regularFile(o.Ino)
	if err != nil {
		return OpResult{}, err
	}
	if err := ns.checkExtents(o.Extents); err != nil {
		return OpResult{}, err
	}
	if len(o.Extents) > 0 {
		if err := ns.mayWrite(i, o.Extents[0].Off); err != nil {
			return OpResult{}, err
		}
		if err := ns.prepareGrowth(i, o.Extents[len(o.Extents)-1].End()); err != nil {
			return OpResult{}, err
		}
	}
	b, end := ns.NewBudget(), i.Size
	for _, e := range o.Extents {
		if err := ns.ReplaceRange(i, e, b); err != nil {
			return OpResult{}, err
		}
		end = max(end, e.End())
	}
	i.Size = end
	ns.touchWritten(i, o.Time, o.KillPriv)
	return OpResult{Inode: i}, nil
}

// checkExtents refuses extents that are malformed, out of order, or refer to missing blobs.
func (ns *fileData) checkExtents(extents []fs.Extent) error {
	end := uint64(0)
	for n := range extents {
		e := &extents[n]
		if e.Len == 0 || e.Off < end {
			return record.Refuse(fs.ErrInvalid)
		}
		if err := CheckRange(e.Off, e.Len); err != nil {
			return err
		}
		end = e.End()
		if err := ns.checkSource(e); err != nil {
			return err
		}
	}
	return nil
}

func (ns *fileData) checkSource(e *fs.Extent) error {
	if !e.Inline() {
		return ns.ledger.CheckMapping(e)
	}
	if uint64(len(e.Data)) != e.Len || e.Len > fs.TxBytesMax {
		return record.Refuse(fs.ErrInvalid)
	}
	return nil
}

// CheckRange refuses a range that ends beyond SizeMax.
func CheckRange(off, length uint64) error {
	if length > fs.SizeMax || off > fs.SizeMax-length {
		return record.Refuse(fs.ErrFileTooBig)
	}
	return nil
}

func (ns *fileData) allocate(o *fs.Allocate) (OpResult, error) {
	i, err := ns.regularFile(o.Ino)
	if err != nil {
		return OpResult{}, err
	}
	if o.Len == 0 || o.Mode > fs.AllocateZero {
		return OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	if err := CheckRange(o.Off, o.Len); err != nil {
		return OpResult{}, err
	}
	end := o.Off + o.Len
	from := i.Size // plain allocation changes no data
	if o.Mode != fs.AllocatePlain {
		from = o.Off
	}
	if err := ns.mayWrite(i, from); err != nil {
		return OpResult{}, err
	}
	if o.Mode != fs.AllocatePlain {
		if err := ns.unmapRange(i, o.Off, end, ns.NewBudget()); err != nil {
			return OpResult{}, err
		}
	}
	if o.Mode == fs.AllocatePunch {
		i.Promised -= min(i.Promised, min(end, i.Size)-min(o.Off, i.Size))
	} else if !o.KeepSize {
		if err := ns.prepareGrowth(i, end); err != nil {
			return OpResult{}, err
		}
		i.Size = max(i.Size, end)
	}
	ns.touchWritten(i, o.Time, o.KillPriv)
	return OpResult{Inode: i}, nil
}

// clone shares a range of one file with another file, or with another range of the same file; see
// fs.Clone.
func (ns *fileData) clone(o *fs.Clone) (OpResult, error) {
	src, err := ns.regularFile(o.Src)
	if err != nil {
		return OpResult{}, err
	}
	return ns.CloneFrom(ns.KV, src, o)
}

// CloneFrom is clone for a source whose extents are in r.
func (ns *fileData) CloneFrom(r record.Reader, src *record.Inode, o *fs.Clone) (OpResult, error) {
	dst, err := ns.regularFile(o.Dst)
	if err != nil {
		return OpResult{}, err
	}
	n := uint64(0)
	if o.SrcOff < src.Size {
		n = min(o.Len, src.Size-o.SrcOff)
	}
	if n == 0 {
		return OpResult{Inode: dst}, nil
	}
	if err := CheckRange(o.DstOff, n); err != nil {
		return OpResult{}, err
	}
	if src == dst && o.SrcOff < o.DstOff+n && o.DstOff < o.SrcOff+n {
		return OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	if err := ns.mayWrite(dst, o.DstOff); err != nil {
		return OpResult{}, err
	}
	if err := ns.prepareGrowth(dst, o.DstOff+n); err != nil {
		return OpResult{}, err
	}
	if err := ns.cloneRange(r, src, o.SrcOff, dst, o.DstOff, n); err != nil {
		return OpResult{}, err
	}
	dst.Size = max(dst.Size, o.DstOff+n)
	ns.touchWritten(dst, o.Time, o.KillPriv)
	return OpResult{Inode: dst, N: n}, nil
}

// extentsToClone is overlapping for the source of a clone. A scan of a snapshot costs a third of all
// that the clone of a small file does, so it first looks for one extent that has all data of the file.
func (ns *fileData) extentsToClone(r record.Reader, src *record.Inode, off, n uint64, b *budget) ([]fs.Extent, error) {
	if r != record.Reader(ns.KV) && n == src.Size && src.Used == src.Size && n <= fs.BlobMax {
		key := record.ExtentKey(src.Ino, n)
		value, err := r.Get(key)
		if err != nil {
			return nil, err
		}
		if value != nil {
			if e, err := record.DecodeExtent(key, value); err != nil || e.Off == 0 {
				return []fs.Extent{e}, cmp.Or(err, b.spend(1))
			}
		}
	}
	return overlapping(r, src, off, off+n, b)
}

// cloneRange maps the extents of n bytes of src into dst. Holes are cloned too.
func (ns *fileData) cloneRange(r record.Reader, src *record.Inode, srcOff uint64, dst *record.Inode, dstOff, n uint64) error {
	b := ns.NewBudget()
	shared, err := ns.extentsToClone(r, src, srcOff, n, b)
	if err != nil {
		return err
	}
	inline := uint64(0)
	for k, e := range shared {
		shared[k] = e.Slice(srcOff, srcOff+n)
		if e.Inline() {
			inline += shared[k].Len
		}
	}
	// Inline data is copied, so it counts like data that the transaction wrote.
	if ns.inlineLeft < inline {
		return record.Refuse(fs.ErrTooManyExtents)
	}
	ns.inlineLeft -= inline
	if err := ns.unmapRange(dst, dstOff, dstOff+n, b); err != nil {
		return err
	}
	if err := b.spend(len(shared)); err != nil {
		return err
	}
	for k, e := range shared {
		e.Off = e.Off - srcOff + dstOff
		if err := ns.mapMerged(dst, e, k == len(shared)-1); err != nil {
			return err
		}
	}
	return nil
}
