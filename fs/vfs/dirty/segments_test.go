package dirty

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/test/dice"
)

// TestSegments_BehaveAsAnArray compares segments with an array of bytes and a map of what is
// written.
func TestSegments_BehaveAsAnArray(t *testing.T) {
	const size = 300
	dice.Check(t, func(rt *rapid.T) {
		limit := rapid.IntRange(1, 50).Draw(rt, "max")
		var l Segments
		var want [size]byte
		var set [size]bool
		cost := int64(0)
		rt.Repeat(map[string]func(*rapid.T){
			"write": func(rt *rapid.T) {
				off := rapid.IntRange(0, size-1).Draw(rt, "off")
				p := bytes.Repeat([]byte{rapid.Byte().Draw(rt, "byte")}, rapid.IntRange(1, size-off).Draw(rt, "len"))
				grown, _ := l.Write(uint64(off), p, limit)
				cost += grown
				copy(want[off:], p)
				for i := range p {
					set[off+i] = true
				}
			},
			"cut": func(rt *rapid.T) {
				at := rapid.IntRange(0, size).Draw(rt, "at")
				cost -= l.Cut(uint64(at))
				clear(want[at:])
				clear(set[at:])
			},
			"takeFull": func(rt *rapid.T) {
				for _, s := range l.TakeFull(limit) {
					if len(s.Data) != limit {
						rt.Fatalf("a segment of %d bytes is taken for a full one", len(s.Data))
					}
					cost -= s.cost()
					clear(want[s.Off:s.End()])
					clear(set[s.Off:s.End()])
				}
			},
			"": func(rt *rapid.T) { checkSegments(rt, l, want[:], set[:], limit, cost) },
		})
	})
}

func checkSegments(rt *rapid.T, l Segments, want []byte, set []bool, limit int, cost int64) {
	for off := range set {
		if l.Has(uint64(off)) != set[off] {
			rt.Fatalf("whether there is data at %d is wrong", off)
		}
	}
	end := uint64(0)
	for _, s := range l {
		if s.Off < end || len(s.Data) == 0 || len(s.Data) > limit {
			rt.Fatalf("segment %d+%d behind %d, at most %d long", s.Off, len(s.Data), end, limit)
		}
		end = s.End()
	}
	if l.Cost() != cost {
		rt.Fatalf("the cost is %d, counted were %d", l.Cost(), cost)
	}
	got := make([]byte, len(want))
	left := l.Overlay(got, 0, []fs.Range{{From: 0, To: 100}, {From: 120, To: uint64(len(want))}})
	missing := make([]bool, len(want))
	for _, s := range left {
		for i := s.From; i < s.To; i++ {
			missing[i] = true
		}
	}
	for i := range want {
		asked := i < 100 || i >= 120
		if missing[i] != (asked && !set[i]) || asked && set[i] && got[i] != want[i] {
			rt.Fatalf("byte %d: %d, want %d (written: %v, missing: %v)", i, got[i], want[i], set[i], missing[i])
		}
	}
}

func TestSegments_SequentialWritesFillOneSegment(t *testing.T) {
	var l Segments
	full := 0
	for off := uint64(0); off < 1<<20; off += 4096 {
		if _, f := l.Write(off, make([]byte, 4096), 1<<18); f {
			full++
		}
	}
	if len(l) != 4 || full != 4 {
		t.Fatalf("%d segments, %d full", len(l), full)
	}
}

func TestRuns_CutSegmentsWithoutALoss(t *testing.T) {
	dice.Check(t, func(rt *rapid.T) {
		var l Segments
		for range rapid.IntRange(0, 20).Draw(rt, "writes") {
			l.Write(uint64(rapid.IntRange(0, 500).Draw(rt, "off")), rapid.SliceOfN(rapid.Byte(), 1, 200).Draw(rt, "data"), 100)
		}
		from := uint64(rapid.IntRange(0, 800).Draw(rt, "from"))
		span := uint64(rapid.IntRange(1, 300).Draw(rt, "span"))
		var want, got [1000]byte
		for _, s := range l {
			copy(want[s.Off:], s.Data)
		}
		clear(want[:from])
		at := from
		for _, run := range l.From(from).Runs(span, 5) {
			if len(run) == 0 || run.End()-run[0].Off > span || len(run) > 5 {
				rt.Fatalf("a run of %d segments, %d bytes", len(run), run.End())
			}
			for _, s := range run {
				if s.Off < at || len(s.Data) == 0 {
					rt.Fatalf("a piece at %d, behind one that ends at %d", s.Off, at)
				}
				at = s.End()
				copy(got[s.Off:], s.Data)
			}
		}
		if got != want {
			rt.Fatalf("got %v, want %v", got, want)
		}
	})
}
