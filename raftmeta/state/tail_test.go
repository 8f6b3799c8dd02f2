package state_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	growth "dfs/test/size"
	"dfs/test/tier"
)

func withTails(t *testing.T) *cluster {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.EnableQuotas{})
	c.finishScan()
	c.file(2, "a")
	c.file(3, "b")
	return c
}

func cutTo(ino fs.Ino, size uint64) *fs.Setattr {
	return &fs.Setattr{Ino: ino, Set: fs.SetSize | fs.SetTail, Size: size}
}

// sourcesOf describes where each byte of a file comes from.
func (c *cluster) sourcesOf(ino fs.Ino) string {
	list := make([][2]uint64, c.attr(ino).Size)
	for _, e := range c.extents(ino) {
		for k := range e.Len {
			list[e.Off+k] = [2]uint64{e.Blob.Counter, e.BlobOff + k}
			if e.Inline() {
				list[e.Off+k] = [2]uint64{0, uint64(e.Data[k])}
			}
		}
	}
	return fmt.Sprint(list)
}

func (c *cluster) deltaOps(from string) (text string) {
	var stream bytes.Buffer
	must.Succeed(c.t, c.view().WriteDelta(fs.DeltaRequest{From: from, To: fs.DeltaPresent, Path: "/"}, &stream))
	must.Succeed(c.t, command.ReadDeltas(&stream, func(d *command.Delta) error {
		for _, op := range d.Ops {
			if _, is := op.(*fs.Setattr); !is { // a shorter tail makes the delta repeat the attributes
				text += fmt.Sprintln(op)
			}
		}
		return nil
	}))
	return text
}

// One cluster leaves tails and frees them slowly. The other one truncates at once.
func TestTails_AreInvisible(t *testing.T) {
	tier.Slow.Test(t)
	for seed := range uint64(10) {
		lazy, plain, r := withTails(t), withTails(t), rand.New(rand.NewPCG(seed, 1))
		both := func(do func(*cluster)) { do(lazy); do(plain) }
		apply := func(op fs.Op) { both(func(c *cluster) { c.ok(op) }) }
		snapshot, id := "", fs.SnapshotID(0)
		for round := range 100 {
			ino, off, n := fs.Ino(2+r.IntN(2)), r.Uint64N(80), 1+r.Uint64N(12)
			switch r.IntN(12) {
			case 0, 1:
				lazy.ok(cutTo(ino, off/2))
				plain.ok(&fs.Setattr{Ino: ino, Set: fs.SetSize, Size: off / 2})
			case 2:
				apply(&fs.Setattr{Ino: ino, Set: fs.SetSize, Size: off})
			case 3:
				apply(&fs.Allocate{Ino: ino, Off: off, Len: n, Mode: fs.AllocateMode(r.IntN(3))})
			case 4:
				apply(&fs.Clone{Src: 5 - ino, Dst: ino, DstOff: off / 2, Len: 4 * n})
			case 5:
				apply(&fs.Clone{Src: (5 - ino).In(id), Dst: ino, Len: 100})
			case 6:
				lazy.do(&command.FreeTail{Extents: 1})
			case 7:
				snapshot, id = fmt.Sprint(round), id+1
				both(func(c *cluster) { c.do(&command.MakeSnapshot{Name: snapshot, Origin: fs.OriginManual}) })
			case 8:
				apply(&fs.Write{Ino: ino, Extents: []fs.Extent{inline(off, "ab"), inline(off+n+2, "c")}})
			default:
				both(func(c *cluster) { c.store(ino, off, c.info(uint32(n))) })
			}
			must.Succeed(t, state.Check(lazy.kv))
			show := func(c *cluster) string { return c.sourcesOf(ino) + c.deltaOps("") + c.deltaOps(snapshot) }
			if got, want := show(lazy), show(plain); got != want {
				t.Fatalf("seed %d, round %d:\n%s\nwant\n%s", seed, round, got, want)
			}
		}
		lazy.ok(cutTo(3, 0), &fs.Unlink{Parent: 1, Name: "b"})
		for must.Get(lazy.view().Reapable(3)) {
			lazy.do(&command.Reap{Inos: []fs.Ino{3}, Extents: 1})
			must.Succeed(t, state.Check(lazy.kv))
		}
		for must.Get(lazy.view().FreeingTails()) {
			lazy.do(&command.FreeTail{Extents: 1})
		}
		if got, want := lazy.attr(2), plain.attr(2); got != want {
			t.Errorf("seed %d: %+v, want %+v", seed, got, want)
		}
	}
}

func TestTail_NeedsItsLevelAndIsHiddenFromMounts(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	c.scattered(2, 3)
	c.refused(fs.CodeInvalid, cutTo(2, 0))
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.ok(cutTo(2, 0))
	if format := must.Get(c.view().InodeRecords(2))[0].Value[0]; format > 2 {
		t.Errorf("older mounts cannot read format %d", format)
	}
}

