package leader

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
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

// logSpace is how much the log may grow: every member must have space on its disk for what is
// committed. See raftmeta/storage/DESIGN.md, "Full disks".
type logSpace struct {
	left  atomic.Int64              // bytes of log entries that every member has space for, until the next update
	full  atomic.Pointer[fs.NodeID] // a member that takes accepted data only; nil: none
	empty atomic.Pointer[fs.NodeID] // a member that takes nothing at all; nil: none
	// since when left has been too little for new things; of updateLogSpace, which runs one at a time
	tight time.Time
}

// watchLogSpace follows the space on the members' disks until the term ends.
func (l *Leader) watchLogSpace() {
	for period := logSpacePeriod; retry.Sleep(l.ctx, period) == nil; {
		l.updateLogSpace()
		tenths := min(l.logSpace.left.Load()/(logSpaceAmple/10), 10) // of logSpaceCalm
		period = min(max(time.Duration(tenths)*logSpaceCalm/10, logSpacePeriod), logSpaceCalm)
	}
}

// updateLogSpace finds the member with the least space.
func (l *Leader) updateLogSpace() {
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
	for _, member := range l.log.LogSpace() {
		take(member.Node, member.Bytes, member.Full, member.Behind)
	}
	// A member that does not catch up counts as full: mounts must not accept data that cannot be
	// flushed.
	switch {
	case left > acceptedLeast:
		l.logSpace.tight = time.Time{}
	case l.logSpace.tight.IsZero():
		l.logSpace.tight = time.Now()
	case full == nil && time.Since(l.logSpace.tight) > behindMax:
		full = &least
	}
	if before := l.logSpace.full.Swap(full); before == nil && full != nil {
		l.logger.Warn("a node's disk has no space left for metadata: operations that make it grow are refused", "member", *full)
	} else if before != nil && full == nil {
		l.logger.Info("all nodes' disks have space for metadata again")
	}
	l.logSpace.empty.Store(empty)
	l.logSpace.left.Store(left)
}

// growthOf returns how a transaction makes the replicated state grow.
func growthOf(tx *fs.Tx) (g fs.Growth) {
	for _, op := range tx.Ops {
		g = max(g, op.Effects().Adds)
	}
	return g
}

// reserveLogSpace takes size bytes from the space for the log. ErrNoSpace: a member has none.
// ErrUnavailable: a member is behind with the log, so the leader does not know yet whether its
// space suffices. The transaction is then undecided, and the caller repeats it.
func (l *Leader) reserveLogSpace(ctx context.Context, kind fs.Growth, size int) error {
	g, refusing, least := &l.logSpace, &l.logSpace.full, int64(acceptedLeast)
	if kind == fs.AddsAcceptedData {
		refusing, least = &l.logSpace.empty, 0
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

// refuseForSpace refuses a transaction for which there is no space. It proposes an abort, because
// an earlier attempt may have been committed, or may yet be. If so, the reply is the outcome of
// that attempt.
func (l *Leader) refuseForSpace(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	o := l.log.Propose(ctx, command.Encode(&command.Abort{Tx: tx.ID, Epoch: tx.Epoch}), nil)
	if o.Err != nil {
		return nil, fmt.Errorf("commit: %w", o.Err)
	}
	result, err := decision(&o.Answer)
	if err != nil {
		return nil, err
	}
	l.granted(ctx, nil, nil)
	if result.Err == fs.CodeAborted {
		return &fs.TxResult{Err: fs.CodeNoSpace, Failed: len(tx.Ops), Index: result.Index}, nil
	}
	return result, nil
}
