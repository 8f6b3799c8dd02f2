package node

import (
	"context"
	"sync"

	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

// losses tracks the moments at which this node may have lost blobs: its start, and failures of disks.
// Until the leader has voided the node's votes, a commit may still list such a blob here. So only an
// inspection of later metadata shows that the node has all its copies.
type losses struct {
	due chan struct{} // wakes Node.reportLostVotes

	mu       sync.Mutex
	count    uint64
	reported uint64 // the value of count before the votes were last voided
	index    uint64 // a Raft index at which that had happened
}

// add never blocks.
func (l *losses) add() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	broadcast.Notify(l.due)
}

// whole returns the value for fs.Upkeep.Whole, given that of the keeper.
func (l *losses) whole(inspected uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reported < l.count || inspected < l.index {
		return 0
	}
	return inspected
}

// report calls void, which voids the node's votes and returns a Raft index after that.
func (l *losses) report(void func() (uint64, error)) error {
	l.mu.Lock()
	count := l.count
	l.mu.Unlock()
	index, err := void()
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reported, l.index = count, index
	return nil
}

// reportLostVotes has the leader void this node's votes whenever it may have lost staged blobs, until ctx
// ends. An inspection then finds the blobs of transactions that were committed before that.
func (n *Node) reportLostVotes(ctx context.Context) error {
	void := func() (uint64, error) {
		err := n.peers.AtLeader(n.ring.Cluster(), joinTimeout, func(c *metarpc.Client) error {
			return c.VoidVotes(ctx, n.dir.ID)
		})
		if err != nil {
			return 0, err
		}
		return n.awaitCommitted(ctx)
	}
	for {
		select {
		case <-n.losses.due:
		case <-ctx.Done():
			return ctx.Err()
		}
		for wait := (retry.Backoff{Min: joinPause, Max: joinPauseMax}); ctx.Err() == nil; _ = wait.Sleep(ctx) {
			err := n.losses.report(void)
			if err == nil {
				n.log.Info("told the leader to have unfinished writes to this node repeated")
				n.keeper.inspect()
				break
			}
			n.log.Debug("cannot tell the leader that staged blobs may be lost; retrying", "err", err)
		}
	}
}

// awaitCommitted returns the last entry that has changed the metadata. If this node has metadata, it
// waits until that has the entry.
func (n *Node) awaitCommitted(ctx context.Context) (uint64, error) {
	index, err := n.catalog.Committed(ctx)
	if err != nil || !n.catalog.UsesLocal() {
		return index, err
	}
	return index, n.catalog.Local.Reach(ctx, index)
}
