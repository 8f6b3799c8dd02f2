package compact

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

// stampedStore knows which entry has written each key.
type stampedStore struct {
	*state.Memory
	index   uint64
	written map[string]uint64
}

func (s *stampedStore) Set(key, value []byte) error {
	s.written[string(key)] = s.index
	return s.Memory.Set(key, value)
}

func (s *stampedStore) ScanWrittenAfter(index uint64, from, to []byte, fn func(key, value []byte) bool) error {
	return s.Scan(from, to, func(key, value []byte) bool { return s.written[string(key)] <= index || fn(key, value) })
}

func (c *cluster) newBlob(length uint64) fs.BlobInfo {
	return fs.BlobInfo{ID: fs.BlobID{Session: c.session.ID, Counter: 1<<20 + c.index}, Length: uint32(length),
		Replicas: []fs.NodeID{"n"}}
}

func (c *cluster) remap(list []state.MappedExtent) {
	info, at := c.newBlob(sizeOf(list).bytes), uint64(0)
	var ops []fs.Op
	for _, e := range list {
		ops, at = append(ops, &fs.Remap{Ino: e.Ino, From: []fs.Extent{e.Extent}, Blob: info.ID, BlobOff: at}), at+e.Len
	}
	c.tx([]fs.BlobInfo{info}, ops...)
}

// write stores one blob with a piece of a length for each offset.
func (c *cluster) write(ino fs.Ino, length uint64, offsets ...uint64) {
	info := c.newBlob(length * uint64(len(offsets)))
	var ops []fs.Op
	for n, off := range offsets {
		ops = append(ops, &fs.Write{Ino: ino, Extents: []fs.Extent{{Off: off, Len: length, Blob: info.ID, BlobOff: uint64(n) * length}}})
	}
	c.tx([]fs.BlobInfo{info}, ops...)
}

// scattered makes a file of thousands of extents that are not worth a move.
func (c *cluster) scattered(ino fs.Ino, thousands uint64) {
	c.full(ino)
	for k := range thousands {
		offsets := make([]uint64, 1000)
		for n := range offsets {
			offsets[n] = 100 + 2*(1000*k+uint64(n))
		}
		c.write(ino, 1, offsets...)
	}
}

// catchUp runs a round as Run does, and returns how many extents it has read.
func (c *cluster) catchUp(compactor *Compactor) uint64 {
	if !compactor.isDue() {
		return 0
	}
	must.Get(compactor.roundOfChanges(c.t.Context()))
	return compactor.pass.Records
}

func TestSize_ARoundReadsNoMoreForUnchangedExtents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := func(thousands uint64) uint64 {
			c := newCluster(t, state.NewestLevel)
			c.scattered(2, thousands)
			c.scattered(3, thousands)
			compactor := c.compactor()
			c.catchUp(compactor)
			for n := range uint64(10) {
				c.write(3, 1, 50+2*n)
			}
			return c.catchUp(compactor)
		}
		if few, many := read(2), read(20); few != many || few == 0 {
			t.Errorf("after ten writes, a round reads %d of 4,000 extents, and %d of 40,000", few, many)
		}
	})
}

func TestRound_SearchesAllFilesWhenDeadBytesPayForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		c.remaps = true
		c.scattered(2, 10)
		c.write(2, 2*mib, 4*mib, 8*mib)
		c.write(2, 2*mib, 12*mib, 16*mib)
		compactor := c.compactor()
		c.catchUp(compactor)
		for n, want := range []int{0, 1} {
			c.tx(nil, &fs.Allocate{Ino: 2, Off: uint64(4+8*n) * mib, Len: 2 * mib, Mode: fs.AllocatePunch})
			c.tx(nil, &fs.Check{Ino: 2, Version: must.Get(state.NewView(c.kv).Getattr(2)).Version})
			if c.catchUp(compactor); len(c.moved) != want {
				t.Errorf("with %d MiB of dead bytes, %d blobs were made", 2*(n+1), len(c.moved))
			}
		}
	})
}

