package writeback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/retry"
	"dfs/fs/vfs/client"
)

// flightsByAge is the number of jobs under way from which on a file is not flushed because of its
// age.
const flightsByAge = 4

// Flush makes durable what this mount has changed of the file so far. An error says that some of it
// is not durable yet, or is lost.
func (n *Inode) Flush(ctx context.Context) error {
	lost, err := n.flush(ctx)
	return cmp.Or(err, lost)
}

// flush is Flush that tells the errors apart: lost is why some of the data was given up, and err is
// why some of it is not durable yet. It holds the operation lock while it packs the data, so a
// flush never contains half of an operation.
func (n *Inode) flush(ctx context.Context) (lost, err error) {
	w := n.w
	if !n.IsUnflushed() {
		return nil, w.CommitJournal(ctx, n.ino)
	}
	if err := w.whileFlowing(ctx, n.Lock); err != nil {
		return nil, err
	}
	flights := w.launchFor(ctx, n)
	n.Unlock()
	if lost, err = w.awaitFlowing(ctx, flights); err == nil {
		err = w.CommitJournal(ctx, n.ino)
	}
	return lost, err
}

// Drain flushes the file's data for a caller that holds the operation lock. lost is why some of the
// data was given up, which its writer will be told, too. err is why some of it is not durable yet.
func (n *Inode) Drain(ctx context.Context) (lost, err error) {
	if !n.IsUnflushed() {
		return nil, nil
	}
	return n.w.awaitFlowing(ctx, n.w.launchFor(ctx, n))
}

// DrainAll is Drain for callers to whom lost data is an error, too.
func (n *Inode) DrainAll(ctx context.Context) error {
	lost, err := n.Drain(ctx)
	return cmp.Or(err, lost)
}

// Sync flushes everything that this mount has changed. An error says that some of it is not durable
// yet, or that some was lost since the last Sync.
func (w *Writer) Sync(ctx context.Context) error {
	return cmp.Or(w.flushAll(ctx), w.losses.report())
}

func (w *Writer) flushAll(ctx context.Context) error {
	lost, err := w.awaitFlowing(ctx, w.launchFor(ctx, w.dirty.all()...))
	return cmp.Or(err, w.commitWholeJournal(ctx), lost)
}

// FlushLoop flushes what is old enough, until ctx ends.
func (w *Writer) FlushLoop(ctx context.Context) {
	for period := w.cfg.FlushAge / 4; retry.Sleep(ctx, max(period, time.Millisecond)) == nil; {
		w.flushOld()
		w.offload(ctx, w.offloads.due(w.cfg.Now())...)
		if period = w.cfg.FlushAge / 4; w.journal.current() == nil && !w.AnyUnflushed() && w.offloads.empty() {
			// Data that comes now is at most FlushAge old at the next tick.
			period = max(period, min(w.cfg.FlushAge, time.Second))
		}
	}
}

// flushOld starts to flush what has been dirty for FlushAge, many inodes in one job.
func (w *Writer) flushOld() {
	limit := w.cfg.Now().Add(-w.cfg.FlushAge)
	old := slices.DeleteFunc(w.dirty.all(), func(n *Inode) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return !n.waiting() || n.born.After(limit) || len(n.flights) >= flightsByAge
	})
	if len(old) > 0 {
		w.launch(old, takeAll)
	}
	if j := w.journal.current(); j != nil && !j.born.After(limit) {
		w.start(w.life, j)
	}
}

// flushForMemory is called by a writer that has to wait for memory. It starts to flush everything,
// unless a flush is under way: that frees memory soon, and full blobs are better.
func (w *Writer) flushForMemory() {
	w.StartCommit() // the journal may hold data of new files
	flushing := slices.ContainsFunc(w.dirty.all(), func(n *Inode) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return len(n.flights) > 0
	})
	if !flushing {
		w.StartFlush()
	}
}

// StartFlush starts to flush all dirty data. It does not wait.
func (w *Writer) StartFlush() { w.launch(w.dirty.all(), takeAll) }

// MemoryInUse returns how many bytes of memory the unflushed data takes.
func (w *Writer) MemoryInUse() int64 { return w.budget.InUse() }

// awaitFlowing is await for at most OpTimeout, or longer while data keeps flowing.
func (w *Writer) awaitFlowing(ctx context.Context, flights []*flight) (lost, err error) {
	err = w.whileFlowing(ctx, func(ctx context.Context) (err error) {
		lost, err = await(ctx, flights)
		return err
	})
	return lost, err
}

// await waits until each flight is committed or lost; see Drain.
func await(ctx context.Context, flights []*flight) (lost, err error) {
	for _, fl := range flights {
		if err := fl.job.awaitDone(ctx); err != nil {
			return lost, fmt.Errorf("flush inode %d: %w", fl.n.ino, err)
		}
		lost = cmp.Or(lost, fl.whyLost())
	}
	return lost, nil
}

func (fl *flight) whyLost() error {
	fl.n.mu.Lock()
	defer fl.n.mu.Unlock()
	return fl.lost
}

// whileFlowing runs a wait that depends on flushes, with a context that ends after OpTimeout. If
// flushes made progress meanwhile, it runs the wait again: a slow link is no error. It gives up
// after WaitsMax times OpTimeout in any case.
func (w *Writer) whileFlowing(ctx context.Context, wait func(context.Context) error) error {
	began := time.Now()
	for left := w.cfg.OpTimeout; ; {
		step, cancel := lazycontext.WithTimeout(ctx, left)
		err := wait(step)
		over := err != nil && step.Err() != nil && ctx.Err() == nil
		cancel()
		if !over {
			return err
		}
		silence := w.uplink.Silence()
		if errors.Is(err, fs.ErrStillFlushing) { // another mount, which this call waits for, makes progress
			silence = 0
		}
		left = min(w.cfg.OpTimeout-silence, client.WaitsMax*w.cfg.OpTimeout-time.Since(began))
		if left <= 0 {
			return err
		}
	}
}
