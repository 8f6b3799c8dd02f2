package compact

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/size"
)

func TestRelieve_ReportsTheProgressAndTheEndOfASearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		for ino := range fs.Ino(pageExtents + 1) {
			c.full(2 + ino)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var notes []bool
		cfg := Config{Meta: c, NoteSearch: func(ended bool) { notes = append(notes, ended) }}
		New(cfg).Relieve(ctx, func() (bool, bool) { return true, true })
		if !slices.Equal(notes, []bool{false, true}) {
			t.Errorf("it has reported %v", notes)
		}
	})
}

// A writer keeps making a few cheap dead bytes, while most dead bytes are in blobs that are dear to copy.
func TestSize_DeadBytesPayForTheirSearch(t *testing.T) {
	size.Flat(t, size.N(100, 1900), "files", func(n int) (costs size.Costs) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, state.NewestLevel)
			for ino := fs.Ino(2); ino < fs.Ino(2+n); ino++ {
				c.full(ino)
				info := fs.BlobInfo{ID: fs.BlobID{Session: c.session.ID, Counter: 1<<32 + uint64(ino)}, Length: 4096,
					Replicas: []fs.NodeID{"n"}}
				if ino > 2 {
					c.tx([]fs.BlobInfo{info}, &fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 4000, Blob: info.ID}}})
				}
			}
			c.tx(nil, &fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 1})
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			compactor, searches, freed := c.compactor(), 0, uint64(0)
			compactor.cfg.Logger = slog.New(slog.DiscardHandler)
			compactor.cfg.NoteSearch = func(ended bool) {
				if ended {
					searches++
				}
				if searches == 4 {
					cancel()
				}
			}
			compactor.Relieve(ctx, func() (bool, bool) { return true, true })
			for _, e := range slices.Concat(c.moved...) { // this Repack leaves all as it is
				freed += uint64(e.Stored.Length) - e.Len
			}
			costs = size.Costs{"extents searched for each KiB freed on full disks": float64(searches*n<<10) / float64(freed)}
		})
		return costs
	})
}

func TestRelieve_MovesWhatASnapshotFromBeforeTheUpgradeHas(t *testing.T) {
	c := newCluster(t, state.LevelMovedHistory-1)
	c.sparse(2)
	c.do(&command.MakeSnapshot{Name: "s", Origin: fs.OriginHourly})
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	if moved, err := c.round(); moved != 0 || err != nil {
		t.Errorf("a regular round has moved %d bytes: %v", moved, err)
	}
	r := relief{Compactor: c.compactor(), need: func() (bool, bool) { return true, true }, share: cheapShare,
		dead: map[uint64]uint64{}}
	if moved, err := r.round(t.Context()); moved != 1 || err != nil {
		t.Errorf("on full disks, %d bytes have moved: %v", moved, err)
	}
}