// Storage nodes ask Maps whether a mount may read bytes, and the compactor whether to copy them.
func TestMaps_LeavesOutTheTail(t *testing.T) {
	c := withTails(t)
	info := c.info(100)
	c.store(2, 0, info)
	c.ok(cutTo(2, 10))
	c.do(&command.MakeSnapshot{Name: "s", Origin: fs.OriginManual})
	for _, ino := range []fs.Ino{2, fs.Ino(2).In(1)} {
		for _, off := range []uint32{0, 1, 50} {
			if got := must.Get(c.view().Maps(ino, uint64(off), info.ID, off, 10)); got != (off == 0) {
				t.Errorf("inode %d maps 10 bytes at %d: %v", ino, off, got)
			}
		}
	}
}

func TestGrowthOverALongTail_FreesAPartWithEachAttempt(t *testing.T) {
	tier.Slow.Test(t)
	const far = 1 << 20
	for _, grow := range []fs.Op{
		&fs.Setattr{Ino: 3, Set: fs.SetSize, Size: far},
		&fs.Allocate{Ino: 3, Len: far},
		&fs.Write{Ino: 3, Extents: []fs.Extent{inline(far, "x")}},
		&fs.Clone{Src: 2, Dst: 3, DstOff: far, Len: 1},
	} {
		c := withTails(t)
		c.scattered(2, 10)
		c.scattered(3, fs.ExtentsMax+10)
		c.refused(fs.CodeTooManyExtents, cutTo(3, 0), grow)
		c.ok(cutTo(2, 1), cutTo(3, 0)) // the leader would begin with the other file
		tx := c.newTx(&fs.Link{Ino: 3, Parent: 1, Name: "once"}, grow)
		if r := c.send(tx); r.Err != fs.CodeBusy {
			t.Fatalf("%T: the reply is %+v", grow, r)
		}
		must.Succeed(t, state.Check(c.kv))
		if r := c.do(tx).Tx; r.Err != fs.CodeOK {
			t.Errorf("%T: the result is %+v", grow, r)
		}
		if list := c.extents(3); len(list) > 0 && list[0].Off < far {
			t.Errorf("%T exposes %+v", grow, list[0])
		}
	}
}

func TestSize_TruncationWithATail(t *testing.T) {
	growth.Flat(t, growth.N(100, 20_000), "extents", func(n int) growth.Costs {
		c := withTails(t)
		c.scattered(2, n)
		return growth.Costs{
			"records to truncate a huge file":   c.recordsOf(c.newTx(cutTo(2, 5))),
			"records to free 50 of its extents": c.recordsOf(&command.FreeTail{Extents: 50}),
		}
	})
}

func TestCloneFromASnapshot_IgnoresTheChangesOfItsOwnCommand(t *testing.T) {
	back := &fs.Clone{Src: fs.Ino(2).In(1), Dst: 2, Len: 10}
	for name, txs := range map[string][][]fs.Op{
		"the clone frees a tail": {{cutTo(2, 0)}, {back}},
		"after a truncation":     {{size(2, 0), back}},
		"after a write":          {{&fs.Write{Ino: 2, Extents: []fs.Extent{{Off: 3, Len: 1, Data: []byte("x")}}}, back}},
		"after another clone":    {{&fs.Clone{Src: back.Src, Dst: 2, DstOff: 5, Len: 5}, back}},
	} {
		t.Run(name, func(t *testing.T) {
			c := withTails(t)
			c.store(2, 0, c.info(10))
			want := c.sourcesOf(2)
			c.do(&command.CreateSnapshot{Name: "s"})
			for _, ops := range txs {
				c.ok(ops...)
			}
			if got := c.sourcesOf(2); got != want {
				t.Errorf("the file has the bytes %s, want %s", got, want)
			}
			must.Succeed(t, state.Check(c.kv))
		})
	}
}

func TestExtentRecords_LeaveOutTheTail(t *testing.T) {
	c := withTails(t)
	c.scattered(2, 3)
	c.ok(cutTo(2, 1))
	if list := must.Get(c.view().ExtentRecords(2, true)); len(list) != 1 {
		t.Errorf("a mount gets %d extents, want 1", len(list))
	}
}

func TestGrowthOverATail_LeavesHolesUpToItsLastByte(t *testing.T) {
	for _, op := range []fs.Op{
		&fs.Write{Ino: 2, Extents: []fs.Extent{inline(0, "x"), inline(30, "y")}},
		&fs.Clone{Src: 3, Dst: 2, DstOff: 30, Len: 1},
	} {
		c := withTails(t)
		c.store(2, 10, c.info(10))
		c.ok(put(3, 0, 1), cutTo(2, 0))
		c.ok(op)
		for _, e := range c.extents(2) {
			if !e.Inline() {
				t.Errorf("after %T, the file has its old extent %+v", op, e)
			}
		}
	}
}
