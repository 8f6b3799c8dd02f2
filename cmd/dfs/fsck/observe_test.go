package fsck

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
)

// restless is node a. Its copy of blob 6 is away during its first lists, and back after each of them.
type restless struct {
	lister
	moves, drops uint64
}

func (r *restless) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	if r.drops < r.moves {
		r.drops++
		r.w.drop(0, 6)
		defer r.w.store(0, blob.New(id(6), []byte{6, 0}))
	}
	return r.lister.List(ctx, after, limit)
}

func (r *restless) Drops(context.Context) (uint64, error) { return r.drops, nil }

func TestCopyThatLeavesAgainAndAgain_IsNeverCalledMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for moves, want := range map[uint64]NodeReport{
			2:              {ID: "a", Copies: 9, Missing: 1},
			20:             {ID: "a", Copies: 9, Missing: 1},
			math.MaxUint64: {ID: "a", Copies: 8, Uncertain: 2},
		} {
			w := newWorld(t, 3, 10)
			w.drop(0, 3) // this one is missing
			w.nodes[0].Blobs = &restless{lister: w.nodes[0].Blobs.(lister), moves: moves}
			if got := w.check().Nodes[0]; got != want {
				t.Errorf("%d moves: got %+v, want %+v", moves, got, want)
			}
		}
	})
}

func TestNodeThatKeepsDropping_IsCheckedToTheEndAndAwaitedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, pageSize+10)
		w.drop(0, pageSize+3)
		w.nodes[0].Blobs = &restless{lister: w.nodes[0].Blobs.(lister), moves: math.MaxUint64}
		cfg, began := w.config(), time.Now()
		cfg.Patience = 10 * droppingPause
		r, err := Repair(t.Context(), cfg)
		if err != nil || r.Clean() || r.GivenUp != 0 || r.Nodes[0] != (NodeReport{ID: "a", Copies: pageSize + 8, Uncertain: 2}) {
			t.Errorf("got %+v, %v", r, err)
		}
		if took := time.Since(began); took >= 2*cfg.Patience {
			t.Errorf("it took %v", took)
		}
	})
}
