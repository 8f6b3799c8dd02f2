package compact

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

type packedCluster struct {
	*cluster
	hasRoom func() bool
}

func newPackedCluster(t *testing.T) (*packedCluster, *Packer) {
	c := &packedCluster{cluster: newCluster(t, state.NewestLevel), hasRoom: func() bool { return true }}
	files := func(context.Context) (Files, error) { return c, nil }
	return c, NewPacker(Config{Meta: c, Files: files}, func(context.Context) bool { return c.hasRoom() })
}

func (c *packedCluster) small(ino fs.Ino, length int) {
	c.tx(nil, &fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular},
		&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: uint64(length), Data: make([]byte, length)}}})
}

// takeMoved returns the files that were passed to Repack since the last call.
func (c *packedCluster) takeMoved() (files []fs.Ino) {
	for _, e := range slices.Concat(c.moved...) {
		files = append(files, e.Ino)
	}
	c.moved = nil
	return files
}

func TestPacker_MovesSmallFilesTogetherAndLooksOnlyAtNewOnes(t *testing.T) {
	c, p := newPackedCluster(t)
	c.small(2, 2000)
	c.small(3, packedMin-1)
	c.full(4)
	c.small(5, packedMin)
	if moved := must.Get(p.Round(t.Context())); moved != 2000+packedMin || len(c.moved) != 1 {
		t.Errorf("%d bytes were moved into %d blobs", moved, len(c.moved))
	}
	c.takeMoved()
	c.small(6, 2000)
	must.Get(p.Round(t.Context()))
	if got := c.takeMoved(); !slices.Equal(got, []fs.Ino{6}) {
		t.Errorf("the second round has moved the files %v", got)
	}
}

func TestPacker_ForgetsNoFileWhenARoundEndsEarly(t *testing.T) {
	const files = 2 * pageExtents
	for name, disturb := range map[string]func(c *packedCluster){
		"a blob fails":      func(c *packedCluster) { c.fail = func() error { return errors.New("no node") } },
		"space runs out":    func(c *packedCluster) { c.hasRoom = func() bool { return len(c.moved) < 2 } },
		"the node resigns":  func(c *packedCluster) { c.paused = func() { c.follows = len(c.moved) > 0 } },
		"there is no space": func(c *packedCluster) { c.hasRoom = func() bool { return false } },
	} {
		synctest.Test(t, func(t *testing.T) {
			c, p := newPackedCluster(t)
			for ino := range fs.Ino(files) {
				c.small(2+ino, 4096)
			}
			disturb(c)
			if moved, _ := p.Round(t.Context()); moved == files*4096 {
				t.Fatalf("%s: everything was moved", name)
			}
			c.takeMoved() // the fake moves nothing, so a complete round has all files
			c.fail, c.hasRoom, c.paused, c.follows = func() error { return nil }, func() bool { return true }, nil, false
			must.Get(p.Round(t.Context()))
			must.Get(p.Round(t.Context()))
			if got := slices.Compact(slices.Sorted(slices.Values(c.takeMoved()))); len(got) != files {
				t.Errorf("%s: later rounds have moved %d of %d files", name, len(got), files)
			}
		})
	}
}
