package badgerstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs/retry"
)

const (
	// reclaimEveryMax is the longest time after which a small amount of garbage is reclaimed, too.
	reclaimEveryMax = time.Minute
	// A value-log file is rewritten when at least this share of it is garbage. garbageShareBusy is for
	// times when much is deleted: the file will soon contain more garbage, and then there is less to
	// copy.
	garbageShare     = 0.2
	garbageShareBusy = 0.5
)

// reclaimer frees the disk space of deleted blobs. It changes the database only through the writer, and
// through Badger's rewriting of value-log files.
type reclaimer struct {
	store   *Store
	running chan struct{} // a semaphore: one round runs at a time
	done    chan struct{} // closed when run has ended
}

// run is the loop of the reclaimer.
func (c *reclaimer) run() {
	defer close(c.done)
	ctx := c.store.ctx
	c.countOldGarbage()
	var p reclaimPace
	retry.Every(ctx, c.store.cfg.ReclaimEvery, func() {
		if c.store.failure.get() != nil {
			return
		}
		share := p.next(time.Now(), c.store.counts.freed.Load(), int64(c.store.cfg.ReclaimBytes), c.lowOnSpace)
		if share == 0 {
			return
		}
		if err := c.reclaimFrom(ctx, share); err != nil && ctx.Err() == nil {
			c.store.cfg.Logger.Warn("freeing the space of deleted blobs failed; the next round tries again", "err", err)
		}
		p.last = time.Now()
	})
}

// reclaimPace decides when the reclaimer works.
type reclaimPace struct {
	last time.Time // end of the last round
	left bool      // there may be files of which more than garbageShare is garbage
}

// next returns from which share of garbage on files are to be rewritten now, or 0 for none. freed is how
// much was deleted since the last round. If that is much, a round begins. When little has been deleted
// for a while, or space is low, another round also rewrites the files with less garbage.
func (p *reclaimPace) next(now time.Time, freed, much int64, low func() bool) float64 {
	p.left = p.left || freed > 0
	switch {
	case !p.left:
		return 0
	case freed < much && now.Sub(p.last) >= reclaimEveryMax || low():
		p.left = false
		return garbageShare
	case freed >= much:
		return garbageShareBusy
	}
	return 0
}

// countOldGarbage is called at start. If the value-log files are much larger than the blobs in
// them, it counts the difference as deleted bytes. Otherwise the store would not know of blobs that
// earlier processes have deleted but not reclaimed.
func (c *reclaimer) countOldGarbage() {
	if g := c.garbage(); g >= int64(c.store.cfg.ReclaimBytes) {
		c.store.counts.freed.Add(g)
	}
}

// garbage estimates how many bytes in value-log files no blob needs.
func (c *reclaimer) garbage() int64 {
	u, err := measureDir(c.store.space.dir)
	if err != nil {
		return 0 // only an estimate; Usage reports the error
	}
	return int64(u.vlog) - c.store.counts.bytes.Load()
}

// lowOnSpace reports whether the store refuses new blobs because of the disk space.
func (c *reclaimer) lowOnSpace() bool {
	r, err := c.store.space.state()
	return err == nil && r.readOnly
}

// Reclaim frees the disk space of deleted blobs, but for what is left in files with little garbage.
func (s *Store) Reclaim(ctx context.Context) error { return s.reclaimer.reclaimFrom(ctx, garbageShare) }

// reclaimFrom rewrites the value-log files of which at least this share is garbage.
func (c *reclaimer) reclaimFrom(ctx context.Context, share float64) error {
	done, err := c.store.beginRead(ctx)
	if err != nil {
		return fmt.Errorf("reclaim: %w", err)
	}
	defer done()
	select {
	case c.running <- struct{}{}:
		defer func() { <-c.running }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	freed := c.store.counts.freed.Swap(0)
	start, before := time.Now(), c.garbage()
	if err := c.reclaim(ctx, share); err != nil {
		c.store.counts.freed.Add(freed) // they are still to be reclaimed
		return fmt.Errorf("reclaim the space of %d deleted bytes: %w", freed, err)
	}
	c.store.space.expire()
	c.store.cfg.Logger.Debug("freed the space of deleted blobs", "deletedBytes", freed, "garbageBefore", before,
		"garbageAfter", c.garbage(), "took", time.Since(start))
	return nil
}

func (c *reclaimer) reclaim(ctx context.Context, share float64) error {
	if err := c.sweep(ctx); err != nil {
		return err
	}
	if err := c.gc(ctx, share); err != nil {
		return err
	}
	if !c.gcBlocked() {
		return nil
	}
	if err := c.rotate(ctx); err != nil {
		return err
	}
	return c.gc(ctx, share)
}

// gc makes Badger find the garbage, and rewrites the value-log files that contain much of it.
func (c *reclaimer) gc(ctx context.Context, share float64) error {
	if err := c.store.submit(ctx, &job{exclusive: c.flush}); err != nil {
		return fmt.Errorf("flush: %w", err)
	}
	for {
		start := time.Now()
		if err := c.rescueDamaged(ctx); err != nil {
			return err
		}
		err := c.gcOneFile(share)
		if errors.Is(err, badger.ErrNoRewrite) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("rewrite a value-log file: %w", err)
		}
		if err := retry.Sleep(ctx, time.Since(start)); err != nil {
			return err
		}
	}
}

// gcOneFile rewrites one value-log file, the one with the most garbage.
func (c *reclaimer) gcOneFile(share float64) error {
	if err := c.store.failure.get(); err != nil {
		return err
	}
	return catchFaults(func() error { return c.store.db.RunValueLogGC(share) })
}
