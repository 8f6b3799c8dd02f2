package writeback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/vfs/client"
)

// inFlightMax is how many parts of a file may be in flight before flushOld skips the file.
const inFlightMax = 4

// flusher packs dirty data into flushes, starts flushes in the right order, and waits for them.
type flusher struct {
	*shared
	inodes    *inodeTable
	committer *committer
	packMu    sync.Mutex // held while flushes are made, filled or started; see DESIGN.md, invariant 2
	doomed    []*flush   // those that were unfinished when their session ended; guarded by packMu

	syncQueues map[syncKind]*syncQueue // never changes
}

// Flush makes this mount's earlier changes of the file durable. An error means that some of them
// are not durable yet, or are lost.
func (n *Inode) Flush(ctx context.Context) error {
	lost, err := n.flushWithLoss(ctx)
	return cmp.Or(err, lost)
}

// flushWithLoss is Flush with separate errors: lost says why data was dropped, and err why data is not
// durable yet. It holds the operation lock while it packs the data, so a flush never contains half
// of an operation.
func (n *Inode) flushWithLoss(ctx context.Context) (lost, err error) {
	w := n.w
	if !n.IsUnflushed() {
		return nil, w.CommitJournal(ctx, n.ino)
	}
	// The holder may be a direct write that waits for a release, and this may be the flush for that release.
	if err := w.waitWithProgress(ctx, n.op.LockUrgently); err != nil {
		return nil, err
	}
	parts := w.launchFor(ctx, n)
	n.Unlock()
	return n.awaitCommitted(ctx, parts)
}

// awaitCommitted waits for parts of the file, and for its operations in the journal.
func (n *Inode) awaitCommitted(ctx context.Context, parts []*part) (lost, err error) {
	w := n.w
	if lost, err = w.awaitWithProgress(ctx, parts); err == nil {
		err = w.CommitJournal(ctx, n.ino)
	}
	return lost, err
}

// Drain flushes the file for a caller that holds the operation lock. lost says why data was dropped;
// the handles report that error, too. err says why something is still unflushed.
func (n *Inode) Drain(ctx context.Context) (lost, err error) {
	// A flush can leave attributes behind: a chmod whose data was lost, or the ctime of a concurrent
	// rename. They would overwrite what the caller changes next.
	for err == nil && n.IsUnflushed() {
		earlier := lost
		lost, err = n.w.awaitWithProgress(ctx, n.w.launchFor(ctx, n))
		if earlier != nil && lost != nil || n.Usable() != nil { // nothing of this file can be committed
			return cmp.Or(earlier, lost), err
		}
		lost = cmp.Or(earlier, lost)
	}
	return lost, err
}

// DrainAll is Drain that returns lost data as an error.
func (n *Inode) DrainAll(ctx context.Context) error {
	lost, err := n.Drain(ctx)
	return cmp.Or(err, lost)
}

// Sync flushes everything that this mount has changed. An error says that some of it is not durable
// yet, or that some was lost since the last Sync.
func (f *flusher) Sync(ctx context.Context) error {
	err := f.flushAll(ctx)
	if err != nil && (ctx.Err() != nil || errors.Is(err, fs.ErrUnavailable) || errors.Is(err, errFull)) {
		return err // the caller may try again, and must learn of a loss then
	}
	return cmp.Or(err, f.losses.ForSync())
}

// Commit is Sync that does not report earlier losses.
func (f *flusher) Commit(ctx context.Context) error { return f.flushAll(ctx) }

func (f *flusher) flushAll(ctx context.Context) error {
	lost, err := f.awaitWithProgress(ctx, f.launchFor(ctx, f.inodes.dirty.all()...))
	return cmp.Or(err, f.commitWholeJournal(ctx), lost)
}

// flushOld starts to flush the data and operations that are older than FlushAge. Inodes share
// flushes.
func (f *flusher) flushOld() {
	limit := f.cfg.Now().Add(-f.cfg.FlushAge)
	old := slices.DeleteFunc(f.inodes.dirty.all(), func(n *Inode) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return !n.isDirty() || n.dirtiedAt.After(limit) || len(n.inFlight) >= inFlightMax
	})
	if len(old) > 0 {
		f.launch(old, takeAll)
	}
	if fl := f.journal.current(); fl != nil && !fl.openedAt.After(limit) {
		f.start(f.life, fl)
	}
}

// flushForMemory starts to flush everything, for a writer that waits for memory. It leaves dirty
// data alone if a part is in flight: that part frees memory soon, and waiting makes fuller blobs.
func (f *flusher) flushForMemory() {
	f.StartCommit() // the journal may hold data of new files
	flushing := slices.ContainsFunc(f.inodes.dirty.all(), func(n *Inode) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return len(n.inFlight) > 0
	})
	if !flushing {
		f.StartFlush()
	}
}

// StartFlush starts to flush all dirty data. It does not wait.
func (f *flusher) StartFlush() { f.launch(f.inodes.dirty.all(), takeAll) }

// MemoryInUse returns how many bytes of memory the unflushed data takes.
func (f *flusher) MemoryInUse() int64 { return f.budget.InUse() }

// awaitWithProgress is awaitParts with the time limit of waitWithProgress.
func (f *flusher) awaitWithProgress(ctx context.Context, parts []*part) (lost, err error) {
	err = f.waitWithProgress(ctx, func(ctx context.Context) (err error) {
		lost, err = awaitParts(ctx, parts)
		return err
	})
	if err == nil {
		err = f.awaitDelivery(ctx)
	}
	return lost, err
}

// awaitParts waits until each part is committed or lost. Drain describes the results.
func awaitParts(ctx context.Context, parts []*part) (lost, err error) {
	for _, p := range parts {
		if err := p.flush.awaitDone(ctx); err != nil {
			return lost, fmt.Errorf("flush inode %d: %w", p.n.ino, err)
		}
		lost = cmp.Or(lost, p.lossCause())
	}
	return lost, nil
}

func (p *part) lossCause() error {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	return p.lost
}

// waitWithProgress calls wait with a time-out of OpTimeout, and calls it again as long as flushes
// make progress or wait for space, because a slow link is no error. It gives up after WaitsMax
// times OpTimeout in any case.
func (f *flusher) waitWithProgress(ctx context.Context, wait func(context.Context) error) error {
	began := time.Now()
	for left := f.cfg.OpTimeout; ; {
		step, cancel := lazycontext.WithTimeout(ctx, left)
		err := wait(step)
		over := err != nil && step.Err() != nil && ctx.Err() == nil
		cancel()
		if !over {
			return err
		}
		silence := min(f.uplink.Silence(), f.fullness.sinceRefusal())
		if errors.Is(err, fs.ErrStillFlushing) { // the flush of another mount makes progress
			silence = 0
		}
		left = min(f.cfg.OpTimeout-silence, client.WaitsMax*f.cfg.OpTimeout-time.Since(began))
		if left <= 0 {
			return err
		}
	}
}
