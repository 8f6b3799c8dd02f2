package compact

import (
	"context"
	"time"

	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	// cheapShare says that a search begins with the blobs that are half dead.
	cheapShare  = 2
	reliefPoll  = time.Second / 2
	reliefRetry = 15 * time.Second // after a failure, or a search that has found too little
	// searchPrice is how many bytes a round must free for each extent that it reads, to be worth its
	// search. That is about 3 MB for each second of searching, like copying blobs that are a sixth dead.
	searchPrice = 16
)

// Need reports whether writers need the dead bytes in blobs, and whether the nodes have room for
// another blob now.
type Need func() (needed, hasRoom bool)

// Relieve frees dead bytes whenever the disks are nearly full, until ctx ends. Unlike Run, it joins no
// extents, and also copies blobs that are mostly in use.
func (c *Compactor) Relieve(ctx context.Context, need Need) {
	r := relief{Compactor: c, need: need, share: cheapShare, dead: map[uint64]uint64{}}
	for pause := reliefPoll; retry.Sleep(ctx, pause) == nil; {
		pause = reliefPoll
		if needed, _ := need(); needed {
			pause = r.step(ctx)
		}
	}
}

// relief is the state of Relieve between its rounds.
type relief struct {
	*Compactor
	need      Need
	share     uint64 // a round moves the rest of the blobs of which at least one part in so many is dead
	exhausted bool   // the last round has found too little, so the next waits for changes

	// Since the first extent:
	price    uint64            // of the search; see searchPrice
	dead     map[uint64]uint64 // the dead bytes that it has met, by deadShare
	hasMoved bool
}

// step runs a round, and returns the pause before the next.
func (r *relief) step(ctx context.Context) time.Duration {
	changed := r.isDue()
	if r.exhausted && !changed {
		return reliefRetry
	}
	moved, err := r.round(ctx)
	r.cfg.NoteSearch(true)
	if moved > 0 {
		r.cfg.Logger.Info("compacted file data, because the disks are nearly full", "bytes", moved)
	}
	r.exhausted, r.hasMoved = false, r.hasMoved || moved > 0
	if r.last.ino == 0 { // otherwise the next round begins behind the batch that has failed
		next := r.nextShare()
		r.share, r.exhausted = max(next, cheapShare), next == 0 && err == nil
		r.price, r.hasMoved = 0, false
		clear(r.dead)
	}
	if err != nil && ctx.Err() == nil {
		r.cfg.Logger.Warn("could not compact file data on the nearly full disks; trying again", "err", err)
	}
	if err != nil || r.exhausted {
		return reliefRetry
	}
	return reliefPoll
}

// nextShare returns cheapShare after a search that has freed its price. Otherwise it returns the lowest
// share with which the next search will, or else the one that takes all that is left; 0: nothing is left.
func (r *relief) nextShare() (next uint64) {
	var freed, left uint64
	for share := uint64(cheapShare); share <= state.DeadShareMin && left < r.price; share *= 2 {
		if share <= r.share {
			freed += r.dead[share]
		} else if r.dead[share] > 0 {
			left, next = left+r.dead[share], share
		}
	}
	if r.hasMoved && freed >= r.price {
		return cheapShare
	}
	return next
}

// round goes through the extents. It pauses while it is not needed, or has no room.
func (r *relief) round(ctx context.Context) (moved uint64, err error) {
	p := plan{full: func(batch []state.MappedExtent) error {
		for needed, hasRoom := r.need(); !needed || !hasRoom; needed, hasRoom = r.need() {
			if err := retry.Sleep(ctx, reliefPoll); err != nil {
				return err
			}
		}
		used, err := r.repack(ctx, batch)
		moved += used
		return err
	}}
	_, err = r.eachExtent(ctx, allFiles{}, r.endPage, func(e state.MappedExtent) error {
		r.price += searchPrice
		// An anchored extent of a present file moves anyway: its automatic snapshot then gives way.
		slot, _ := e.Ino.Snapshot()
		e.Anchored = e.Anchored && slot != 0
		share := deadShare(&e)
		if share == 0 || e.Anchored {
			return nil
		}
		// The extent stands for its part of the blob's dead bytes.
		r.dead[share] += max((uint64(e.Stored.Length)-e.Stored.LiveBytes)*e.Len/e.Stored.LiveBytes, 1)
		if share > r.share {
			return nil
		}
		return p.move([]state.MappedExtent{e})
	})
	if err == nil {
		err = p.endBatch()
	}
	return moved, err
}

// endPage returns how long the search pauses after a page of extents. While writers wait for
// space, the pause is short, and endPage tells the leader that the search makes progress.
func (r *relief) endPage() time.Duration {
	if needed, _ := r.need(); needed {
		r.cfg.NoteSearch(false)
		return time.Millisecond
	}
	return r.scanPause()
}

// deadShare returns the lowest power of two such that one part in so many of an extent's blob is
// dead. It returns 0 if too little is.
func deadShare(e *state.MappedExtent) uint64 {
	last := uint64(state.DeadShareMin)
	if !e.Inline() && e.Stored.InStripe() {
		last = state.CodedDeadShareMin
	}
	for share := uint64(cheapShare); share <= last && !e.Inline(); share *= 2 {
		if e.Stored.LiveBytes*share <= uint64(e.Stored.Length)*(share-1) {
			return share
		}
	}
	return 0
}
