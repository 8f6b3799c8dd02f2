package state_test

import (
	"testing"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/dice"
)

// A Partial learns random ranges of a file, as the cluster returns them. It must give back each range
// that it knows completely, and name the first unknown offset of the others.
func TestPartial_GivesBackTheLayoutsThatItWasTold(t *testing.T) {
	t.Parallel()
	const size = 1000
	dice.Check(t, func(rt *rapid.T) {
		var file []fs.Extent
		used := uint64(0)
		for off := uint64(0); ; {
			off += uint64(rapid.IntRange(0, 40).Draw(rt, "gap"))
			n := uint64(rapid.IntRange(1, 60).Draw(rt, "len"))
			if off+n > size {
				break
			}
			e := fs.Extent{Off: off, Len: n, Blob: fs.BlobID{Session: 1, Counter: 1 + off%3}, BlobOff: off}
			if off%2 == 0 {
				e.Blob, e.BlobOff, e.Data = fs.BlobID{}, 0, make([]byte, n)
			}
			file = append(file, e)
			off, used = off+n, used+n
		}
		a := fs.Attr{Ino: 7, Size: size, Used: used}
		p := state.NewPartial()
		var known [size]bool
		rt.Repeat(map[string]func(*rapid.T){
			"learn": func(rt *rapid.T) {
				from, to := drawRange(rt, size)
				p.LearnLayout(from, to, &fs.Layout{Attr: a, Extents: overlapping(file, from, to), Blobs: blobs()})
				for i := from; i < to; i++ {
					known[i] = true
				}
			},
			"forget": func(rt *rapid.T) {
				if rapid.IntRange(0, 9).Draw(rt, "rarely") == 0 {
					p.ForgetLayout(7)
					clear(known[:])
					if p.Len() > 0 || p.Bytes() != 0 {
						rt.Fatalf("%d records and %d bytes are left", p.Len(), p.Bytes())
					}
				}
			},
			"": func(rt *rapid.T) {
				from, to := drawRange(rt, size)
				first := from
				for first < to && known[first] {
					first++
				}
				l, unknown, ok := p.Layout(&a, from, to)
				if used == 0 {
					return
				}
				if ok != (first == to) || !ok && unknown != first {
					rt.Fatalf("Layout(%d, %d) = %v, unknown from %d; the first unknown is %d", from, to, ok, unknown, first)
				}
				if ok {
					mustHave(rt, l, overlapping(file, from, to))
				}
			},
		})
	})
}

func drawRange(rt *rapid.T, size int) (from, to uint64) {
	start := rapid.IntRange(0, size-1).Draw(rt, "from")
	return uint64(start), uint64(rapid.IntRange(start+1, size).Draw(rt, "to"))
}

func overlapping(file []fs.Extent, from, to uint64) (list []fs.Extent) {
	for _, e := range file {
		if e.End() > from && e.Off < to {
			list = append(list, e)
		}
	}
	return list
}

func blobs() (list []fs.BlobInfo) {
	for n := range uint64(3) {
		list = append(list, fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 1 + n}, Length: 1000, Replicas: []fs.NodeID{"a"}})
	}
	return list
}

func mustHave(rt *rapid.T, l *fs.Layout, want []fs.Extent) {
	if len(l.Extents) != len(want) {
		rt.Fatalf("%d extents, want %d", len(l.Extents), len(want))
	}
	has := map[fs.BlobID]bool{}
	for _, b := range l.Blobs {
		has[b.ID] = b.Length == 1000
	}
	for n, e := range l.Extents {
		if e.Off != want[n].Off || e.Len != want[n].Len || e.Blob != want[n].Blob || e.BlobOff != want[n].BlobOff ||
			len(e.Data) != len(want[n].Data) {
			rt.Fatalf("extent %+v, want %+v", e, want[n])
		}
		if !e.Inline() && !has[e.Blob] {
			rt.Fatalf("the blob %v is missing", e.Blob)
		}
	}
}

// A write behind the end is the only change of data that can be followed without a layout.
func TestPartial_ForgetsAnExtentThatItGotWithoutALayout(t *testing.T) {
	p, inode := state.NewPartial(), record.Inode{Attr: fs.Attr{Ino: 7, Type: fs.TypeRegular, Nlink: 1, Size: 10, Used: 10}}
	all := func(fs.Ino, bool) bool { return true }
	if err := p.Learn([]fs.Record{{Key: record.InodeKey(7), Value: record.Encode(&inode)}}, all); err != nil {
		t.Fatal(err)
	}
	if err := p.Follow([]fs.Op{&fs.Write{Ino: 7, Extents: []fs.Extent{{Off: 20, Len: 3, Data: []byte("old")}}}}, nil, 1); err != nil {
		t.Fatal(err)
	}
	p.ForgetLayout(7) // the leader has replaced these bytes by a hole
	a, _ := p.Attr(7)
	p.LearnLayout(10, fs.SizeMax, &fs.Layout{Attr: a})
	if l, _, ok := p.Layout(&a, 20, 23); !ok || len(l.Extents) > 0 {
		t.Errorf("the hole has the layout %+v", l)
	}
}
