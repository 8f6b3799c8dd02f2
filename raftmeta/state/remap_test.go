package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// remapped is a cluster with a file of 30 bytes: 10 in blob 1, 5 in the metadata, a hole, and 10 in
// blob 2. from has its extents.
func remapped(t *testing.T) (c *cluster, from []fs.Extent) {
	c = newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.file(2, "a")
	c.store(2, 0, c.info(10))
	c.ok(&fs.Write{Ino: 2, Time: 5, Extents: []fs.Extent{inline(10, "inner")}})
	c.store(2, 20, c.info(10))
	return c, c.extents(2)
}

// remap sends a Remap of inode 2 to a new blob of 100 bytes.
func (c *cluster) remap(o fs.Remap) *fs.TxResult {
	c.t.Helper()
	info := c.info(100)
	o.Ino, o.Blob = 2, info.ID
	tx := c.newTx(&o)
	tx.Blobs = []fs.BlobInfo{info}
	return c.do(tx).Tx
}

func TestRemap_MapsTheCopiesAndChangesNoAttribute(t *testing.T) {
	c, from := remapped(t)
	before := c.attr(2)
	r := c.remap(fs.Remap{From: from, BlobOff: 50})
	if r.Err != fs.CodeOK || r.Results[0].N != 25 {
		t.Fatalf("remapped %+v, want 25 bytes", r)
	}
	if got, want := spell(c.extents(2)), "0+15:3@50 20+10:3@65"; got != want {
		t.Errorf("the extents are %s, want %s", got, want)
	}
	if c.attr(2) != before {
		t.Errorf("the attributes are %+v, were %+v", c.attr(2), before)
	}
	if s := c.stats(); s.Garbage != 2 || s.LiveBytes != 25 {
		t.Errorf("the old blobs are not garbage: %+v", s)
	}
}

// The copies were made before these changes.
func TestRemap_LeavesAloneWhatHasChangedMeanwhile(t *testing.T) {
	for name, step := range map[string]struct {
		op   fs.Op
		want string
	}{
		"overwritten": {&fs.Write{Ino: 2, Time: 9, Extents: []fs.Extent{inline(3, "new")}}, "0+3:3@0 3+3:new 6+9:3@6 20+10:3@15"},
		"the same place in the metadata": {&fs.Write{Ino: 2, Time: 9, Extents: []fs.Extent{inline(10, "other")}},
			"0+10:3@0 10+5:other 20+10:3@15"},
		"truncated":     {&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 4, Time: 9}, "0+4:3@0"},
		"punched":       {&fs.Allocate{Ino: 2, Off: 2, Len: 20, Mode: fs.AllocatePunch, Time: 9}, "0+2:3@0 22+8:3@17"},
		"removed":       {&fs.Unlink{Parent: 1, Name: "a", Time: 9}, "0+15:3@0 20+10:3@15"}, // an orphan
		"moved in file": {&fs.Clone{Src: 2, SrcOff: 0, Dst: 2, DstOff: 20, Len: 10, Time: 9}, "0+15:3@0 20+10:1@0"},
		"moved in blob": {&fs.Clone{Src: 2, SrcOff: 0, Dst: 2, DstOff: 5, Len: 5, Time: 9}, "0+5:3@0 5+5:1@0 10+5:3@10 20+10:3@15"},
	} {
		c, from := remapped(t)
		c.ok(step.op)
		before := c.attr(2)
		if r := c.remap(fs.Remap{From: from}); r.Err != fs.CodeOK {
			t.Errorf("%s: %v", name, fs.FromCode(r.Err))
		}
		if got := spell(c.extents(2)); got != step.want {
			t.Errorf("%s: the extents are %s, want %s", name, got, step.want)
		}
		if c.attr(2) != before {
			t.Errorf("%s: the attributes are %+v, were %+v", name, c.attr(2), before)
		}
	}
}

func TestRemap_OfAFileThatIsGoneLeavesGarbage(t *testing.T) {
	c, from := remapped(t)
	c.ok(&fs.Unlink{Parent: 1, Name: "a", Time: 9})
	c.do(&command.Reap{Inos: []fs.Ino{2}, Extents: 100})
	if r := c.remap(fs.Remap{From: from}); r.Err != fs.CodeOK || r.Results[0] != (fs.Result{}) {
		t.Errorf("the result is %+v, want nothing", r)
	}
	if s := c.stats(); s.Garbage != 3 {
		t.Errorf("%d blobs are garbage, want 3", s.Garbage)
	}
}

func TestRemap_RefusesMalformedExtents(t *testing.T) {
	c, from := remapped(t)
	for name, o := range map[string]fs.Remap{
		"nothing":             {},
		"out of order":        {From: []fs.Extent{from[1], from[0]}},
		"overlapping":         {From: []fs.Extent{from[0], from[0].Slice(5, 10)}},
		"more than the blob":  {From: from, BlobOff: 76},
		"an empty extent":     {From: []fs.Extent{{Off: 1, Blob: from[0].Blob}}},
		"the wrong length":    {From: []fs.Extent{{Off: 10, Len: 6, Data: []byte("inner")}}},
		"far behind the end":  {From: []fs.Extent{{Off: fs.SizeMax, Len: 1, Blob: from[0].Blob}}},
		"longer than a blob":  {From: []fs.Extent{{Off: 0, Len: fs.BlobMax + 1, Blob: from[0].Blob}}},
		"a number overflows":  {From: from, BlobOff: 1<<64 - 1},
		"an offset overflows": {From: []fs.Extent{{Off: 1<<64 - 1, Len: 2, Blob: from[0].Blob}}},
	} {
		if r := c.remap(o); r.Err != fs.CodeInvalid && r.Err != fs.CodeFileTooBig {
			t.Errorf("%s: %v", name, fs.FromCode(r.Err))
		}
	}
}

func TestRemap_NeedsItsFeatureLevel(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	c.store(2, 0, c.info(10))
	if r := c.remap(fs.Remap{From: c.extents(2)}); r.Err != fs.CodeNotSupported {
		t.Errorf("at level 0: %v", fs.FromCode(r.Err))
	}
}

func TestRemap_LeavesAloneTheSamePlaceOfAnotherBlob(t *testing.T) {
	c, from := remapped(t)
	c.store(2, 0, c.info(10))
	c.remap(fs.Remap{From: from})
	if got, want := spell(c.extents(2)), "0+10:3@0 10+5:4@10 20+10:4@15"; got != want {
		t.Errorf("the extents are %s, want %s", got, want)
	}
}

func TestRemap_SkipsTheCopiesOfAnExtentThatIsGone(t *testing.T) {
	c, from := remapped(t)
	c.ok(&fs.Allocate{Ino: 2, Len: 10, Mode: fs.AllocatePunch})
	c.remap(fs.Remap{From: from})
	if got, want := spell(c.extents(2)), "10+5:3@10 20+10:3@15"; got != want {
		t.Errorf("the extents are %s, want %s", got, want)
	}
}
