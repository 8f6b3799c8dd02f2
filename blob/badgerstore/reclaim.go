package badgerstore

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs/retry"
)

const (
	// reclaimEveryMax is the time after which a small store reclaims a small amount of garbage, too.
	reclaimEveryMax = time.Minute
	// A round rewrites the index. So it waits for mergePayoff times as much garbage as the index has
	// bytes, or else so long that merges write only mergeRate bytes a second.
	mergePayoff = 16
	mergeRate   = 64 << 10
	// A value-log file is rewritten when at least this share of it is garbage. garbageShareBusy is for
	// times when much is deleted: the file will soon contain more garbage, and then there is less to
	// copy.
	garbageShare     = 0.2
	garbageShareBusy = 0.5
	// garbageShareLow holds while the store is low on space: it has room for fewer than lowFiles
	// value-log files, and is three quarters full.
	garbageShareLow = 0.01
	lowFiles        = 8
	// lowSpeedup is how many times more often the reclaimer looks for work then.
	lowSpeedup = 10
	// freeingMin is the least garbage that is reported as being freed, bytes.
	freeingMin = 2 << 20
)

// reclaimer frees the disk space of deleted blobs. It changes the database only through the writer, and
// through Badger's merging of tables and rewriting of value-log files.
type reclaimer struct {
	store     *Store
	running   chan struct{} // a semaphore: one round runs at a time
	stuck     atomic.Int64  // bytes of garbage that a round has left although space was low
	flushTime atomic.Int64  // how long the last flush took, as a time.Duration

	unreadable map[string]time.Time // when reading a value-log file has last failed; guarded by mergeMu
}

// run is the loop of the reclaimer.
func (c *reclaimer) run() {
	ctx := c.store.ctx
	c.countOldGarbage()
	var p reclaimPace
	ticks := 0
	retry.Every(ctx, c.store.cfg.ReclaimEvery/lowSpeedup, func() {
		ticks++
		urgent := c.isUrgent(time.Since(p.last))
		if c.store.failure.get() != nil || !urgent && ticks%lowSpeedup != 0 {
			return
		}
		p.left = p.left || urgent
		_, p.indexBytes = c.store.indexBytes()
		isPressed := func() bool { return c.lowOnSpace() && c.hasRested(time.Since(p.last)) }
		share := p.next(time.Now(), c.store.counts.freed.Load(), int64(c.store.cfg.ReclaimBytes), isPressed)
		if share == 0 {
			return
		}
		if err := c.reclaimFrom(ctx, share); err != nil && ctx.Err() == nil {
			c.store.cfg.Logger.Warn("freeing the space of deleted blobs failed; the next round tries again", "err", err)
			_ = retry.Sleep(ctx, c.store.cfg.ReclaimEvery)
		}
		p.last = time.Now()
	})
}

// isUrgent reports whether writers need the space of the garbage.
func (c *reclaimer) isUrgent(pause time.Duration) bool {
	r, err := c.store.space.state()
	return err == nil && c.isLow(r) && c.freeing(r) > 0 && c.hasRested(pause)
}

// hasRested keeps merges of the index to a small share of the disk's time, also when space is low.
func (c *reclaimer) hasRested(pause time.Duration) bool {
	return pause >= lowSpeedup*time.Duration(c.flushTime.Load())
}

// freeing returns how much space the reclaimer is going to free, at the latest when it is needed.
func (c *reclaimer) freeing(r spaceState) uint64 {
	if bytes := int64(r.vlog) - c.store.counts.bytes.Load() - c.stuck.Load(); bytes >= freeingMin {
		return uint64(bytes)
	}
	return 0
}

// reclaimPace decides when the reclaimer works.
type reclaimPace struct {
	indexBytes int64
	last       time.Time // end of the last round
	left       bool      // there may be files of which more than garbageShare is garbage
}

