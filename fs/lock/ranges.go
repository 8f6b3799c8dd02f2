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

// Set returns r with a lock of type t on [start, end], in place of earlier ones; but
// fs.LockReadAtLeast keeps write locks. It does not modify r.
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
	if t != fs.LockReadAtLeast {
		return r.replacing(start, end, Range{start, end, t})
	}
	var by Ranges
	next := start
	for _, x := range r.within(start, end) {
		if x.Type != fs.LockWrite {
			continue
		}
		if next < x.Start {
			by = append(by, Range{next, x.Start - 1, fs.LockRead})
		}
		by, next = append(by, x), x.End+1
	}
	if next <= end {
		by = append(by, Range{next, end, fs.LockRead})
	}
	return r.replacing(start, end, by...)
}

// lowering returns the edit that turns the write locks in [start, end] into read locks.
func (r Ranges) lowering(start, end uint64) edit {
	by := r.within(start, end)
	for i := range by {
		by[i].Type = fs.LockRead
	}
	return r.replacing(start, end, by...)
}

// replacing returns the edit that puts sorted ranges in place of the locks in [start, end].
func (r Ranges) replacing(start, end uint64, by ...Range) edit {
	e := r.clearing(start, end)
	e.by = slices.Insert(e.by, e.by.find(start), by...).merged()
	return e
}

// within returns a copy of the parts of r that lie in [start, end].
func (r Ranges) within(start, end uint64) (parts Ranges) {
	for i := r.find(start); i < len(r) && r[i].Start <= end; i++ {
		parts = append(parts, Range{max(r[i].Start, start), min(r[i].End, end), r[i].Type})
	}
	return parts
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

// Covers reports whether all of [start, end] is locked with type t; for fs.LockReadAtLeast, with any type.
func (r Ranges) Covers(start, end uint64, t fs.LockType) bool {
	if t == fs.LockReadAtLeast {
		for i := r.find(start); i < len(r) && r[i].Start <= start && start <= end; i++ {
			start = r[i].End + 1
		}
		return start > end
	}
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
	if _, writes := r.Conflict(start, end, fs.LockRead); !writes {
		return r, false
	}
	return r.with(r.lowering(start, end)), true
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
