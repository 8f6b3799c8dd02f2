package posix

import (
	"fmt"
	"math"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// A truncation with fs.SetTail sets the size at once, and leaves the extents beyond it as the file's
// tail. Reads and the other rules stop at the size. See "Tails" in raftmeta/state/DESIGN.md.

// tailStepExtents is how many extents one Setattr frees.
const tailStepExtents = 4096

// ErrTailInTheWay refuses to extend a file over more of its tail than one command may free. It must
// not become the result of a transaction, because programs may know its writes as successful.
var ErrTailInTheWay = fmt.Errorf("the tail is not freed yet: %w", record.Refuse(fs.ErrBusy))

// beginTail adds all data from an offset on to the tail. The caller then sets the size to the offset.
func (ns *fileData) beginTail(i *record.Inode, from uint64) error {
	if err := ns.unmapRange(i, from, from+1, ns.NewBudget()); err != nil { // splits an extent that crosses it
		return err
	}
	if !ns.beganTail { // one scan for each command bounds its work
		if err := ns.recountUsed(i, from); err != nil {
			return err
		}
	}
	i.Tail.Exists, i.Tail.From, ns.beganTail = true, from, true
	return ns.Put(record.TailKey(i.Ino), &record.Empty{})
}

// recountUsed lowers Used to the bytes before a new tail, unless these have too many extents to count.
// FreeTail then leaves Used as mounts have cached it.
func (ns *fileData) recountUsed(i *record.Inode, tail uint64) error {
	used, extents := uint64(0), 0
	err := i.ScanExtents(ns.KV, 0, tail, func(e fs.Extent) (bool, error) {
		used, extents = used+e.Len, extents+1
		return extents <= fs.ExtentsMax, nil
	})
	if err == nil && extents <= fs.ExtentsMax {
		i.Tail.Bytes += i.Used - used
		i.Used = used
	}
	return err
}

// discountTail lowers Used to the size. That is exact unless the file has holes.
func discountTail(i *record.Inode) {
	if i.Tail.Exists && i.Used > i.Size {
		i.Tail.Bytes += i.Used - i.Size
		i.Used = i.Size
	}
}

// prepareGrowth frees the tail up to an offset. It must precede each change that raises the size.
func (ns *fileData) prepareGrowth(i *record.Inode, end uint64) error {
	if !i.Tail.Exists || end <= i.Tail.From {
		return nil
	}
	list, more, err := ns.tailExtents(i, end, ns.tailLeft)
	switch {
	case err != nil:
		return err
	case more && ns.beganTail: // the refusal undoes the truncation, so waiting would not help
		return record.Refuse(fs.ErrTooManyExtents)
	case more:
		return ErrTailInTheWay
	}
	ns.tailLeft -= len(list)
	i.Tail.From = end
	return ns.unmapTail(i, list)
}

// FreeTail frees extents of the tail, and subtracts their number from left. The inode keeps its Version.
func (ns *fileData) FreeTail(i *record.Inode, left *int) error {
	if !i.Tail.Exists {
		return nil
	}
	list, more, err := ns.tailExtents(i, math.MaxUint64, *left)
	if err != nil {
		return err
	}
	*left -= len(list)
	i.Dirty = true
	if err := ns.unmapTail(i, list); err != nil || more {
		return err
	}
	i.Tail = record.Tail{}
	return ns.KV.Delete(record.TailKey(i.Ino))
}

// shortenTail executes a Setattr that has only fs.SetTail.
func (ns *fileData) shortenTail(i *record.Inode) (OpResult, error) {
	left := min(tailStepExtents, ns.tailLeft)
	ns.tailLeft -= left
	ns.Touch(i)
	err := ns.FreeTail(i, &left)
	return OpResult{Inode: i, N: tailsOf(i)}, err
}

func tailsOf(i *record.Inode) uint64 {
	if i.Tail.Exists {
		return 1
	}
	return 0
}

// tailExtents returns at most limit extents of the tail that begin before end.
func (ns *fileData) tailExtents(i *record.Inode, end uint64, limit int) (list []fs.Extent, more bool, _ error) {
	err := record.ScanExtents(ns.KV, i.Ino, i.Tail.From, end, func(e fs.Extent) (bool, error) {
		more = len(list) >= limit
		if !more {
			list = append(list, e)
		}
		return !more, nil
	})
	return list, more, err
}

// unmapTail deletes the first extents of the tail. Used falls last, so it is never too small.
func (ns *fileData) unmapTail(i *record.Inode, list []fs.Extent) error {
	for _, e := range list {
		discounted := min(e.Len, i.Tail.Bytes)
		i.Tail.Bytes -= discounted
		i.Used += discounted
		i.Tail.From = max(i.Tail.From, e.End())
		if err := ns.UnmapExtent(i, &e); err != nil {
			return err
		}
	}
	return nil
}