// next returns from which share of garbage on files are to be rewritten now, or 0 for none. freed is how
// much was deleted since the last round. If that is much, a round begins. When little has been deleted
// for a while, or space is low, another round also rewrites the files with less garbage.
func (p *reclaimPace) next(now time.Time, freed, much int64, low func() bool) float64 {
	p.left = p.left || freed > 0
	much = paysForMerge(much, p.indexBytes)
	pause := max(reclaimEveryMax, time.Duration(p.indexBytes/mergeRate)*time.Second)
	switch {
	case !p.left:
		return 0
	case freed < much && now.Sub(p.last) >= pause || low():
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
	u, err := c.store.space.usage()
	if err != nil {
		return 0 // only an estimate; Usage reports the error
	}
	return int64(u.vlog) - c.store.counts.bytes.Load()
}

func (c *reclaimer) lowOnSpace() bool {
	r, err := c.store.space.state()
	return err == nil && c.isLow(r)
}

func (c *reclaimer) isLow(r spaceState) bool {
	return r.readOnly || r.free < min(r.total/4, lowFiles*uint64(c.store.cfg.ValueLogFileBytes))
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
	start, before, wasLow := time.Now(), c.garbage(), c.lowOnSpace()
	if err := c.store.catchDamage(func() error { return c.reclaim(ctx, share) }); err != nil {
		c.store.counts.freed.Add(freed) // they are still to be reclaimed
		return fmt.Errorf("reclaim the space of %d deleted bytes: %w", freed, err)
	}
	c.store.space.expire()
	after := c.garbage()
	left := max(after-c.store.counts.freed.Load(), 0) // the next round sees what was deleted meanwhile
	if c.store.mergeWasCut.Load() {
		c.store.counts.freed.Add(1) // another round is due, even if nothing more is deleted
	} else if wasLow && c.lowOnSpace() || left < c.stuck.Load() {
		c.stuck.Store(left)
	}
	c.store.cfg.Logger.Debug("freed the space of deleted blobs", "deletedBytes", freed, "garbageBefore", before,
		"garbageAfter", after, "took", time.Since(start))
	return nil
}

func (c *reclaimer) reclaim(ctx context.Context, share float64) error {
	if err := c.sweep(ctx); err != nil {
		return err
	}
	if err := c.findGarbage(); err != nil {
		return err
	}
	if err := c.gc(ctx, share); err != nil || !c.gcBlocked(share) {
		return err
	}
	if err := c.store.space.borrow(func() error { return c.replaceActive(ctx, share) }); err != nil {
		return err
	}
	return c.gc(ctx, share)
}

// findGarbage runs flush, and notes how long it takes.
func (c *reclaimer) findGarbage() error {
	start := time.Now()
	if err := c.store.flush(); err != nil {
		return fmt.Errorf("flush: %w", err)
	}
	c.flushTime.Store(int64(time.Since(start)))
	return nil
}

// replaceActive makes Badger start a new value-log file. That fills the old file with garbage,
// which replaceActive then frees.
func (c *reclaimer) replaceActive(ctx context.Context, share float64) error {
	if err := c.rotate(ctx); err != nil {
		return err
	}
	if err := c.findGarbage(); err != nil {
		return err
	}
	if err := c.rewriteNext(ctx, share); !errors.Is(err, badger.ErrNoRewrite) {
		return err
	}
	return nil
}

// gc rewrites the value-log files that contain much garbage. It leaves the disk to others for half of
// the time, unless space is low.
func (c *reclaimer) gc(ctx context.Context, share float64) error {
	for found := time.Now(); ctx.Err() == nil; {
		if freed := c.store.counts.freed.Load(); c.outdatesCounts(freed) && c.hasRested(time.Since(found)) {
			if err := c.findGarbage(); err != nil {
				return err
			}
			c.store.counts.freed.Add(-freed)
			found = time.Now()
		}
		start := time.Now()
		switch err := c.store.space.borrow(func() error { return c.rewriteNext(ctx, share) }); {
		case errors.Is(err, badger.ErrNoRewrite):
			return nil
		case err != nil:
			return fmt.Errorf("rewrite a value-log file: %w", err)
		case !c.lowOnSpace():
			_ = retry.Sleep(ctx, time.Since(start))
		}
	}
	return context.Cause(ctx)
}

// outdatesCounts reports whether a round should take notice of so many newly deleted bytes. On a large
// disk it may go on for days with files that have little garbage.
func (c *reclaimer) outdatesCounts(freed int64) bool {
	_, index := c.store.indexBytes()
	least := int64(c.store.cfg.ReclaimBytes)
	return freed >= paysForMerge(least, index) || freed >= least && c.lowOnSpace()
}

// paysForMerge returns how many deleted bytes justify a merge of the index.
func paysForMerge(least, indexBytes int64) int64 { return max(least, mergePayoff*indexBytes) }

// gcBlocked reports whether the value log has more garbage than files with just less than this share
// can have. Badger looks only at the file with the most garbage. If that is the active file, which it
// cannot rewrite, it never rewrites the others.
// On a nearly full disk, gcBlocked uses the smaller garbageShareLow, and allows less garbage in
// the active file.
func (c *reclaimer) gcBlocked(share float64) bool {
	if c.lowOnSpace() {
		return c.garbage() > int64(garbageShareLow*float64(c.store.counts.bytes.Load()))+c.store.cfg.ValueLogFileBytes/8
	}
	return c.garbage() > int64(share/(1-share)*float64(c.store.counts.bytes.Load()))+2*c.store.cfg.ValueLogFileBytes
}
