package state_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/dice"
	"dfs/test/must"
	"dfs/test/tier"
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

func TestPartial_TakesNoDataForAHoleAfterAReplyThatDoesNotFit(t *testing.T) {
	a, known := fs.Attr{Ino: 7, Size: 100, Used: 100}, blobs()
	for name, e := range map[string]fs.Extent{
		"a shorter extent": {Off: 40, Len: 10, Blob: known[1].ID},
		"a missing blob":   {Len: 100, Blob: fs.BlobID{Session: 9, Counter: 9}},
	} {
		p := state.NewPartial()
		p.LearnLayout(0, 100, &fs.Layout{Attr: a, Extents: []fs.Extent{{Len: 100, Blob: known[0].ID}}, Blobs: known})
		p.LearnLayout(40, 50, &fs.Layout{Attr: a, Extents: []fs.Extent{e}, Blobs: known})
		if l, _, ok := p.Layout(&a, 0, 10); ok {
			t.Errorf("after %s, the first bytes have the extents %+v", name, l.Extents)
		}
	}
}

// A storage node must have reached the index of a layout before it can check a read.
func TestPartial_FollowsAWriteToAFileThatItKnowsInPart(t *testing.T) {
	c := grove(t)
	c.store(10, 0, c.info(10))
	c.store(10, 10, c.info(10))
	p, a := state.NewPartial(), c.attr(10)
	learnRecords(t, p, c.bundleOf(10)[:1])
	first := must.Get(c.view().Layout(10, 0, 10))
	wantIndex := func(index uint64) {
		t.Helper()
		if l, _, ok := p.Layout(&a, 0, 10); !ok || l.Index != index {
			t.Errorf("the layout is %+v, want the index %d", l, index)
		}
	}
	for _, first.Index = range []uint64{5, 4} {
		p.LearnLayout(0, 10, first)
		wantIndex(5)
	}
	must.Succeed(t, p.FollowData(put(10, 2, 2), nil, 6))
	wantIndex(6)
	if l, _, ok := p.Layout(&a, 10, 20); ok {
		t.Errorf("the unknown range has the extents %+v", l.Extents)
	}
}

// Compaction moves data to other blobs, and keeps the Version.
func TestPartial_KeepsItsLayoutWhenALeaseBringsAnOlderOne(t *testing.T) {
	c := grove(t)
	c.store(10, 0, c.info(10))
	p, a, moved := c.partialOf(10), c.attr(10), c.info(10)
	p.LearnLayout(0, 10, &fs.Layout{Attr: a, Extents: []fs.Extent{{Len: 10, Blob: moved.ID}}, Blobs: []fs.BlobInfo{moved}})
	learnRecords(t, p, c.bundleOf(10))
	if l, _, ok := p.Layout(&a, 0, 10); !ok || l.Extents[0].Blob != moved.ID {
		t.Errorf("the layout is %+v, want blob %v", l, moved.ID)
	}
}

func TestPartial_TakesNoEvictedExtentForAHole(t *testing.T) {
	tier.Slow.Test(t)
	const page, pagesKept = 2 * fs.LayoutMax, 16 // every other byte is a hole
	p, a := state.NewPartial(), fs.Attr{Ino: 7, Size: 100 * page, Used: 50 * page}
	learnPage := func(n uint64) {
		l := &fs.Layout{Attr: a}
		for off := n * page; off < (n+1)*page; off += 2 {
			l.Extents = append(l.Extents, inline(off, "x"))
		}
		p.LearnLayout(n*page, (n+1)*page, l)
	}
	wantUnknown := func(off uint64) {
		t.Helper()
		if l, _, ok := p.Layout(&a, off, off+1); ok {
			t.Errorf("byte %d has the extents %+v", off, l.Extents)
		}
	}
	for n := range uint64(pagesKept + 1) {
		learnPage(n)
	}
	wantUnknown(0)
	wantUnknown(page)

	// This extent begins before the offset at which the eviction continues.
	p.LearnLayout(page, page+2, &fs.Layout{Attr: a, Extents: []fs.Extent{inline(page, "xy")}})
	learnPage(pagesKept + 1)
	wantUnknown(page)
}

func TestPartial_TakesNoPartOfALayoutForTheWhole(t *testing.T) {
	c := withTails(t)
	c.scattered(2, fs.LayoutMax+1)
	p, a := c.partialOf(2), c.attr(2)
	if list := must.Get(c.view().ExtentRecords(2, true)); len(list) > 0 {
		t.Errorf("a lease brings %d of the extents", len(list))
	}
	first := must.Get(c.view().Layout(2, 0, a.Size))
	p.LearnLayout(0, a.Size, first)
	if l, _, ok := p.Layout(&a, first.More, a.Size); ok {
		t.Errorf("the rest of the file is known to have %v", l.Extents)
	}
	rest := must.Get(c.view().Layout(2, first.More, a.Size))
	p.LearnLayout(first.More, a.Size, rest)
	if l, _, ok := p.Layout(&a, 0, a.Size); !ok || l.More == 0 || l.More > rest.Extents[0].Off {
		t.Errorf("the layout does not continue with the extent at %d", rest.Extents[0].Off)
	}
}

func TestPartial_TakesNothingForAHoleThatAShorterExtentLeaves(t *testing.T) {
	for _, off := range []uint64{0, 5} {
		c := withTails(t)
		b := c.info(10)
		c.store(2, 0, b)
		p, a := c.partialOf(2), c.attr(2)
		p.LearnLayout(0, 10, must.Get(c.view().Layout(2, 0, 10)))
		half := fs.Extent{Off: off, Len: 5, Blob: b.ID, BlobOff: off}
		p.LearnLayout(off, off+5, &fs.Layout{Attr: a, Extents: []fs.Extent{half}, Blobs: []fs.BlobInfo{b}})
		if l, _, ok := p.Layout(&a, 5-off, 10-off); ok && len(l.Extents) == 0 {
			t.Errorf("the bytes at %d are a hole", 5-off)
		}
	}
}

func TestPartial_LearnsWhereABlobHasMoved(t *testing.T) {
	c := withTails(t)
	c.store(2, 0, c.info(10))
	p, l := c.partialOf(2), must.Get(c.view().Layout(2, 0, 10))
	p.LearnLayout(0, 10, l)
	l.Blobs[0].Replicas = []fs.NodeID{"n4"}
	p.LearnLayout(0, 10, l)
	if got, _, ok := p.Layout(&l.Attr, 0, 10); !ok || !slices.Equal(got.Blobs[0].Replicas, l.Blobs[0].Replicas) {
		t.Errorf("the layout is %+v", got)
	}
}
