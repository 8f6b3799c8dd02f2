package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/fs/broadcast"
)

const (
	compressQueue = 64 // capacity of Queue
	compressPage  = 256
	// compressRest is the pause after a pass, as a multiple of the time of its metadata lookups.
	compressRest = 20
	// compressRetry is the pause after a failure, such as a full disk.
	compressRetry = 5 * time.Minute
)

// Recoding lists live copies by what their policies want.
type Recoding struct {
	on, off []fs.BlobID
	classed []classedCopy
}

func (r *Recoding) isEmpty() bool { return len(r.on)+len(r.off)+len(r.classed) == 0 }

func (r *Recoding) add(id fs.BlobID, v *catalog.Verdict) {
	if v.Class != "" {
		r.classed = append(r.classed, classedCopy{v.Blob, v.Class})
	}
	switch v.Compress {
	case fs.PolicyOn:
		r.on = append(r.on, id)
	case fs.PolicyOff:
		r.off = append(r.off, id)
	}
}

// Compressor makes the local store compress or decompress copies, and move them between classes of
// disks, as their policies say.
type Compressor struct {
	*task.Env
	placer placer
	Queue  chan Recoding // new live copies
	missed chan struct{} // signalled if some new copies are not in Queue

	// Only the goroutine of Run uses these.
	NextPass  time.Time     // no pass begins earlier
	due       bool          // a pass is needed, because some copies were skipped
	misplaced bool          // a move has failed since the last pass ended
	seen      uint64        // Raft index up to which changes of policies have been applied
	hasSeen   bool          // seen is valid; after a start, any copy may have been skipped
	took      time.Duration // for the metadata lookups of this pass, without the rewriting
}

func NewCompressor(env *task.Env) *Compressor {
	return &Compressor{Env: env, Queue: make(chan Recoding, compressQueue), missed: make(chan struct{}, 1),
		placer: placer{env: env, full: map[string]bool{}}}
}

// enqueue queues new live copies, or requests a pass if the queue is full. It never blocks.
func (c *Compressor) enqueue(r Recoding) {
	if r.isEmpty() {
		return
	}
	select {
	case c.Queue <- r:
	default:
		c.RequestPass()
	}
}

// RequestPass makes Run check all copies soon. It never blocks.
func (c *Compressor) RequestPass() { broadcast.Notify(c.missed) }

// Run applies the policies to new live copies at once, and to all other copies in passes.
func (c *Compressor) Run(ctx context.Context) {
	tick := time.NewTicker(c.SweepEvery)
	defer tick.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case r := <-c.Queue:
			err = c.Apply(ctx, r)
		case <-tick.C:
			err = c.Pass(ctx)
		}
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("this node cannot store all blobs as their policies say; it tries again later",
				"err", err)
		}
	}
}

func (c *Compressor) Apply(ctx context.Context, r Recoding) error {
	if r.isEmpty() {
		return nil
	}
	if err := c.placer.place(ctx, r.classed); err != nil && ctx.Err() == nil { // first, because a move undoes compression
		if !c.due {
			c.Log.Warn("this node cannot move all blobs to disks of their class; it tries again later", "err", err)
		}
		c.due, c.misplaced = true, true // the pass goes on, so that one copy does not stop all others
	}
	err := c.Step("compress", func() error {
		return errors.Join(c.compressIDs(ctx, r.on, true), c.compressIDs(ctx, r.off, false))
	})
	c.due = c.due || err != nil
	return err
}

func (c *Compressor) compressIDs(ctx context.Context, ids []fs.BlobID, on bool) error {
	if len(ids) == 0 {
		return nil
	}
	return c.Store.Compress(ctx, ids, on)
}

// Pass checks the copies whose compression policy has changed, or all if some were skipped.
func (c *Compressor) Pass(ctx context.Context) error {
	if time.Now().Before(c.NextPass) {
		return nil
	}
	select {
	case <-c.missed:
		c.due = true
	default:
	}
	c.due = c.placer.hasRoomAgain(ctx) || c.due
	o, err := c.Catalog.Overview(ctx, c.Node)
	if err != nil {
		c.Log.Debug("this node does not know now whether to compress blobs; it asks again soon", "err", err)
		return nil
	}
	if o.CompressChanged == 0 {
		c.hasSeen = true
		return nil
	}
	c.took = 0
	for err == nil && c.hasSeen && !c.due && c.seen < o.CompressChanged {
		err = c.checkChanged(ctx)
	}
	if err == nil && (c.due || !c.hasSeen) {
		err = c.checkAll(ctx, o.CompressChanged)
	}
	if err != nil || c.misplaced {
		c.NextPass, c.misplaced = time.Now().Add(max(compressRetry, compressRest*c.took)), false
		return err
	}
	c.NextPass = time.Now().Add(compressRest * c.took)
	return nil
}

// checkChanged checks the next copies whose policy has changed. It sets due if these are unknown.
func (c *Compressor) checkChanged(ctx context.Context) error {
	j, err := c.Catalog.Judge(ctx, &catalog.Copies{Node: c.Node, RecompressedAfter: new(c.seen)})
	if err != nil {
		return fmt.Errorf("read the metadata: %w", err)
	}
	if j.RecompressedUntil == 0 {
		c.due = true
		return nil
	}
	copies := make([]blob.Entry, len(j.Recompressed))
	for i, id := range j.Recompressed {
		copies[i].ID = id
	}
	if err := c.check(ctx, copies); err != nil {
		return err
	}
	c.seen = j.RecompressedUntil
	return nil
}

// checkAll checks all copies, which covers the changes up to a Raft index.
func (c *Compressor) checkAll(ctx context.Context, index uint64) error {
	c.due = false
	if err := eachPage(ctx, c.Store, func(page []blob.Entry) error { return c.check(ctx, page) }); err != nil {
		c.due = true
		return err
	}
	c.seen, c.hasSeen = index, true
	return nil
}

func (c *Compressor) check(ctx context.Context, copies []blob.Entry) error {
	for part := range slices.Chunk(copies, compressPage) {
		if err := c.compressPart(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

// compressPart handles a part of a pass, and then drains Queue.
func (c *Compressor) compressPart(ctx context.Context, part []blob.Entry) error {
	began := time.Now()
	j, err := c.Catalog.Judge(ctx, &catalog.Copies{Node: c.Node, List: part})
	c.took += time.Since(began)
	if err != nil {
		return fmt.Errorf("read the metadata: %w", err)
	}
	var r Recoding
	for i := range part {
		if !part[i].Staged { // settle queues a staged copy when it commits it
			r.add(part[i].ID, &j.Verdicts[i])
		}
	}
	err = c.Apply(ctx, r)
	for err == nil && len(c.Queue) > 0 { // no other goroutine receives from Queue
		err = c.Apply(ctx, <-c.Queue)
	}
	return err
}
