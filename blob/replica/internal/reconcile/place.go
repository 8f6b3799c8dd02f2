package reconcile

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/pace"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

// placeParallel is how many copies move at a time, so that they share syncs.
const placeParallel = 4

// classedCopy is a copy whose policy names a class of disks.
type classedCopy struct {
	fs.BlobInfo
	class string
}

// placer moves copies to disks of their class. It is a part of the Compressor, which finds them.
type placer struct {
	env *task.Env

	mu   sync.Mutex
	full map[string]bool // classes to which some copy could not move, for lack of space or in a pause
}

// expect tells the disks which class a writer's blob has wanted. It does not block.
func (p *placer) expect(e *blob.Entry, v *catalog.Verdict) {
	if p.env.Disks != nil && e.Tx.ID.Session == e.ID.Session {
		p.env.Disks.Expect(e.ID.Session, v.Class)
	}
}

// place tries all copies, and returns the first error. A full class is no error; see hasRoomAgain.
func (p *placer) place(ctx context.Context, copies []classedCopy) error {
	if p.env.Disks == nil {
		return nil
	}
	var moves errgroup.Group
	moves.SetLimit(placeParallel)
	for _, c := range copies {
		moves.Go(func() error { return p.placeOne(ctx, &c) })
	}
	return moves.Wait()
}

func (p *placer) placeOne(ctx context.Context, c *classedCopy) error {
	if p.env.Damage.Has(c.ID) { // a heal has it placed
		return nil
	}
	if p.env.Pacer.IsPaused() {
		p.postpone(c.class)
		return nil
	}
	began := time.Now()
	moved, err := p.env.Disks.Place(ctx, &c.BlobInfo, c.class)
	switch {
	case errors.Is(err, fs.ErrNoSpace):
		p.postpone(c.class)
		return nil
	case err != nil || !moved:
		return err
	}
	return pace.Rest(ctx, time.Since(began), p.env.Pacer.Sent(0)) // only the disks have worked
}

func (p *placer) postpone(class string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.full[class] = true
}

// hasRoomAgain reports, once, that copies can move to a class for which they were postponed.
func (p *placer) hasRoomAgain(ctx context.Context) (has bool) {
	if p.env.Disks == nil || p.env.Pacer.IsPaused() {
		return false
	}
	now := p.env.Disks.Classes(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, space := range now.List() {
		if p.full[space.Class] && !space.IsTight() {
			delete(p.full, space.Class)
			has = true
		}
	}
	return has
}
