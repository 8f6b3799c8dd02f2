package replica

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"

	"dfs/blob"
	"dfs/blob/memstore"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/tier"
)

// everyStep runs a scenario that passes every failpoint: blobs are staged through a Set, committed,
// aborted, surplus, under-replicated, lost, damaged, and garbage. fault may interrupt each step.
func everyStep(t *testing.T, from metadataAt, fault func(step string) error) {
	w := newWorldWith(t, from, "a", "b", "c", "d")
	defer w.close()
	var mu sync.Mutex
	w.at = func(step string) error {
		mu.Lock()
		defer mu.Unlock()
		return fault(step)
	}
	w.code = stripe.Code{Data: 2, Parity: 1}
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	ctx, m := context.Background(), w.newWriter()
	put := func(slot uint64, on ...fs.NodeID) *write {
		p := m.prepare(slot, on)
		if len(on) == 0 {
			p.voters, _ = w.nodes["a"].set.Stage(ctx, blob.Tx{ID: p.tx, Epoch: m.session.Epoch}, blobOf(p.id))
		}
		if len(p.voters) >= 2 {
			p.decide() // or not decided, as when the coordinator has died
		}
		return p
	}
	put(0)
	old := put(1)
	_, _ = w.nodes["a"].set.Get(ctx, new(blobOf(old.id).Info(old.voters)), 0, 1) // a failpoint may end it
	m.prepare(2, w.ids).abort()
	lost := put(3, "a", "b", "c")
	put(4, "c", "d")
	w.catchUp()
	for _, id := range w.ids {
		_ = w.nodes[id].keeper.settler.Sweep(ctx) // a failpoint may end it, here and below
	}
	_ = w.nodes["b"].disk.Delete(ctx, []fs.BlobID{lost.id})
	discard(w, []*write{old})
	full := w.nodes["a"].disk
	w.nodes["a"].disk, w.nodes["a"].keeper.env.Store = full, &fullStore{full}
	_ = full.Delete(ctx, []fs.BlobID{lost.id})
	stray := m.prepare(5, []fs.NodeID{"d"})
	_ = w.nodes["d"].disk.Commit(ctx, []fs.BlobID{stray.id})
	for range 2 {
		for _, id := range w.ids {
			w.catchUp() // a node heals no missing copy by old metadata
			_ = w.nodes[id].keeper.inspectAndScrub(ctx)
		}
		w.nodes["a"].keeper.collector.Round(ctx)
		w.nodes["a"].keeper.repairer.Round(ctx)
	}
	w.nodes["a"].keeper.env.Store = full
	for range 3 { // now everything can be repaired, and then coded
		w.nodes["a"].keeper.repairer.Round(ctx)
		w.catchUp()
		for _, id := range w.ids {
			_ = w.nodes[id].keeper.settler.Sweep(ctx)
		}
		w.nodes["a"].keeper.encoder.Round(ctx)
	}
	w.endSession(m)
	w.catchUp()
	_ = w.nodes["d"].keeper.inspectAndScrub(ctx)
	w.at = nil
	w.settle()
}

// fullStore accepts no new blobs.
type fullStore struct{ *memstore.Store }

func (s *fullStore) Stage(context.Context, blob.Tx, *blob.Blob) ([]fs.NodeID, error) {
	return nil, fs.ErrNoSpace
}

func TestEveryFailpoint_LeavesAllOrNothing(t *testing.T) {
	tier.Slow.Test(t)
	withEachCatalog(t, runEveryFailpoint)
}

func runEveryFailpoint(t *testing.T, from metadataAt) {
	seen := map[string]bool{}
	everyStep(t, from, func(step string) error { seen[step] = true; return nil })
	want := []string{"replica.get.before", "replica.stage.after", "replica.stage.before", "replica.stage.vote"}
	for _, step := range []string{"settle.commit", "settle.drop", "collect.delete", "collect.forget", "repair.read",
		"repair.stage", "repair.propose", "heal.read", "heal.stage", "heal.disown", "encode.read", "encode.propose",
		"task.send"} {
		want = append(want, "keeper."+step+".before", "keeper."+step+".after")
	}
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, want) {
		t.Fatalf("the scenario passes the failpoints\n%v,\nbut DESIGN.md lists\n%v", got, want)
	}
	for _, at := range want {
		t.Run(at, func(t *testing.T) {
			for skip := range 3 { // fail at the first, second and third pass
				n := 0
				everyStep(t, from, func(step string) error {
					if step == at {
						if n++; n == skip+1 {
							return fs.ErrUnavailable
						}
					}
					return nil
				})
			}
			everyStep(t, from, func(step string) error { // fail every time, until the scenario is over
				if step == at {
					return fs.ErrUnavailable
				}
				return nil
			})
		})
	}
}
