package usage

import (
	"cmp"
	"slices"
	"sort"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// keptBytes returns, for those of the files that have any, the bytes that only their older versions
// have. The lengths of the extents in the history may be too much: below feature level 18, a small
// write moved a whole extent there. It needs no memory for the present extents that share no byte
// with the history.
func (c *counter) keptBytes(files numbers) (map[fs.Ino]uint64, error) {
	kept := map[fs.Ino]uint64{}
	var old, stillUsed spanSet
	for _, s := range c.snapshots {
		err := c.sweepExtents(c.history(s.ID), files, func(ino fs.Ino, e *fs.Extent) {
			if e.Inline() { // the history has its own copy of inline data
				kept[ino] += e.Len
			} else {
				old.add(spanOf(ino, e))
			}
		})
		if err != nil {
			return nil, err
		}
	}
	spans := old.joined()
	var changed []fs.Ino
	for _, s := range spans {
		changed = append(changed, s.ino)
		kept[s.ino] += s.end - s.off
	}
	err := c.sweepExtents(c.tree, sortedNumbers(changed), func(ino fs.Ino, e *fs.Extent) {
		if !e.Inline() {
			stillUsed.addOverlaps(spans, spanOf(ino, e))
		}
	})
	for _, s := range stillUsed.joined() {
		kept[s.ino] -= s.end - s.off
	}
	return kept, err
}

func (c *counter) sweepExtents(s source, files numbers, fn func(fs.Ino, *fs.Extent)) error {
	return c.sweep(s, record.KeyExtent, files, nil, func(n int, key, value []byte) error {
		e, err := record.DecodeExtent(key, value)
		if err == nil {
			fn(files.at(n), &e)
		}
		return err
	})
}

// span is a range of a blob that a file maps, or that it mapped in a snapshot.
type span struct {
	ino      fs.Ino
	blob     fs.BlobID
	off, end uint64
}

func spanOf(ino fs.Ino, e *fs.Extent) span { return span{ino, e.Blob, e.BlobOff, e.BlobOff + e.Len} }

// compareBlobs compares the files and the blobs of two spans.
func compareBlobs(a, b span) int {
	return cmp.Or(cmp.Compare(a.ino, b.ino), cmp.Compare(a.blob.Session, b.blob.Session),
		cmp.Compare(a.blob.Counter, b.blob.Counter))
}

// spanSet is a union of spans. It joins them whenever their number has doubled.
type spanSet struct {
	spans  []span
	joinAt int
}

func (s *spanSet) add(one span) {
	s.spans = append(s.spans, one)
	if len(s.spans) > s.joinAt {
		s.joinAt = 2*len(s.joined()) + 16
	}
}

// addOverlaps adds what a span has in common with the result of joined.
func (s *spanSet) addOverlaps(joined []span, one span) {
	first := sort.Search(len(joined), func(n int) bool {
		return cmp.Or(compareBlobs(joined[n], one), cmp.Compare(joined[n].end, one.off)) > 0
	})
	for _, other := range joined[first:] {
		if compareBlobs(other, one) != 0 || other.off >= one.end {
			return
		}
		s.add(span{one.ino, one.blob, max(one.off, other.off), min(one.end, other.end)})
	}
}

// joined returns sorted spans that do not overlap. They are valid until the next add.
func (s *spanSet) joined() []span {
	slices.SortFunc(s.spans, func(a, b span) int { return cmp.Or(compareBlobs(a, b), cmp.Compare(a.off, b.off)) })
	joined := s.spans[:0]
	for _, one := range s.spans {
		if k := len(joined) - 1; k >= 0 && compareBlobs(joined[k], one) == 0 && one.off <= joined[k].end {
			joined[k].end = max(joined[k].end, one.end)
		} else {
			joined = append(joined, one)
		}
	}
	s.spans = joined
	return joined
}
