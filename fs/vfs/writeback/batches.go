package writeback

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs/broadcast"
	"dfs/fs/vfs/session"
)

// A bulk job commits small batches while other programs commit small changes. See DESIGN.md, "Bulk jobs".

const (
	// For ownCrowdTime after an fsync has met a bulk job of the same mount, batches have ownBatchOps
	// operations.
	ownCrowdTime = 250 * time.Millisecond
	ownBatchOps  = 40
	// batchHoldMax is the longest that a batch holds back the next one. It may itself wait for that
	// one, or for a slow node.
	batchHoldMax = 20 * time.Millisecond
)

// batchOps returns how many operations a transaction should have at present; 0: any number.
func (s *shared) batchOps() int {
	most := s.client.Nodes.BatchOps()
	if at := s.crowdedAt.Load(); most == 0 && at != nil && time.Since(*at) < ownCrowdTime {
		return ownBatchOps
	}
	return most
}

func (s *shared) isBatch(ops int) bool {
	most := s.batchOps()
	return most > 0 && ops >= most
}

// noteSmallSync is called for an fsync that does not wait for the journal. The leader cannot tell
// the programs of one mount apart. A job does not give way to its own fsyncs.
func (s *shared) noteSmallSync(ctx context.Context) {
	q, own := &s.journal, []session.Job{session.JobOf(ctx)}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.flushes) > 1 && len(q.flushes[0].batch.Ops) >= ownBatchOps && !slices.Equal(q.flushes[0].jobs, own) {
		s.crowdedAt.Store(new(time.Now()))
	}
}

// commitPaced is commitFlush that runs one batch of small files at a time. Each has its own blob,
// and a burst of them would keep the nodes' processors and disks from the log.
func (c *committer) commitPaced(ctx context.Context, fl *flush) error {
	if fl.sync || fl.batch != nil || !c.isBatch(fl.ops) {
		return c.commitFlush(ctx, fl)
	}
	select {
	case c.batch <- struct{}{}:
		release := sync.OnceFunc(func() { <-c.batch })
		defer time.AfterFunc(batchHoldMax, release).Stop()
		defer release()
	case <-fl.wake:
	case <-ctx.Done():
	}
	err := c.commitFlush(ctx, fl)
	if err == nil {
		c.uplink.NoteProgress() // a queue of batches may be long, and have no blobs
	}
	return err
}

// hurry lets the flushes of some parts overtake the other batches, because a program waits for them.
func (c *committer) hurry(parts []*part) {
	if len(c.batch) > 0 || c.batchOps() > 0 {
		for _, p := range parts {
			broadcast.Notify(p.flush.wake)
		}
	}
}
