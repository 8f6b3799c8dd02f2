package state

import (
	"bytes"

	"dfs/fs"
)

// budget limits how many extents an operation may touch, alone and together with the other
// operations of its command.
type budget struct {
	left    int
	command *int
}

// newBudget returns the budget of an operation that begins.
func (ns *namespace) newBudget() *budget {
	ns.budget = budget{fs.ExtentsMax, &ns.extentsLeft}
	return &ns.budget
}

func (b *budget) spend(n int) error {
	b.left -= n
	*b.command -= n
	if b.left < 0 || *b.command < 0 {
		return refuse(fs.ErrTooManyExtents)
	}
	return nil
}

// scanExtents calls fn for the extents of an inode that overlap [from, to), in rising order, until
// fn returns false.
func scanExtents(r Reader, ino fs.Ino, from, to uint64, fn func(fs.Extent) (bool, error)) error {
	first := after(extentKey(ino, from)) // the key of an extent contains its end
	last := prefixEnd(key1(keyExtent, uint64(ino)))
	return scan(r, first, last, func(key, value []byte) (bool, error) {
		e, err := decodeExtent(key, value)
		if err != nil || e.Off >= to {
			return false, err
		}
		more, err := fn(e)
		return more && e.End() < to, err // the next key may come after many deleted ones
	})
}

func decodeExtent(key, value []byte) (fs.Extent, error) {
	var r extent
	if err := decode(value, &r); err != nil {
		return fs.Extent{}, err
	}
	end, err := keyNumber(key, 9)
	if err == nil && (r.Len == 0 || r.Off >= end || end-r.Off != r.Len || r.Inline() && uint64(len(r.Data)) != r.Len) {
		err = corrupt("extent with key %x does not match its key", key)
	}
	return r.Extent, err
}

// overlapping returns the extents that overlap [from, to), without trimming them.
func (ns *namespace) overlapping(i *inode, from, to uint64, b *budget) ([]fs.Extent, error) {
	return overlapping(ns.kv, i, from, to, b)
}

func overlapping(r Reader, i *inode, from, to uint64, b *budget) ([]fs.Extent, error) {
	if from >= i.Size || from >= to || i.Used == 0 { // the common append needs no scan
		return nil, nil
	}
	var found []fs.Extent
	err := scanExtents(r, i.Ino, from, to, func(e fs.Extent) (bool, error) {
		found = append(found, e)
		return true, b.spend(1)
	})
	return found, err
}

// unmapRange unmaps [from, to). It deletes the extents inside, trims those at the edges, and splits
// an extent that reaches beyond both ends.
func (ns *namespace) unmapRange(i *inode, from, to uint64, b *budget) error {
	old, err := ns.overlapping(i, from, to, b)
	if err != nil {
		return err
	}
	return ns.cutOut(i, old, from, to)
}

// cutOut is unmapRange for callers that know the extents which overlap the range.
func (ns *namespace) cutOut(i *inode, old []fs.Extent, from, to uint64) error {
	for _, e := range old {
		if err := ns.unmapExtent(i, &e); err != nil {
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

// mapExtent stores an extent in a hole of the file. unmapExtent deletes one. Both update Used and
// the blob's live bytes.
func (ns *namespace) mapExtent(i *inode, e fs.Extent) error {
	i.Used += e.Len
	if err := ns.ledger.addReference(i, &e); err != nil {
		return err
	}
	return ns.kv.Set(extentKey(i.Ino, e.End()), encode(&extent{e}))
}

func (ns *namespace) unmapExtent(i *inode, e *fs.Extent) error {
	if i.Used < e.Len {
		return corrupt("inode %d has more mapped bytes than its Used says", i.Ino)
	}
	i.Used -= e.Len
	if err := ns.ledger.dropReference(e); err != nil {
		return err
	}
	return ns.kv.Delete(extentKey(i.Ino, e.End()))
}

// replaceRange maps e in place of the old contents of its range, and merges it with its neighbours
// where possible. The caller updates the file's size afterwards.
func (ns *namespace) replaceRange(i *inode, e fs.Extent, b *budget) error {
	if err := b.spend(1); err != nil {
		return err
	}
	old, err := ns.overlapping(i, e.Off, e.End(), b)
	if err != nil {
		return err
	}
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
func (ns *namespace) mapMerged(i *inode, e fs.Extent, beyond bool) error {
	if e.Inline() && e.Len >= ns.inlineMax { // too long for any neighbour
		return ns.mapExtent(i, e)
	}
	left, err := ns.extentEndingAt(i, e.Off)
	if err != nil {
		return err
	}
	if left != nil && ns.mergeable(left, &e) {
		if err := ns.unmapExtent(i, left); err != nil {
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
		if err := ns.unmapExtent(i, right); err != nil {
			return err
		}
		e = merge(&e, right)
	}
	return ns.mapExtent(i, e)
}

func (ns *namespace) extentEndingAt(i *inode, off uint64) (*fs.Extent, error) {
	if off == 0 || i.Used == 0 {
		return nil, nil
	}
	key := extentKey(i.Ino, off)
	value, err := ns.kv.Get(key)
	if err != nil || value == nil {
		return nil, err
	}
	e, err := decodeExtent(key, value)
	return &e, err
}

func (ns *namespace) extentStartingAt(i *inode, off uint64) (*fs.Extent, error) {
	if off >= i.Size || i.Used == 0 {
		return nil, nil
	}
	var found *fs.Extent
	err := scanExtents(ns.kv, i.Ino, off, off+1, func(e fs.Extent) (bool, error) {
		found = &e
		return false, nil
	})
	return found, err
}

// mergeable reports whether b, which starts where a ends, can be merged with a: the two are
// adjacent in the same blob, or both are inline and stay within InlineMax together.
func (ns *namespace) mergeable(a, b *fs.Extent) bool {
	if a.Inline() || b.Inline() {
		return a.Inline() && b.Inline() && a.Len+b.Len <= ns.inlineMax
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
