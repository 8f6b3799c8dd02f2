package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"dfs/blob/catalog"
	"dfs/fs"
)

// errOvertaken ends an inspection in favour of one that has more urgent work.
var errOvertaken = errors.New("another inspection is due")

// refill heals the gaps that one inspection finds, page by page, and keeps Counters.Missing up to date.
// A gap is a listed copy that is missing or in the damage list.
type refill struct {
	*Inspector
	losses  uint64 // Inspector.losses when the inspection began
	missing uint64 // gaps of the earlier pages that could not be healed
	ahead   uint64 // gaps of the later pages, if hasCounted

	hasCounted, hasTidied bool
}

// gaps returns the blobs of a page whose copies need a heal. It reads no copy.
func (in *Inspector) gaps(page *catalog.Page, held heldCopies) []fs.BlobInfo {
	return slices.DeleteFunc(slices.Clone(page.Blobs), func(b fs.BlobInfo) bool {
		return held[b.ID].Length == b.Length && held[b.ID].Sum == b.Sum && !in.Damage.Has(b.ID)
	})
}

// healPage heals the gaps of the next page.
func (r *refill) healPage(ctx context.Context, page *catalog.Page, held heldCopies) error {
	gaps := r.gaps(page, held)
	r.ahead -= min(r.ahead, uint64(len(gaps)))
	if !slices.ContainsFunc(gaps, func(b fs.BlobInfo) bool { return !r.isBeyondRepair(b.ID) }) {
		r.missing += uint64(len(gaps)) // the damage list has them, so they are counted already
		return nil
	}
	known := r.missing + uint64(len(gaps))
	if !r.hasCounted {
		r.hasCounted = true
		r.countAhead(ctx, page, known)
	}
	r.Counters.Missing.Store(known + r.ahead)
	if err := r.makeRoom(ctx); err != nil {
		return err
	}
	left, err := r.healAll(ctx, gaps, held)
	r.missing += left
	// After the loss of another disk the count is too low. The next inspection begins with a new one,
	// and gets further than this one, because this one has healed something.
	if err == nil && left < uint64(len(gaps)) && !page.End && r.lossCount() != r.losses {
		return errOvertaken
	}
	return err
}

// countAhead counts the gaps after a page, because healing them may take days. It stops at an error,
// which the inspection meets itself later.
func (r *refill) countAhead(ctx context.Context, page *catalog.Page, known uint64) {
	for !page.End {
		r.Counters.Missing.Store(max(r.Counters.Missing.Load(), known+r.ahead))
		next, held, err := r.comparablePage(ctx, page.Last)
		if err != nil {
			return
		}
		page, r.ahead = next, r.ahead+uint64(len(r.gaps(next, held)))
	}
}

// makeRoom drops the unneeded copies of a full node, which would otherwise give up needed ones.
func (r *refill) makeRoom(ctx context.Context) error {
	if r.hasTidied {
		return nil
	}
	if u, err := r.Store.Usage(ctx); err != nil || !u.ReadOnly {
		return nil // the heals report a store that does not work
	}
	r.hasTidied = true
	return r.InspectStore(ctx)
}

// healAll returns how many gaps it could not heal. It heals concurrently, so that the store can share
// syncs: after the loss of a disk there are millions.
func (r *refill) healAll(ctx context.Context, gaps []fs.BlobInfo, held heldCopies) (left uint64, err error) {
	var failed atomic.Uint64
	var heals errgroup.Group
	heals.SetLimit(r.RepairParallel)
	for _, info := range gaps {
		heals.Go(func() error {
			if _, exists := held[info.ID]; r.inspectCopy(ctx, &info, exists) {
				r.Counters.Missing.Add(^uint64(0))
			} else {
				failed.Add(1)
			}
			return ctx.Err()
		})
	}
	err = heals.Wait()
	return failed.Load(), err
}
