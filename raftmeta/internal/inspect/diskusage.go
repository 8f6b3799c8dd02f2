package inspect

import (
	"context"
	"fmt"
	"runtime"

	"dfs/fs"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/storage"
)

const (
	// smallCountMax is how many records a count may read before it has to wait for its turn. So a small
	// directory is answered at once while large ones are being counted.
	smallCountMax = 20_000
	// largeCountsMax bounds the large counts that run or wait. Each keeps old versions of the state on
	// the disk.
	largeCountsMax = 16
)

// countQueue limits the large counts of a node, so that they leave most processors to other work.
type countQueue struct{ admitted, running chan struct{} }

func newCountQueue() countQueue {
	return countQueue{make(chan struct{}, largeCountsMax), make(chan struct{}, min(4, max(1, runtime.GOMAXPROCS(0)/4)))}
}

// enter waits until a large count may run. If it succeeds, the caller must call leave.
func (q countQueue) enter(ctx context.Context) error {
	select {
	case q.admitted <- struct{}{}:
	default:
		return fmt.Errorf("this node is counting %d large trees already; try again later: %w", cap(q.admitted), fs.ErrBusy)
	}
	select {
	case q.running <- struct{}{}:
		return nil
	case <-ctx.Done():
		<-q.admitted
		return context.Cause(ctx)
	}
}

func (q countQueue) leave() {
	<-q.running
	<-q.admitted
}

// DiskUsage implements fs.UsageCounter, but it counts what this node has applied, which may be older
// than the call, and it ignores r.Flush.
func (in *Inspector) DiskUsage(ctx context.Context, r fs.DiskUsageRequest) (u *fs.DiskUsage, err error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}
	if err := in.needMetadata(); err != nil {
		return nil, err
	}
	large := false
	defer func() {
		if large {
			in.counts.leave()
		}
	}()
	step := func(records int) error {
		if in.n.Ctx.Err() != nil {
			return fmt.Errorf("the node has stopped: %w", fs.ErrClosed)
		}
		if large || records <= smallCountMax {
			return context.Cause(ctx)
		}
		err := in.counts.enter(ctx)
		large = err == nil
		return err
	}
	err = machine.Read(in.n.State, func(s *storage.ReadView) error {
		stats, err := s.Stats()
		if err != nil {
			return err
		}
		u, err = s.DiskUsage(&r, fs.CallerOf(ctx).Owner.Scope, func(records int) error {
			reportCounted(ctx, records, stats.Inodes)
			return step(records)
		})
		return err
	})
	return u, err
}

// reportCounted reports the progress of a count. Each file has two records: its name and its inode.
func reportCounted(ctx context.Context, records int, inodes uint64) {
	report, done := fs.UsageProgressOf(ctx), min(uint64(records+1)/2, inodes)
	switch {
	case report == nil:
	case fs.CallerOf(ctx).Owner.Scope.HidesFiles():
		report(done, 0)
	default:
		report(done, inodes)
	}
}
