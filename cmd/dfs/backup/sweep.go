package backup

import (
	"cmp"
	"context"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"dfs/cmd/internal/pieces"
)

// sweep deletes the pieces and blobs that none of the given backups needs. If the metadata of one is
// damaged, it stops.
func (p *pruning) sweep(ctx context.Context, backups []string) (err error) {
	stored, cache := p.pieces, p.r.newCache(ctx)
	if stored == nil {
		if stored, err = p.r.listPieces(ctx, 0); err != nil {
			return err
		}
	}
	if err := p.markPieces(ctx, stored, cache, backups); err != nil {
		return err
	}
	if p.sparesUnfinished {
		manifests, err := listByAge(ctx, p.r, dumpsDir)
		if err != nil {
			return err
		}
		if len(manifests) > 0 {
			p.newestStored = manifests[len(manifests)-1].modified
		}
	}
	if err := confirmDamage(ctx, func() error { return p.deleteBlobs(ctx, cache, backups) }); err != nil {
		return err
	}
	return p.deletePieces(ctx, stored)
}

func (p *pruning) markPieces(ctx context.Context, stored *pieceList, cache *pieces.Cache, backups []string) error {
	if p.pending != nil {
		if err := stored.markNeeded(cache.Tree(*p.pending)); err != nil {
			return err
		}
	}
	for _, name := range backups {
		root, err := p.r.readManifest(ctx, name)
		if err == nil && root != nil {
			err = inMetadata(name, stored.markNeeded(cache.Tree(*root)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *pruning) deletePieces(ctx context.Context, stored *pieceList) error {
	for _, name := range stored.unfinished {
		if err := p.r.remove(ctx, name); err != nil {
			return err
		}
	}
	removals := p.newRemovals(ctx)
	for _, piece := range stored.all {
		var names []string
		for number := range pieceCopies {
			if !piece.isNeeded && piece.copies.has(number) {
				names = append(names, pieceName(piece.id, number))
			}
		}
		if len(names) > 0 && removals.start(names...) != nil {
			break
		}
	}
	return cmp.Or(removals.wait(&p.DeletedPieces), context.Cause(ctx))
}

// deleteBlobs goes through the stored blobs and the lists of blobs in the backups at the same time, all in
// the order of their names.
func (p *pruning) deleteBlobs(ctx context.Context, cache *pieces.Cache, backups []string) error {
	var begun, all uint64
	if p.progress != nil {
		_ = p.eachUnneeded(ctx, cache, backups, func(string) error { all++; return nil }) // the next pass meets the error, too
	}
	removals := p.newRemovals(ctx)
	err := p.eachUnneeded(ctx, cache, backups, func(name string) error {
		begun++
		if p.progress != nil {
			p.progress(begun, all)
		}
		return removals.start(name)
	})
	return cmp.Or(removals.wait(&p.DeletedBlobs), err)
}

func (p *pruning) eachUnneeded(ctx context.Context, cache *pieces.Cache, backups []string, fn func(name string) error) error {
	r := p.r
	lists := []*lookup{newLookup(r.objectsOf(r.neededBy(ctx, cache, backups, r.temp)))}
	if p.pending != nil {
		lists = append(lists, newLookup(r.objectsOf(blobsOfTree(cache.Tree(*p.pending)))))
	}
	for _, l := range lists {
		defer l.stop()
	}
	candidates := r.listBlobs(ctx)
	if p.surplus.isComplete() {
		candidates = p.surplus.list
	}
	for o, err := range candidates {
		if err != nil {
			return err
		}
		needed := p.sparesUnfinished && !o.modified.Before(p.newestStored)
		for _, l := range lists {
			_, ok, err := l.find(o.name)
			if err != nil {
				return err
			}
			needed = needed || ok
		}
		if !needed {
			if err := fn(o.name); err != nil {
				return err
			}
		}
	}
	return nil
}

// removals deletes blobs or pieces concurrently, up to the first error.
type removals struct {
	from    objects
	ctx     context.Context
	running *errgroup.Group
	done    atomic.Uint64
}

func (p *pruning) newRemovals(ctx context.Context) *removals {
	running, ctx := errgroup.WithContext(ctx)
	running.SetLimit(copiesMax)
	return &removals{from: p.r, ctx: ctx, running: running}
}

// start begins to delete the objects of one blob or piece. It fails if an earlier deletion has failed.
func (r *removals) start(names ...string) error {
	r.running.Go(func() error {
		for _, name := range names {
			if err := r.from.remove(r.ctx, name); err != nil {
				return err
			}
		}
		r.done.Add(1)
		return nil
	})
	return context.Cause(r.ctx)
}

// wait adds the finished deletions to a count.
func (r *removals) wait(count *uint64) error {
	err := r.running.Wait()
	*count += r.done.Load()
	return err
}
