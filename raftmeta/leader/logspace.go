package leader

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/space"
)

const (
	// logSpacePeriod is how often the leader looks at the space. While every member has space for
	// more than logSpaceAmple bytes, which is more than a second's work, logSpaceCalm is often
	// enough. Between the two, the time is in proportion to the space.
	logSpacePeriod = 100 * time.Millisecond
	logSpaceCalm   = time.Second
	logSpaceAmple  = 4 << 30
	// logSpaceWait is how long a transaction waits for members that have space, but have yet to
	// write much of what is in the log. Then its sender is told to repeat it.
	logSpaceWait = 2 * time.Second
	// behindMax is how long a member may be behind with so little space that new things have to
	// wait. Then it counts as full.
	behindMax = 5 * logSpaceWait
	// acceptedLeast is what new things leave of the space for accepted data, while no member has
	// said yet that it is full.
	acceptedLeast = space.Accepted / 2
)

// logSpace is how much the log may grow: each member that Log.LogSpace lists must have space on its
// disk for what is committed. See raftmeta/storage/DESIGN.md, "Full disks".
type logSpace struct {
	l     *Leader
	left  atomic.Int64              // bytes of log entries that every member has space for, until the next update
	full  atomic.Pointer[fs.NodeID] // a member that takes accepted data only; nil: none
	empty atomic.Pointer[fs.NodeID] // a member that takes nothing at all; nil: none
	// since when left has been too little for new things; of update, which runs one at a time
	tight time.Time
}

// watch follows the space on the members' disks until the term ends.
func (g *logSpace) watch() {
	for period := logSpacePeriod; retry.Sleep(g.l.ctx, period) == nil; {
		g.update()
		tenths := min(g.left.Load()/(logSpaceAmple/10), 10) // of logSpaceCalm
		period = min(max(time.Duration(tenths)*logSpaceCalm/10, logSpacePeriod), logSpaceCalm)
	}
}

// update finds the member with the least space.
func (g *logSpace) update() {
	left := int64(math.MaxInt64)
	var least fs.NodeID // the member that has so little
	var full, empty *fs.NodeID
	take := func(id fs.NodeID, bytes uint64, isFull bool, late int64) {
		if its := int64(min(bytes, math.MaxInt64)) - late; its < left {
			left, least = its, id
		}
		if isFull {
			full = &id
		}
		if bytes == 0 {
			empty = &id
		}
	}
	for _, member := range g.l.log.LogSpace() {
		take(member.Node, member.Bytes, member.Full, member.Behind)
	}
	// A member that does not catch up counts as full: mounts must not accept data that cannot be
	// flushed.
	switch {
	case left > acceptedLeast:
		g.tight = time.Time{}
	case g.tight.IsZero():
		g.tight = time.Now()
	case full == nil && time.Since(g.tight) > behindMax:
		full = &least
	}
	if before := g.full.Swap(full); before == nil && full != nil {
		g.l.logger.Warn("a node's disk has no space left for metadata: operations that make it grow are refused", "member", *full)
	} else if before != nil && full == nil {
		g.l.logger.Info("enough nodes have space for metadata again")
	}
	g.empty.Store(empty)
	g.left.Store(left)
}

// growthOf returns how a transaction makes the replicated state grow.
func growthOf(tx *fs.Tx) (g fs.Growth) {
	for _, op := range tx.Ops {
		if set, ok := op.(*fs.Setxattr); ok && set.Name == fs.XattrEmptyTrash && len(set.Value) <= 1 {
			continue // it frees space, as a removal does
		}
		g = max(g, op.Effects().Adds)
	}
	return g
}

// reserve takes size bytes from the space for the log. ErrNoSpace: a member has none.
// ErrUnavailable: a member is behind with the log, so the leader does not know yet whether its
// space suffices. The transaction is then undecided, and the caller repeats it.
func (g *logSpace) reserve(ctx context.Context, kind fs.Growth, size int) error {
	refusing, least := &g.full, int64(acceptedLeast)
	if kind == fs.AddsAcceptedData {
		refusing, least = &g.empty, 0
	}
	for began := time.Now(); ; {
		if member := refusing.Load(); member != nil {
			return errNoLogSpace(*member)
		}
		// The size is not compared with what is left: a large transaction would wait for ever for
		// the last few bytes.
		if left := g.left.Load(); left > least {
			if g.left.CompareAndSwap(left, left-int64(size)) {
				return nil
			}
			continue
		}
		if time.Since(began) > logSpaceWait {
			return fmt.Errorf("members are behind with the log, and their disks may be too full for it: %w", fs.ErrUnavailable)
		}
		if err := retry.Sleep(ctx, logSpacePeriod/2); err != nil {
			return err
		}
	}
}

func errNoLogSpace(member fs.NodeID) error {
	return fmt.Errorf("the disk of node %s has no space left for metadata: %w", member, fs.ErrNoSpace)
}
