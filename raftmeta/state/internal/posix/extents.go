package posix

import (
	"bytes"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

type fileData struct {
	inodeCache
	InlineMax   uint64 // up to this length inline extents are merged, bytes
	ExtentsLeft int    // extents that the operations may still touch
	inlineLeft  uint64 // bytes of inline data that they may still clone
	tailLeft    int    // extents of tails that they may still free
	beganTail   bool   // one of them has left a tail
	budget      budget // of the current operation
}

// budget limits how many extents an operation may touch, alone and together with the other
// operations of its command.
type budget struct {
	left    int
	command *int
}

func (ns *fileData) NewBudget() *budget {
	ns.budget = budget{fs.ExtentsMax, &ns.ExtentsLeft}
	return &ns.budget
}

func (b *budget) spend(n int) error {
	b.left -= n
	*b.command -= n
	if b.left < 0 || *b.command < 0 {
		return record.Refuse(fs.ErrTooManyExtents)
	}
	return nil
}

// Overlapping returns the extents that overlap [from, to), without trimming them.
func (ns *fileData) Overlapping(i *record.Inode, from, to uint64, b *budget) ([]fs.Extent, error) {
	return overlapping(ns.KV, i, from, to, b)
}

func overlapping(r record.Reader, i *record.Inode, from, to uint64, b *budget) ([]fs.Extent, error) {
	if from >= i.Size || from >= to || i.Used == 0 { // the common append needs no scan
		return nil, nil
	}
	var found []fs.Extent
	err := i.ScanExtents(r, from, to, func(e fs.Extent) (bool, error) {
		found = append(found, e)
		return true, b.spend(1)
	})
	return found, err
}

// unmapRange unmaps [from, to). It deletes the extents inside, trims those at the edges, and splits
// an extent that reaches beyond both ends.
func (ns *fileData) unmapRange(i *record.Inode, from, to uint64, b *budget) error {
	old, err := ns.Overlapping(i, from, to, b)
	if err != nil {
		return err
	}
	return ns.cutOut(i, old, from, to)
}

// cutOut is unmapRange for callers that know the extents which overlap the range.
func (ns *fileData) cutOut(i *record.Inode, old []fs.Extent, from, to uint64) error {
	for _, e := range old {
		if err := ns.UnmapExtent(i, &e); err != nil {
			return err
		}
		if e.Off < from {
			if err := ns.mapExtent(i, e.Slice(e.Off, from)); err != nil {
				return err
			}
		}
		if e.End() > to {
			if err := ns.mapExtent(i, e.Slice(to, e.End())); err != nil {
				return err
			}
		}
	}
	return nil
}

// mapExtent stores an extent in a hole of the file. UnmapExtent deletes one. Both update Used and
// the blob's live bytes.
func (ns *fileData) mapExtent(i *record.Inode, e fs.Extent) error {
	i.Used += e.Len
	if err := ns.ledger.AddReference(i, &e); err != nil {
		return err
	}
	return ns.Put(record.ExtentKey(i.Ino, e.End()), &record.Extent{Extent: e})
}

func (ns *fileData) UnmapExtent(i *record.Inode, e *fs.Extent) error {
	if i.Used < e.Len {
		return record.Corrupt("inode %d has more mapped bytes than its Used says", i.Ino)
	}
	i.Used -= e.Len
	if err := ns.ledger.DropReference(e); err != nil {
		return err
	}
	return ns.KV.Delete(record.ExtentKey(i.Ino, e.End()))
}

// ReplaceRange maps e in place of the old contents of its range, and merges it with its neighbours
// where possible. The caller updates the file's size afterwards.
func (ns *fileData) ReplaceRange(i *record.Inode, e fs.Extent, b *budget) error {
	if err := b.spend(1); err != nil {
		return err
	}
	old, err := ns.Overlapping(i, e.Off, e.End(), b)
	if err != nil {
		return err
	}
	return ns.replace(i, e, old)
}

// ReplaceWithin is ReplaceRange for a range within the extent old. It saves the search, and spends
// the same budget.
func (ns *fileData) ReplaceWithin(i *record.Inode, e, old fs.Extent, b *budget) error {
	if err := b.spend(2); err != nil {
		return err
	}
	return ns.replace(i, e, []fs.Extent{old})
}

func (ns *fileData) replace(i *record.Inode, e fs.Extent, old []fs.Extent) error {
	if err := ns.cutOut(i, old, e.Off, e.End()); err != nil {
		return err
	}
	if k := len(old) - 1; k >= 0 && old[k].End() > e.End() { // then the right neighbour is known
		right := old[k].Slice(e.End(), old[k].End())
		return ns.mapMerged(i, e, ns.mergeable(&e, &right))
	}
	return ns.mapMerged(i, e, true)
}

// mapMerged maps e into a hole and merges it with its neighbours where possible. Callers pass false
// for beyond if no extent follows that e could be merged with. That saves a search.
func (ns *fileData) mapMerged(i *record.Inode, e fs.Extent, beyond bool) error {
	if e.Inline() && e.Len >= ns.InlineMax { // too long for any neighbour
		return ns.mapExtent(i, e)
	}
	left, err := ns.extentEndingAt(i, e.Off)
	if err != nil {
		return err
	}
	if left != nil && ns.mergeable(left, &e) {
		if err := ns.UnmapExtent(i, left); err != nil {
			return err
		}
		e = merge(left, &e)
	}
	if !beyond {
		return ns.mapExtent(i, e)
	}
	right, err := ns.extentStartingAt(i, e.End())
	if err != nil {
		return err
	}
	if right != nil && ns.mergeable(&e, right) {
		if err := ns.UnmapExtent(i, right); err != nil {
			return err
		}
		e = merge(&e, right)
	}
	return ns.mapExtent(i, e)
}

func (ns *fileData) extentEndingAt(i *record.Inode, off uint64) (*fs.Extent, error) {
	if off == 0 || i.Used == 0 {
		return nil, nil
	}
	key := record.ExtentKey(i.Ino, off)
	value, err := ns.KV.Get(key)
	if err != nil || value == nil {
		return nil, err
	}
	e, err := record.DecodeExtent(key, value)
	return &e, err
}

func (ns *fileData) extentStartingAt(i *record.Inode, off uint64) (*fs.Extent, error) {
	if off >= i.Size || i.Used == 0 {
		return nil, nil
	}
	var found *fs.Extent
	err := i.ScanExtents(ns.KV, off, off+1, func(e fs.Extent) (bool, error) {
		found = &e
		return false, nil
	})
	return found, err
}

// mergeable reports whether b, which starts where a ends, can be merged with a: the two are
// adjacent in the same blob, or both are inline and stay within InlineMax together.
func (ns *fileData) mergeable(a, b *fs.Extent) bool {
	if a.Inline() || b.Inline() {
		return a.Inline() && b.Inline() && a.Len+b.Len <= ns.InlineMax
	}
	return a.Blob == b.Blob && a.BlobOff+a.Len == b.BlobOff
}

func merge(a, b *fs.Extent) fs.Extent {
	e := *a
	e.Len += b.Len
	if a.Inline() {
		e.Data = bytes.Join([][]byte{a.Data, b.Data}, nil)
	}
	return e
}
