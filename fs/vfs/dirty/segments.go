package dirty

import (
	"sort"

	"dfs/fs"
)

// SegmentOverhead is what a segment costs besides its data, bytes. So many small segments are
// bounded, too.
const SegmentOverhead = 96

// Segment is a run of written bytes.
type Segment struct {
	Off  uint64
	Data []byte
}

// End returns the offset behind the segment.
func (s *Segment) End() uint64 { return s.Off + uint64(len(s.Data)) }

func (s *Segment) cost() int64 { return int64(len(s.Data)) + SegmentOverhead }

// Segments are sorted by offset and do not overlap.
type Segments []Segment

// Write replaces the bytes from off on by p. No segment grows beyond max bytes. Write returns by
// how much the cost has grown, and whether a segment has reached max.
func (l *Segments) Write(off uint64, p []byte, max int) (cost int64, full bool) {
	i := l.search(off)
	for len(p) > 0 {
		var n int
		if i < len(*l) && (*l)[i].Off <= off {
			n = copy((*l)[i].Data[off-(*l)[i].Off:], p)
			i++
		} else {
			gap := len(p)
			if i < len(*l) {
				gap = int(min(uint64(gap), (*l)[i].Off-off))
			}
			var grown int64
			n, grown, i = l.fill(i, off, p[:gap], max)
			cost += grown
			full = full || len((*l)[i-1].Data) >= max
		}
		off, p = off+uint64(n), p[n:]
	}
	return cost, full
}

// search returns the index of the first segment that ends behind off.
func (l *Segments) search(off uint64) int {
	return sort.Search(len(*l), func(i int) bool { return (*l)[i].End() > off })
}

// fill writes the beginning of p into the gap before segment i: it extends the segment before the
// gap, or adds a new one. It returns how many bytes it has written, their cost, and the index of
// the segment behind them.
func (l *Segments) fill(i int, off uint64, p []byte, max int) (n int, cost int64, next int) {
	if i > 0 && (*l)[i-1].End() == off && len((*l)[i-1].Data) < max {
		last := &(*l)[i-1]
		n = min(len(p), max-len(last.Data))
		last.Data = appendDoubling(last.Data, p[:n], max)
		return n, int64(n), i
	}
	n = min(len(p), max)
	*l = append(*l, Segment{})
	copy((*l)[i+1:], (*l)[i:])
	(*l)[i] = Segment{Off: off, Data: append([]byte(nil), p[:n]...)}
	return n, int64(n) + SegmentOverhead, i + 1
}

// appendDoubling is like append, but doubles the capacity. append lets a large slice grow by a
// quarter only, and would copy a stream of writes too often.
func appendDoubling(b, p []byte, max int) []byte {
	need := len(b) + len(p)
	if need > cap(b) {
		grown := make([]byte, len(b), min(max, 2*need))
		copy(grown, b)
		b = grown
	}
	return append(b, p...)
}

// Cut removes all data at or behind an offset, and returns its cost.
func (l *Segments) Cut(size uint64) (cost int64) {
	i := l.search(size)
	if i < len(*l) && (*l)[i].Off < size {
		s := &(*l)[i]
		keep := size - s.Off
		cost += int64(uint64(len(s.Data)) - keep)
		s.Data = s.Data[:keep]
		i++
	}
	cost += Segments((*l)[i:]).Cost()
	clear((*l)[i:])
	*l = (*l)[:i]
	return cost
}

// Has reports whether the byte at an offset is among the data.
func (l Segments) Has(off uint64) bool {
	i := l.search(off)
	return i < len(l) && l[i].Off <= off
}

// From returns the data at or behind an offset. It shares the memory.
func (l Segments) From(off uint64) Segments {
	l = l[l.search(off):]
	if len(l) == 0 || l[0].Off >= off {
		return l
	}
	first := Segment{off, l[0].Data[off-l[0].Off:]}
	return append(Segments{first}, l[1:]...)
}

// Runs divides l into runs. Each spans at most span bytes of the file, including holes, and has at
// most max segments.
func (l Segments) Runs(span uint64, max int) []Segments {
	var list []Segments
	var run Segments
	for _, s := range l {
		for len(s.Data) > 0 {
			if k := len(run); k > 0 && (k == max || s.Off-run[0].Off >= span) {
				list, run = append(list, run), nil
			}
			start := s.Off
			if len(run) > 0 {
				start = run[0].Off
			}
			n := min(uint64(len(s.Data)), span-(s.Off-start))
			run = append(run, Segment{s.Off, s.Data[:n:n]})
			s = Segment{s.Off + n, s.Data[n:]}
		}
	}
	if len(run) > 0 {
		list = append(list, run)
	}
	return list
}

// TakeAll removes and returns all segments. Its parameter is there for symmetry with TakeFull.
func (l *Segments) TakeAll(int) Segments {
	all := *l
	*l = nil
	return all
}

// TakeFull removes and returns the segments that have reached max bytes.
func (l *Segments) TakeFull(max int) Segments {
	var full Segments
	rest := (*l)[:0]
	for _, s := range *l {
		if len(s.Data) >= max {
			full = append(full, s)
		} else {
			rest = append(rest, s)
		}
	}
	clear((*l)[len(rest):])
	*l = rest
	return full
}

// End returns the offset behind the last segment, 0 if there is none.
func (l Segments) End() uint64 {
	if len(l) == 0 {
		return 0
	}
	return l[len(l)-1].End()
}

// Cost returns how much memory the segments take, bytes.
func (l Segments) Cost() (n int64) {
	for i := range l {
		n += l[i].cost()
	}
	return n
}

// Bytes returns how much data the segments have.
func (l Segments) Bytes() (n int64) {
	for i := range l {
		n += int64(len(l[i].Data))
	}
	return n
}

// Overlay copies data to p, which is the file from off on, as far as it lies within some ranges. It
// returns the parts of the ranges for which there is no data.
func (l Segments) Overlay(p []byte, off uint64, ranges []fs.Range) []fs.Range {
	if len(l) == 0 {
		return ranges
	}
	var left []fs.Range
	for _, s := range ranges {
		for i := l.search(s.From); i < len(l) && l[i].Off < s.To; i++ {
			from, to := max(s.From, l[i].Off), min(s.To, l[i].End())
			if from > s.From {
				left = append(left, fs.Range{From: s.From, To: from})
			}
			copy(p[from-off:to-off], l[i].Data[from-l[i].Off:])
			s.From = to
		}
		if s.From < s.To {
			left = append(left, s)
		}
	}
	return left
}
