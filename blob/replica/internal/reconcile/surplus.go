package reconcile

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"dfs/blob"
	"dfs/fs"
)

// surplusBatch is how many surplus copies are verified before they are dropped together. It keeps the
// time from a verification to the drop short.
const surplusBatch = 64

// dropSurplus drops copies that the metadata lists on other nodes only. These nodes may have lost the
// blobs, so each of them must confirm its copy first. It returns how many copies it has kept.
func (s *Settler) dropSurplus(ctx context.Context, surplus []blob.Entry, unconfirmed bool) (kept int, err error) {
	if unconfirmed {
		surplus = s.urgentSurplus(ctx, surplus)
	}
	for batch := range slices.Chunk(surplus, surplusBatch) {
		elsewhere, err := s.confirmAll(ctx, batch)
		if err != nil {
			return 0, err
		}
		spare := slices.DeleteFunc(slices.Clone(batch), func(e blob.Entry) bool { return !elsewhere[e.ID] })
		plan, err := s.settleOnce(ctx, spare, unconfirmed, elsewhere)
		if err != nil {
			return 0, err
		}
		kept += len(batch) - len(spare) + plan.unknown
	}
	return kept, nil
}

// urgentSurplus returns those of the live copies in some decisions that should go now, each once. An
// inspection finds the others.
func (s *Settler) urgentSurplus(ctx context.Context, decided []blob.Entry) []blob.Entry {
	seen := map[fs.BlobID]bool{}
	return slices.DeleteFunc(decided, func(e blob.Entry) bool {
		if seen[e.ID] || s.healsFirst.Load() && s.Proofs.Nodes(e.ID) == nil {
			return true
		}
		seen[e.ID] = true
		list, err := s.Store.List(ctx, blob.JustBelow(e.ID), 1) // the copy may be gone already
		return err == nil && (len(list) == 0 || list[0].ID != e.ID)
	})
}

// confirmAll reports for each copy whether its blob can do without it.
func (s *Settler) confirmAll(ctx context.Context, copies []blob.Entry) (map[fs.BlobID]bool, error) {
	var mu sync.Mutex
	elsewhere := map[fs.BlobID]bool{}
	var checks errgroup.Group
	checks.SetLimit(s.RepairParallel)
	for _, e := range copies {
		checks.Go(func() error {
			b, _, err := s.Catalog.Blob(ctx, e.ID)
			if err != nil {
				return fmt.Errorf("read the metadata: %w", err)
			}
			isSpare := b == nil || s.MayDropUnlisted(ctx, &b.BlobInfo) // nil: it is garbage
			mu.Lock()
			defer mu.Unlock()
			elsewhere[e.ID] = isSpare
			return nil
		})
	}
	return elsewhere, checks.Wait()
}

// settleMoved settles the copies that this node has proofs for, before these expire. A node without
// metadata gets no decisions about them.
func (s *Settler) settleMoved(ctx context.Context) error {
	for ids := range slices.Chunk(s.Proofs.Prune(), listPage) {
		if _, err := s.settle(ctx, Decision{Blobs: ids}.entries(nil), true); err != nil {
			return err
		}
	}
	return nil
}
