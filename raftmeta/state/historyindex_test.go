package state_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/must"
	growth "dfs/test/size"
	"dfs/test/tier"
)

func (c *cluster) snapshot(name string) {
	c.t.Helper()
	c.do(&command.MakeSnapshot{Name: name, Origin: fs.OriginManual})
}

// seekCounter counts the searches in the store. Each costs as much as many steps of a scan.
type seekCounter struct {
	state.Reader
	seeks float64
}

func (r *seekCounter) Get(key []byte) ([]byte, error) {
	r.seeks++
	return r.Reader.Get(key)
}

func (r *seekCounter) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	r.seeks++
	return r.Reader.Scan(from, to, fn)
}

func TestSize_ReadsInTheOldestSnapshot(t *testing.T) {
	growth.Flat(t, growth.N(10, 100), "snapshots", func(n int) growth.Costs {
		const unchanged, changed, deleted, busy = 2, 3, 4, 5
		c := withFiles(t, 4)
		for i := range n {
			c.snapshot(fmt.Sprint(i))
			c.ok(put(busy, 0, 5), &fs.Link{Ino: busy, Parent: 1, Name: "comes and goes"})
			c.snapshot(fmt.Sprint(i, "b"))
			c.ok(&fs.Unlink{Parent: 1, Name: "comes and goes"})
			c.do(&command.RemoveSnapshot{Name: fmt.Sprint(i, "b")})
			c.do(&command.ForgetHistory{Records: 100})
		}
		c.ok(put(changed, 0, 5), &fs.Unlink{Parent: 1, Name: "2"})
		c.do(&command.Reap{Inos: []fs.Ino{deleted}})
		costs := growth.Costs{}
		for name, ino := range map[string]fs.Ino{"an unchanged file": unchanged, "a file that has changed once": changed,
			"a deleted file": deleted, "a file that changes all the time": busy, "a directory that does so": fs.RootIno} {
			r := &seekCounter{Reader: c.kv}
			must.Get(state.NewView(r).Whole().Getattr(ino.In(1)))
			describe(state.NewView(r).Whole(), ino.In(1))
			costs["searches to read "+name+" in the oldest snapshot"] = r.seeks
		}
		return costs
	})
}

func TestSize_ListOfSnapshots(t *testing.T) {
	growth.Flat(t, growth.N(50, 5000), "changed files", func(n int) growth.Costs {
		c := withFiles(t, n)
		c.snapshot("s")
		for i := range fs.Ino(n) {
			c.ok(size(2+i, 0))
		}
		return growth.Costs{"records read to list the snapshots": c.recordsRead(func(r state.Reader) error {
			list, err := state.NewView(r).Snapshots(true)
			if err == nil && list[0].Bytes != uint64(10*n) {
				t.Errorf("the snapshot alone has %d bytes of %d files", list[0].Bytes, n)
			}
			return err
		})}
	})
}

// withImage returns a cluster in which the file 2 has n extents, one in each region.
func withImage(t *testing.T, n int) *cluster {
	c := withFiles(t, 1)
	w := &fs.Write{Ino: 2}
	for i := range uint64(n) {
		w.Extents = append(w.Extents, inline(100+i*record.RegionBytes, "old"))
	}
	c.ok(w)
	return c
}

func TestSize_DeltaOfALargeFile(t *testing.T) {
	growth.Flat(t, growth.N(40, 400), "extents", func(n int) growth.Costs {
		c := withImage(t, n)
		c.snapshot("a")
		c.ok(put(2, 100+20*record.RegionBytes, 2), put(2, 5000+30*record.RegionBytes, 2))
		return growth.Costs{"records read to mirror an overwrite and a write into a hole": c.recordsRead(func(r state.Reader) error {
			return state.NewView(r).WriteDelta(fs.DeltaRequest{From: "a", To: fs.DeltaPresent, Path: "/"}, io.Discard)
		})}
	})
}

func TestSize_SmallReadOfAnOverwrittenFileInASnapshot(t *testing.T) {
	growth.Flat(t, growth.N(40, 400), "overwritten extents", func(n int) growth.Costs {
		c := withImage(t, n)
		c.snapshot("a")
		for i := range uint64(n) {
			c.ok(put(2, 100+i*record.RegionBytes, 3))
		}
		return growth.Costs{"records read for the first extent": c.recordsRead(func(r state.Reader) error {
			_, err := state.NewView(r).Maps(fs.Ino(2).In(1), 100, fs.BlobID{}, 0, 3)
			return err
		})}
	})
}

