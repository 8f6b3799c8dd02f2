package replica

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// newStripes returns six nodes with stripes of 4+2, and the data blobs of each. No other blob becomes old
// enough for a code.
func newStripes(t *testing.T, count int) (w *world, stripes [][]*write) {
	w = newWorld(t, six...)
	t.Cleanup(w.close)
	m := w.newWriter()
	for range count {
		var list []*write
		for i := range 4 {
			list = append(list, written(w, m, 1, six[i], six[i+1], six[i+2])...)
		}
		striped(w, list, six...)
		stripes = append(stripes, list)
	}
	w.nodes["a"].keeper.env.CodeAfter = 1000 * time.Hour
	return w, stripes
}

// leaveRoom makes the disks so full that each has room for some blobs besides small writes.
func (w *world) leaveRoom(blobs uint64) {
	for _, n := range w.nodes {
		n.load = fs.Load{DiskTotalBytes: 1 << 30, DiskFreeBytes: space.SmallWrites.Bytes(1<<30) + blobs*blobLength}
	}
}

func (w *world) copies() (n int) {
	for _, r := range w.table() {
		n += len(r.Replicas)
	}
	return n
}

func TestUnusedBlobOfAStripe_IsFreedWhenSpaceIsShortIfTheRestCanBeCodedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*world)
		copies int
	}{
		"short":           {func(w *world) { w.code = stripe.Code{Data: 4, Parity: 2} }, 18},
		"coding is off":   {func(*world) {}, 18},
		"plenty of space": {func(w *world) { w.leaveRoom(5 << 20) }, 24},
		"no room":         {func(w *world) { w.leaveRoom(0) }, 24},
		"a node is full":  {func(w *world) { w.nodes["f"].load.ReadOnly = true }, 24},
		"too few zones":   {func(w *world) { w.setZones("xxxyyz") }, 24},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, stripes := newStripes(t, 4)
			for i, list := range stripes {
				discard(w, list[i:i+1])
			}
			w.leaveRoom(10)
			c.change(w)
			if w.roundsFor(t, 12, time.Second); w.copies() != c.copies {
				t.Errorf("%s: 12 blobs take the space of %d, want %d", name, w.copies(), c.copies)
			}
		})
	}
}

func TestDissolve_BeginsNoMoreStripesThanTheDisksHaveRoomFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, stripes := newStripes(t, 8)
		for _, list := range stripes {
			discard(w, list[:2])
		}
		w.leaveRoom(2) // 12 in all; a stripe needs 4
		for range 12 {
			w.roundsFor(t, 1, time.Second)
			if n := len(slices.DeleteFunc(w.stripes(), func(s state.StripeRecord) bool { return !s.Dissolving })); n > 3 {
				t.Fatalf("%d stripes are being dissolved", n)
			}
		}
		if w.copies() != 24 {
			t.Errorf("16 blobs take the space of %d, want 24", w.copies())
		}
	})
}

func TestRepack_HasCodedDataCodedAgainAtOnceWhenSpaceIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, stripes := newStripes(t, 1)
		w.decide(&command.RaiseLevel{Level: state.NewestLevel})
		w.catchUp()
		w.leaveRoom(10)
		m := stripes[0][0].m
		for _, n := range w.nodes {
			n.keeper.env.Repack = func(_ context.Context, list []state.MappedExtent) (uint64, error) {
				m.prepare(list[0].Off/blobLength, six[:3]).decide()
				w.catchUp()
				return blobLength, nil
			}
		}
		list, err := state.NewView(w.truth).MappedExtents(0, 0, 4)
		for i := 0; i < len(list) && err == nil; i++ {
			_, err = w.nodes["a"].keeper.encoder.Repack(t.Context(), list[i:i+1])
		}
		if err != nil || len(w.stripes()) > 0 {
			t.Fatalf("%d stripes are left; %v", len(w.stripes()), err)
		}
		if w.roundsFor(t, 4, time.Second); w.copies() != 6 {
			t.Errorf("4 blobs take the space of %d, want 6", w.copies())
		}
	})
}

// A node makes the copy of a repair live only with its next sweep, and writers may be waiting for the space.
func TestEncode_DropsTheCopiesOfADissolvedStripeWithoutWaitingForASweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, stripes := newStripes(t, 2)
		for _, list := range stripes {
			discard(w, list[:2])
		}
		w.leaveRoom(10)
		k, before := w.nodes["a"].keeper, w.stripes()
		for range 4 {
			k.encoder.Round(t.Context())
			repairFor(t, w, time.Second)
		}
		if after := w.stripes(); len(after) != 1 || after[0].ID() == before[0].ID() || after[0].ID() == before[1].ID() {
			t.Fatalf("the stripes are %+v", after)
		}
		w.round()
		w.round()
		if err := w.settled(); err != nil {
			t.Error(err)
		}
	})
}
