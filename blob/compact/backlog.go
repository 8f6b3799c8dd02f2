package compact

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	// backlogAge is how long data stays in a Backlog, unless that has backlogDue bytes. Much of it is
	// overwritten or deleted in that time.
	backlogAge = 5 * time.Second
	backlogDue = 4 << 20
	// lastMoveMax is how long the last move may delay the end of Run.
	lastMoveMax = 2 * time.Second
	// backlogMax is the size in bytes at which a Backlog has no more room.
	backlogMax = 32 << 20
	// backlogRangesMax bounds the memory of a Backlog if mounts ignore that it has no room.
	backlogRangesMax = 1 << 20
)

// Backlog lists the data that small fsyncs have put into the metadata, and moves it to blobs. It
// implements leader.Backlog. Its methods may be called from any goroutine.
type Backlog struct {
	begun, filled chan struct{} // have a token when there is some data, and backlogDue bytes

	mu     sync.Mutex
	ranges []fileRange // in the order of their commits
	bytes  uint64
}

type fileRange struct {
	ino fs.Ino
	fs.Range
}

// NewBacklog returns an empty Backlog.
func NewBacklog() *Backlog {
	return &Backlog{begun: make(chan struct{}, 1), filled: make(chan struct{}, 1)}
}

// Add lists the inline data of a committed write.
func (b *Backlog) Add(w *fs.Write) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range w.Extents {
		if e.Inline() && len(b.ranges) < backlogRangesMax {
			b.ranges = append(b.ranges, fileRange{w.Ino, fs.Range{From: e.Off, To: e.End()}})
			b.bytes += e.Len
		}
	}
	b.notify()
}

// notify updates the tokens; mu is held.
func (b *Backlog) notify() {
	if b.bytes > 0 {
		broadcast.Notify(b.begun)
	}
	if b.bytes >= backlogDue {
		broadcast.Notify(b.filled)
		return
	}
	select {
	case <-b.filled:
	default:
	}
}

// HasRoom reports whether the data is moved about as fast as it arrives.
func (b *Backlog) HasRoom() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes < backlogMax
}

// Run moves the listed data until ctx ends, and once more then. Its node need not lead. It uses the
// Meta, Files and Logger of cfg. Only one Run may be active.
func (b *Backlog) Run(ctx context.Context, cfg Config) {
	for failing := false; b.awaitDue(ctx); {
		err := b.moveAll(ctx, cfg)
		if err != nil && !failing && ctx.Err() == nil {
			cfg.Logger.Warn("synced data stays in the metadata until it can be moved to storage nodes", "err", err)
		}
		if failing = err != nil; failing {
			_ = retry.Sleep(ctx, backlogAge) // awaitDue notices the end of ctx
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastMoveMax)
	defer cancel()
	if err := b.moveAll(ctx, cfg); err != nil {
		cfg.Logger.Info("some synced data stays in the metadata, because this node stops", "err", err)
	}
}

func (b *Backlog) awaitDue(ctx context.Context) bool {
	select {
	case <-b.begun:
	case <-ctx.Done():
	}
	select {
	case <-b.filled:
	case <-time.After(backlogAge):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// moveAll moves what is listed now. After an error all of it stays listed.
func (b *Backlog) moveAll(ctx context.Context, cfg Config) error {
	b.mu.Lock()
	ranges, bytes := b.ranges, b.bytes
	b.mu.Unlock()
	err := moveInline(ctx, cfg, ranges)

	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.ranges, b.bytes = slices.Clone(b.ranges[len(ranges):]), b.bytes-bytes
	}
	b.notify()
	return err
}

// moveInline moves the inline data that files still have in some ranges.
func moveInline(ctx context.Context, cfg Config, ranges []fileRange) error {
	byFile := map[fs.Ino][]fs.Range{}
	for _, r := range ranges {
		byFile[r.ino] = append(byFile[r.ino], r.Range)
	}
	p := plan{full: func(batch []state.MappedExtent) error {
		_, err := repackByPolicy(ctx, cfg, batch)
		return err
	}}
	for _, ino := range slices.Sorted(maps.Keys(byFile)) {
		if err := planInline(&p, cfg.Meta, ino, fs.JoinRanges(byFile[ino])); err != nil {
			return err
		}
	}
	return p.end()
}

// planInline adds the inline extents that overlap some sorted ranges of a file to a plan. It takes them
// whole: a write may have been merged with older data, which an earlier move has then left alone.
func planInline(p *plan, meta Metadata, ino fs.Ino, ranges []fs.Range) error {
	done := uint64(0)
	for _, r := range ranges {
		for done < r.To {
			extents, err := extentsIn(meta, ino, max(done, r.From), r.To)
			if err != nil {
				return fmt.Errorf("read the extents of inode %d: %w", ino, err)
			}
			if len(extents) == 0 {
				break
			}
			for _, e := range extents {
				if e, done = e.Slice(done, e.End()), e.End(); !e.Inline() {
					continue
				}
				if err := p.move([]state.MappedExtent{{Ino: ino, Extent: e}}); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// extentsIn returns the first extents that overlap a range of a file; none if the file is deleted.
func extentsIn(meta Metadata, ino fs.Ino, from, to uint64) (list []fs.Extent, err error) {
	err = meta.Local(func(v state.View, _ uint64) error {
		layout, err := v.Layout(ino, from, to-from)
		if err == nil {
			list = layout.Extents
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return list, err
}
