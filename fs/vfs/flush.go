package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/retry"
	"dfs/fs/vfs/dirty"
)

// flush makes durable what is dirty now, and waits for that. It holds the operation lock only while
// it packs the data, so a flush never contains half of an operation. lost is why some of the data
// was given up. err is why some of it is not durable yet.
func (n *inode) flush(ctx context.Context, f *FS) (lost, err error) {
	if !n.isUnflushed() {
		return nil, f.commitJournal(ctx, n.ino)
	}
	if err := f.whileFlowing(ctx, n.lock); err != nil {
		return nil, err
	}
	flying := f.launchFor(ctx, []*inode{n}, (*dirty.Segments).TakeAll)
	n.unlock()
	if lost, err = f.awaitFlowing(ctx, flying); err == nil {
		err = f.commitJournal(ctx, n.ino)
	}
	return lost, err
}

// flushed is flush for callers to whom lost data is an error, too.
func (n *inode) flushed(ctx context.Context, f *FS) error {
	lost, err := n.flush(ctx, f)
	return cmp.Or(err, lost)
}

// drain is flush for callers that hold the operation lock.
func (n *inode) drain(ctx context.Context, f *FS) (lost, err error) {
	if !n.isUnflushed() {
		return nil, nil
	}
	return f.awaitFlowing(ctx, f.launchFor(ctx, []*inode{n}, (*dirty.Segments).TakeAll))
}

// drained is drain for callers to whom lost data is an error, too.
func (n *inode) drained(ctx context.Context, f *FS) error {
	lost, err := n.drain(ctx, f)
	return cmp.Or(err, lost)
}

// awaitFlowing is await for at most OpTimeout, or longer while data keeps flowing.
func (f *FS) awaitFlowing(ctx context.Context, flying []*flight) (lost, err error) {
	err = f.whileFlowing(ctx, func(ctx context.Context) (err error) {
		lost, err = await(ctx, flying)
		return err
	})
	return lost, err
}

// await waits until each flight is committed or lost; see flush.
func await(ctx context.Context, flying []*flight) (lost, err error) {
	for _, fl := range flying {
		if err := fl.job.awaitDone(ctx); err != nil {
			return lost, fmt.Errorf("flush inode %d: %w", fl.n.ino, err)
		}
		fl.n.mu.Lock()
		lost = cmp.Or(lost, fl.lost)
		fl.n.mu.Unlock()
	}
	return lost, nil
}

func (j *job) awaitDone(ctx context.Context) error {
	select {
	case <-j.done:
		return nil
	case <-ctx.Done():
	}
	err := ctx.Err()
	if cause := j.why(); cause != nil && !errors.Is(err, context.Canceled) {
		err = cause
	}
	return fs.Unavailable(err)
}

// Sync flushes everything that this mount has written. An error says that some of it is not durable
// yet, or that some was lost since the last Sync.
func (f *FS) Sync(ctx context.Context) error {
	return cmp.Or(f.flushAll(ctx), f.losses.report())
}

func (f *FS) flushAll(ctx context.Context) error {
	lost, err := f.awaitFlowing(ctx, f.launchFor(ctx, f.dirty.all(), (*dirty.Segments).TakeAll))
	return cmp.Or(err, f.commitWholeJournal(ctx), lost)
}

// unflushedBytes returns how many bytes would be lost if this mount ended now.
func (f *FS) unflushedBytes() (bytes int64) {
	for _, n := range f.dirty.all() {
		n.mu.Lock()
		if !n.durable {
			bytes += n.dirty.Bytes()
		}
		for _, fl := range n.flights {
			if !fl.lossIsKnown {
				bytes += fl.segs.Bytes()
			}
		}
		n.mu.Unlock()
	}
	return bytes
}

// flushLoop flushes data that is old enough, until ctx ends.
func (f *FS) flushLoop(ctx context.Context) {
	for period := f.cfg.FlushAge / 4; retry.Sleep(ctx, retry.NextTick(max(period, time.Millisecond))) == nil; {
		f.flushOld()
		f.offload(ctx, f.offloads.due(f.cfg.Now()))
		if period = f.cfg.FlushAge / 4; f.nothingToFlush() {
			// Data that comes now is at most FlushAge old at the next tick.
			period = max(period, min(f.cfg.FlushAge, time.Second))
		}
	}
}

// nothingToFlush reports whether flushLoop has nothing to wait for.
func (f *FS) nothingToFlush() bool {
	j, _ := f.leases.journalBorn()
	return j == nil && len(f.dirty.all()) == 0 && f.offloads.empty()
}

// flushOld starts to flush what has been dirty for FlushAge, many inodes in one job.
func (f *FS) flushOld() {
	var old []*inode
	limit := f.cfg.Now().Add(-f.cfg.FlushAge)
	for _, n := range f.dirty.all() {
		n.mu.Lock()
		if n.waiting() && !n.born.After(limit) && len(n.flights) < flightsByAge {
			old = append(old, n)
		}
		n.mu.Unlock()
	}
	if len(old) > 0 {
		f.launch(old, (*dirty.Segments).TakeAll)
	}
	if j, born := f.leases.journalBorn(); j != nil && !born.After(limit) {
		f.start(f.life, j)
	}
}

// flushForMemory is called by a writer that has to wait for memory. If no flush is under way, it
// starts to flush everything.
func (f *FS) flushForMemory() {
	if j, _ := f.leases.journalBorn(); j != nil { // new files in the journal may hold data
		f.start(f.life, j)
	}
	inodes := f.dirty.all()
	for _, n := range inodes {
		n.mu.Lock()
		flying := len(n.flights) > 0
		n.mu.Unlock()
		if flying {
			return // memory is about to be freed, and full blobs are better
		}
	}
	f.launch(inodes, (*dirty.Segments).TakeAll)
}

// waitsMax bounds how long a call waits for flushes that make progress, in multiples of OpTimeout.
const waitsMax = 10

// whileFlowing runs a wait that depends on flushes, with a context that ends after OpTimeout. If
// flushes made progress meanwhile, it runs the wait again: a slow link is no error. It gives up
// after waitsMax times OpTimeout in any case.
func (f *FS) whileFlowing(ctx context.Context, wait func(context.Context) error) error {
	began := time.Now()
	for left := f.cfg.OpTimeout; ; {
		step, cancel := lazycontext.WithTimeout(ctx, left)
		err := wait(step)
		over := err != nil && step.Err() != nil && ctx.Err() == nil
		cancel()
		if !over {
			return err
		}
		silence := f.flow.Silence()
		if errors.Is(err, fs.ErrStillFlushing) { // another mount, which this call waits for, makes progress
			silence = 0
		}
		left = min(f.cfg.OpTimeout-silence, waitsMax*f.cfg.OpTimeout-time.Since(began))
		if left <= 0 {
			return err
		}
	}
}
