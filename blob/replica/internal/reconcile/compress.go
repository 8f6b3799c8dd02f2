package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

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

func (r *Recoding) ids() []fs.BlobID {
	ids := slices.Concat(r.on, r.off)
	for _, c := range r.classed {
		ids = append(ids, c.ID)
	}
	slices.SortFunc(ids, fs.BlobID.Compare)
	return slices.Compact(ids)
}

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
	Queue   chan Recoding // new live copies
	missed  chan struct{} // signalled if any copy may need work
	backlog backlog

	placeWarnings rate.Sometimes

	// Only the goroutine of Run uses these.
	NextPass time.Time     // no pass begins earlier
	due      bool          // a pass is needed, because some copies were skipped
	seen     uint64        // Raft index up to which changes of policies have been applied
	hasSeen  bool          // seen is valid; after a start, any copy may have been skipped
	took     time.Duration // for the metadata lookups of this pass, without the rewriting
}

func NewCompressor(env *task.Env) *Compressor {
	return &Compressor{Env: env, Queue: make(chan Recoding, compressQueue), missed: make(chan struct{}, 1),
		placeWarnings: rate.Sometimes{Interval: compressRetry}}
}

// enqueue queues new live copies, or leaves them to the next pass if Queue is full. It never blocks.
func (c *Compressor) enqueue(r Recoding) {
	if r.isEmpty() {
		return
	}
	select {
	case c.Queue <- r:
	default:
		c.backlog.add(anyTime, r.ids()...)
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

// Apply handles copies from Queue. It reads their policies again: while they were queued, a pass may
// have applied a later change, which the old verdicts would undo.
func (c *Compressor) Apply(ctx context.Context, r Recoding) error {
	if r.isEmpty() {
		return nil
	}
	ids := r.ids()
	err := c.applyPolicies(ctx, entriesOf(ids))
	if err != nil {
		c.backlog.add(anyTime, ids...)
	}
	return err
}

func (c *Compressor) recode(ctx context.Context, r Recoding) error {
	if r.isEmpty() {
		return nil
	}
	c.place(ctx, r.classed) // first, because a move undoes compression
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

// Pass checks the copies whose policy has changed, and those in the backlog. It checks all copies if
// it does not know which were skipped.
func (c *Compressor) Pass(ctx context.Context) error {
	if time.Now().Before(c.NextPass) {
		return nil
	}
	select {
	case <-c.missed:
		c.due = true
	default:
	}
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
	if err == nil {
		err = c.checkBacklog(ctx)
	}
	if err == nil && (c.due || !c.hasSeen) {
		err = c.checkAll(ctx, o.CompressChanged)
	}
	rest := compressRest * c.took
	if err != nil && !errors.Is(err, fs.ErrUnavailable) { // the opening of a disk, or an election, is soon over
		rest = max(rest, compressRetry)
	}
	c.NextPass = time.Now().Add(rest)
	return err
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
	if err := c.check(ctx, entriesOf(j.Recompressed)); err != nil {
		return err
	}
	c.seen = j.RecompressedUntil
	return nil
}

// checkBacklog checks the copies that need not wait any longer. It sets due if some are unknown.
func (c *Compressor) checkBacklog(ctx context.Context) error {
	ids, complete := c.backlog.take(append(c.classesWithRoom(ctx), anyTime)...)
	if c.due = c.due || !complete; c.due {
		return nil
	}
	err := c.check(ctx, entriesOf(ids))
	if err != nil {
		c.backlog.add(anyTime, ids...)
	}
	return err
}

// entriesOf describes live copies.
func entriesOf(ids []fs.BlobID) []blob.Entry {
	copies := make([]blob.Entry, len(ids))
	for i, id := range ids {
		copies[i].ID = id
	}
	return copies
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

// check applies the policies to copies in parts, and drains Queue after each.
func (c *Compressor) check(ctx context.Context, copies []blob.Entry) error {
	for part := range slices.Chunk(copies, compressPage) {
		err := c.applyPolicies(ctx, part)
		for left := len(c.Queue); err == nil && left > 0; left-- { // no other goroutine receives from Queue
			err = c.Apply(ctx, <-c.Queue)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Compressor) applyPolicies(ctx context.Context, part []blob.Entry) error {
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
	return c.recode(ctx, r)
}
