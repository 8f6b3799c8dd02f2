package node

import (
	"context"

	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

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
		case <-n.losses.Due:
		case <-ctx.Done():
			return ctx.Err()
		}
		for wait := (retry.Backoff{Min: joinPause, Max: joinPauseMax}); ctx.Err() == nil; _ = wait.Sleep(ctx) {
			err := n.losses.Report(void)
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
