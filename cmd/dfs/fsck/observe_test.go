package fsck

import (
	"context"
	"math"
	"testing"
	"testing/synctest"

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
			math.MaxUint64: {ID: "a", Error: errKeepsDropping.Error()},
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
