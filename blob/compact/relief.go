package compact

import (
	"context"
	"time"

	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	reliefPoll  = time.Second / 2
	reliefRetry = 15 * time.Second // after a failure, or a search that has found nothing
)

// Need reports whether writers need the dead bytes in blobs, and whether the nodes have room for
// another blob now.
type Need func() (needed, hasRoom bool)

// Relieve frees dead bytes whenever the disks are nearly full, until ctx ends. Unlike Run, it joins no
// extents, and also copies blobs that are mostly in use.
func (c *Compactor) Relieve(ctx context.Context, need Need) {
	share := uint64(2) // the cheapest blobs first
	for pause := reliefPoll; retry.Sleep(ctx, pause) == nil; {
		pause = reliefPoll
		if needed, _ := need(); !needed {
			continue
		}
		moved, err := c.relieveRound(ctx, need, share)
		if err != nil && ctx.Err() == nil {
			c.cfg.Logger.Warn("could not compact file data on the nearly full disks; trying again", "err", err)
			pause = reliefRetry
		}
		switch {
		case c.last.Ino != 0: // the next round does the rest
		case moved > 0:
			c.cfg.Logger.Info("compacted file data, because the disks are nearly full", "bytes", moved)
			share = 2
		case share < state.DeadShareMin:
			share *= 2
		default:
			share, pause = 2, reliefRetry
		}
	}
}

// relieveRound moves the rest of the blobs of which at least one part in share is dead. It pauses while
// that is not needed, or has no room. After an error, the next round begins behind the failed batch.
func (c *Compactor) relieveRound(ctx context.Context, need Need, share uint64) (moved uint64, err error) {
	p := plan{full: func(batch []state.MappedExtent) error {
		for needed, hasRoom := need(); !needed || !hasRoom; needed, hasRoom = need() {
			if err := retry.Sleep(ctx, reliefPoll); err != nil {
				return err
			}
		}
		used, err := c.repack(ctx, batch)
		moved += used
		return err
	}}
	err = c.eachExtent(ctx, func(e state.MappedExtent) error {
		if e.Inline() || e.Stored.LiveBytes*share > uint64(e.Stored.Length)*(share-1) {
			return nil
		}
		return p.move([]state.MappedExtent{e})
	})
	if err == nil {
		err = p.endBatch()
	}
	return moved, err
}
