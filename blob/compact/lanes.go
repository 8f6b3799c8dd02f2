package compact

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/time/rate"

	"dfs/raftmeta/state"
)

// A lane moves one batch at a time, at Config.BytesPerSecond. There is one for each storing node, or
// for each laneBytes of blobs if that is more: a large node has many disks.
const laneBytes = 8 << 40

// countLanes adapts the lanes and the rate to the cluster.
func (c *Compactor) countLanes(v state.View) error {
	nodes, err1 := v.NodeRecords()
	stats, err2 := v.Stats()
	nodes = slices.DeleteFunc(nodes, func(n state.NodeRecord) bool { return !n.Storing })
	c.lanes = max(1, len(nodes), int(stats.BlobBytes/laneBytes))
	c.rate.SetLimit(rate.Limit(c.cfg.BytesPerSecond) * rate.Limit(c.lanes))
	return cmp.Or(err1, err2)
}

// batches are those of one round. Only one goroutine may call the methods.
type batches struct {
	c        *Compactor
	ended    chan batchResult
	inFlight int

	moved       uint64 // bytes
	failed      error  // the first error
	failures    int    // batches of which nothing was moved
	failedBytes uint64 // of the batches with an error; see heldBytes
}

type batchResult struct {
	used, held uint64
	err        error
}

// start begins to move a batch, and waits until a lane is free.
func (b *batches) start(ctx context.Context, batch []state.MappedExtent) {
	b.inFlight++
	go func() {
		used, err := b.c.repack(ctx, batch)
		b.ended <- batchResult{used, heldBytes(batch), err}
	}()
	b.await(b.c.lanes - 1)
}

// await returns when at most so many batches are in flight.
func (b *batches) await(most int) {
	for ; b.inFlight > most; b.inFlight-- {
		r := <-b.ended
		b.moved, b.failed = b.moved+r.used, cmp.Or(b.failed, r.err)
		if r.err != nil {
			b.failedBytes += r.held
		}
		if r.err != nil && r.used == 0 {
			b.failures++
		}
	}
}