// changeAtRandom changes the file 2, often at the border of a region.
func (c *cluster) changeAtRandom(r *rand.Rand) {
	off := uint64(1+r.IntN(12))*record.RegionBytes - 4 + uint64(r.IntN(8))
	switch r.IntN(10) {
	case 0:
		c.ok(&fs.Allocate{Ino: 2, Off: off, Len: uint64(1 + r.IntN(2*record.RegionBytes)), Mode: fs.AllocatePunch})
	case 1:
		c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize | fs.SetTail, Size: off})
	case 2, 3, 4:
		c.store(2, off, c.info(uint32(1+r.IntN(fs.BlobMax))))
	default:
		c.ok(&fs.Write{Ino: 2, Extents: []fs.Extent{inline(off, fmt.Sprint(r.IntN(1000)))}})
	}
}

func TestDelta_ByTheIndexEqualsAComparisonOfAllExtents(t *testing.T) {
	tier.Slow.Test(t)
	for seed := range uint64(20) {
		c, r := withImage(t, 10), rand.New(rand.NewPCG(seed, 3))
		var names []string
		for step := range 150 {
			switch n := r.IntN(10); {
			case n < 2:
				names = append(names, fmt.Sprint(step))
				c.snapshot(fmt.Sprint(step))
			case n == 2 && len(names) > 0:
				k := max(r.IntN(2*len(names)), len(names)) - len(names)
				if r.IntN(2) == 0 {
					k = len(names) - 1
				}
				c.do(&command.RemoveSnapshot{Name: names[k]})
				names = append(names[:k], names[k+1:]...)
			case n == 3:
				c.do(&command.ForgetHistory{Records: 1 + r.IntN(8)})
			default:
				c.changeAtRandom(r)
			}
			if len(names) > 0 {
				all := append([]string{fs.DeltaPresent}, names...)
				c.compareDeltas(names[r.IntN(len(names))], all[r.IntN(len(all))])
			}
		}
	}
}

func (c *cluster) compareDeltas(from, to string) {
	c.t.Helper()
	before, after := must.Get(c.view().InSnapshot(from)), c.view()
	if to != fs.DeltaPresent {
		after = must.Get(after.InSnapshot(to))
	}
	var got, want bytes.Buffer
	must.Succeed(c.t, c.view().WriteDelta(fs.DeltaRequest{From: from, To: to, Path: "/"}, &got),
		after.WriteDeltaAgain(before, "/", nil, &want))
	if !bytes.Equal(got.Bytes(), want.Bytes()) {
		c.t.Fatalf("the delta from %s to %s has %d bytes, and should have %d", from, to, got.Len(), want.Len())
	}
}

func TestCheck_FindsEachMissingRecordOfTheHistoryIndex(t *testing.T) {
	c := withFiles(t, 2)
	c.snapshot("s")
	c.ok(size(2, 0), &fs.Unlink{Parent: 1, Name: "1"})
	found := 0
	must.Succeed(t, c.kv.Scan(record.HistoryKey(0, nil), record.HistoryKey(1, nil), func(key, _ []byte) bool {
		found++
		damaged := c.kv.Clone()
		if must.Succeed(t, damaged.Delete(key)); state.Check(damaged) == nil {
			t.Errorf("the loss of key %x goes unnoticed", key)
		}
		return true
	}))
	if found < 5 {
		t.Errorf("the index has %d records", found)
	}
}

// The policy scan reads a removed snapshot, whose history still has values of older ones.
func TestRemovedSnapshot_ShowsItsHistoryBeforeLaterValues(t *testing.T) {
	c := withFiles(t, 1)
	c.snapshot("older")
	c.snapshot("removed")
	c.ok(size(2, 20))
	c.do(&command.RemoveSnapshot{Name: "removed"})
	c.ok(size(2, 30))
	list := must.Get(record.Snapshots(c.kv, 0))
	for n := range list {
		if i := must.Get(record.ReadInode(record.PastOf(c.kv, list[n:]), 2)); i.Size != 10 {
			t.Errorf("the file has %d bytes in snapshot %s", i.Size, list[n].Name)
		}
	}
}