// No search of all files may help: the rest of the cluster is too large for that.
func TestImage_TakesLittleMoreThanItAndItsSnapshotsNeed(t *testing.T) {
	tier.Slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const page, pages, kept = 4096, 4096, 4
		c, random := newCluster(t, state.NewestLevel), rand.New(rand.NewPCG(1, 2))
		c.remaps = true
		c.full(2)
		for off := uint64(0); off < pages*page; off += fs.BlobMax {
			c.write(2, fs.BlobMax, off)
		}
		compactor := c.compactor()
		c.catchUp(compactor)
		compactor.changes.price = 1 << 50
		for round := range 40 {
			c.do(&command.MakeSnapshot{Name: fmt.Sprint(round), Origin: fs.OriginManual})
			if round >= kept {
				c.do(&command.RemoveSnapshot{Name: fmt.Sprint(round - kept)})
				c.do(&command.ForgetHistory{Records: 1 << 20})
			}
			for range 12 {
				var offsets []uint64
				for _, n := range random.Perm(pages)[:32] {
					offsets = append(offsets, uint64(n)*page)
				}
				c.write(2, page, offsets...)
			}
			c.catchUp(compactor)
			needed, stored := uint64(pages+min(round+1, kept)*12*32)*page, uint64(0)
			for _, b := range must.Get(state.NewView(c.kv).Blobs(fs.BlobID{}, 1<<20)) {
				if b.Needed() {
					stored += uint64(b.Length)
				}
			}
			if stored > needed*3/2 {
				t.Fatalf("round %d: the blobs have %d bytes, and at most %d are needed", round, stored, needed)
			}
		}
		must.Succeed(t, state.Check(c.kv))
	})
}

// catchUpForADay runs rounds without any change, although some may fail.
func (c *cluster) catchUpForADay(compactor *Compactor) {
	for range roundsForSkipped + 2 {
		if compactor.isDue() {
			_, _ = compactor.roundOfChanges(c.t.Context())
		}
	}
}

func TestRound_ComesBackToExtentsThatWereAnchored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		c.remaps = true
		c.scattered(2, 2)
		compactor := c.compactor()
		c.catchUp(compactor)
		c.full(3)
		for n := range uint64(8) {
			c.write(3, kib, 10+n*kib)
		}
		c.do(&command.MakeSnapshot{Name: "s", Origin: fs.OriginManual})
		c.do(&command.AnchorSnapshot{Name: "s"})
		if c.catchUp(compactor); len(c.moved) > 0 {
			t.Fatalf("anchored extents have moved: %+v", c.moved)
		}
		c.do(&command.RemoveSnapshot{Name: "s"})
		if c.catchUpForADay(compactor); len(c.moved) != 1 || compactor.isDue() {
			t.Errorf("a day after the anchor has ended, %d blobs were made; more is due: %v", len(c.moved), compactor.isDue())
		}
	})
}

func TestRound_IsNotBlockedByABlobThatCannotBeMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		c.remaps = true
		c.full(2)
		c.write(2, 2*mib, 4*mib, 8*mib)
		c.write(2, 2*mib, 12*mib, 16*mib)
		compactor := c.compactor()
		c.catchUp(compactor)
		c.sparse(3)
		c.fail = func() error {
			if c.moved[len(c.moved)-1][0].Ino == 3 {
				return fs.ErrCorrupt
			}
			return nil
		}
		c.catchUpForADay(compactor)
		c.tx(nil, &fs.Allocate{Ino: 2, Off: 4 * mib, Len: 2 * mib, Mode: fs.AllocatePunch},
			&fs.Allocate{Ino: 2, Off: 12 * mib, Len: 2 * mib, Mode: fs.AllocatePunch})
		c.catchUpForADay(compactor)
		if stats := must.Get(state.NewView(c.kv).Stats()); stats.Garbage != 2 {
			t.Errorf("%d of two half-dead blobs are garbage", stats.Garbage)
		}
	})
}
