package lock

import (
	"slices"
	"sort"

	"dfs/fs"
)

// Range is a lock on the bytes Start to End, both included.
type Range struct {
	Start, End uint64
	Type       fs.LockType
}

// Ranges is the locks of one owner on one inode. Invariant: they are sorted and do not overlap, and
// adjacent ones have different types.
type Ranges []Range

// Set returns r with a lock of type t on [start, end], in place of earlier ones. It does not modify
// r.
func (r Ranges) Set(start, end uint64, t fs.LockType) Ranges {
	return r.with(r.setting(start, end, t))
}

// Clear returns r without locks in [start, end]. It does not modify r.
func (r Ranges) Clear(start, end uint64) Ranges { return r.with(r.clearing(start, end)) }

// edit replaces the elements from to to, exclusive, of a Ranges.
type edit struct {
	from, to int
	by       Ranges
}

func (e edit) growth() int { return len(e.by) - (e.to - e.from) }

func (r Ranges) with(e edit) Ranges { return slices.Concat(r[:e.from], e.by, r[e.to:]) }

// find returns the index of the first range that ends at or after an offset.
func (r Ranges) find(offset uint64) int {
	return sort.Search(len(r), func(i int) bool { return r[i].End >= offset })
}

// clearing returns the edit that unlocks [start, end]. It includes the neighbours, which setting
// may have to join.
func (r Ranges) clearing(start, end uint64) edit {
	e := edit{from: max(r.find(start)-1, 0), to: min(r.find(end)+2, len(r))}
	for _, x := range r[e.from:e.to] {
		if x.Start < start {
			e.by = append(e.by, Range{x.Start, min(x.End, start-1), x.Type})
		}
		if x.End > end {
			e.by = append(e.by, Range{max(x.Start, end+1), x.End, x.Type})
		}
	}
	return e
}

// setting returns the edit that locks [start, end].
func (r Ranges) setting(start, end uint64, t fs.LockType) edit {
	e := r.clearing(start, end)
	e.by = slices.Insert(e.by, e.by.find(start), Range{start, end, t}).merged()
	return e
}

// merged joins adjacent ranges of the same type.
func (r Ranges) merged() Ranges {
	out := r[:0]
	for _, x := range r {
		if n := len(out); n > 0 && out[n-1].Type == x.Type && out[n-1].End+1 == x.Start {
			out[n-1].End = x.End
			continue
		}
		out = append(out, x)
	}
	return out
}

// Covers reports whether all of [start, end] is locked with type t.
func (r Ranges) Covers(start, end uint64, t fs.LockType) bool {
	i := r.find(end) // adjacent ranges differ in type, so one range must cover everything
	return i < len(r) && r[i].Type == t && r[i].Start <= start
}

// Overlaps reports whether any byte in [start, end] is locked.
func (r Ranges) Overlaps(start, end uint64) bool {
	_, ok := r.Conflict(start, end, fs.LockWrite)
	return ok
}

// Lowered returns r with read locks instead of write locks in [start, end], and whether there were
// any.
func (r Ranges) Lowered(start, end uint64) (Ranges, bool) {
	out, less := r, false
	for _, x := range r {
		if x.Type == fs.LockWrite && x.Start <= end && start <= x.End {
			out, less = out.Set(max(x.Start, start), min(x.End, end), fs.LockRead), true
		}
	}
	return out, less
}

// Conflict returns the first lock in r that conflicts with another owner's lock of type t on
// [start, end].
func (r Ranges) Conflict(start, end uint64, t fs.LockType) (Range, bool) {
	for i := r.find(start); i < len(r) && r[i].Start <= end; i++ {
		if r[i].Type == fs.LockWrite || t == fs.LockWrite {
			return r[i], true
		}
	}
	return Range{}, false
}
