package fs

import (
	"cmp"
	"slices"
)

// Extent maps a range of a file to its bytes. The bytes are in a blob or, for small writes, in Data
// itself (an inline extent). Extents of one file never overlap. A range without an extent is a
// hole, which reads as zeros.
type Extent struct {
	Off     uint64 // offset in the file, bytes
	Len     uint64 // bytes, > 0
	Blob    BlobID // zero for an inline extent
	BlobOff uint64 // offset in the blob, bytes
	Data    []byte // the Len bytes of an inline extent, nil otherwise; never modified
}

// End is the offset of the first byte after the extent.
func (e *Extent) End() uint64 { return e.Off + e.Len }

// Inline reports whether the extent contains its own bytes.
func (e *Extent) Inline() bool { return e.Blob.IsZero() }

// Slice returns the part of e within [from, to). That range must overlap e.
func (e *Extent) Slice(from, to uint64) Extent {
	from, to = max(from, e.Off), min(to, e.End())
	s := Extent{Off: from, Len: to - from, Blob: e.Blob}
	if e.Inline() {
		s.Data = e.Data[from-e.Off : to-e.Off]
	} else {
		s.BlobOff = e.BlobOff + (from - e.Off)
	}
	return s
}

// BlobInfo is a blob's record in the metadata.
type BlobInfo struct {
	ID       BlobID
	Length   uint32   // bytes, 1 … BlobMax
	Sum      uint32   // root checksum; see blob.Sums
	Replicas []NodeID // nodes that store the blob, in no order
	// WantedClass is the class of disks that should have the blob; "": any, or unknown. It follows
	// from the blob's policy and age, and is only a hint for choosing nodes and disks.
	WantedClass string `json:"-"`
}

// Layout says where the bytes of a range of a file are stored.
type Layout struct {
	Attr    Attr
	Extents []Extent   // by rising offset; the first and the last may extend beyond the range
	Blobs   []BlobInfo // one for each blob that Extents refer to
	// More is 0 if the reply is complete. Otherwise the reply was cut, after LayoutMax extents at the
	// latest, and More is the offset at which to continue.
	More uint64
	// Index is the Raft index of the state that the reply was read from; see blob.FileRef.
	Index uint64
}

// Range is the range [From, To) of a file, bytes.
type Range struct{ From, To uint64 }

// JoinRanges sorts ranges, and joins those that overlap or touch. It reuses the list.
func JoinRanges(list []Range) []Range {
	slices.SortFunc(list, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	joined := list[:0]
	for _, r := range list {
		if k := len(joined) - 1; k >= 0 && r.From <= joined[k].To {
			joined[k].To = max(joined[k].To, r.To)
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}
