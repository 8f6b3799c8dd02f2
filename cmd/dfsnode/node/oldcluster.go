package node

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

const oldClusterInterval = time.Second // between two checks

// watchOldCluster ends a node that has lost its disk and then formed a new cluster of one node,
// because no member of its old cluster was running at that time. It notices this when a member of
// the old cluster contacts this node's Raft. It ends the node only while the new cluster is empty:
// a cluster with files may be in use, and the old members also contact a node that --sole-voter has
// separated from them.
func (n *Node) watchOldCluster(ctx context.Context) error {
	for retry.Sleep(ctx, oldClusterInterval) == nil {
		if !n.raft.IsFormerMember() || !n.leadsEmptyCluster(ctx) {
			continue
		}
		return fmt.Errorf("node %s has formed a new, empty cluster, but another running cluster lists it as a member: its data was lost, or --dir is wrong; "+
			"to return to that cluster, delete %s and start the node again with --join and the address of a member: %w", n.dir.id, n.dir.path, fs.ErrWrongCluster)
	}
	return ctx.Err()
}

// leadsEmptyCluster reports whether this node leads a cluster without other members and without
// files. A node that is still catching up with a larger cluster is not its leader.
func (n *Node) leadsEmptyCluster(ctx context.Context) bool {
	if !n.meta.IsLeader() {
		return false
	}
	r, err := n.meta.Raft(ctx)
	if err != nil || len(r.Servers) != 1 {
		return false
	}
	s, err := n.meta.Statfs(ctx, fs.RootIno)
	return err == nil && s.Inodes <= 1 // only the root directory
}
