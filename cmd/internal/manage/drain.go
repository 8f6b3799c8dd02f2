package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/space"
)

// BeginDrain has a node drained, unless too few servers would be left for its data. isNew is false if it
// was drained already.
func BeginDrain(ctx context.Context, c *metarpc.Client, id fs.NodeID) (isNew bool, _ error) {
	s, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return false, err
	}
	s = survey.FromLeader(ctx, c, s)
	isNew = slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == id && n.Member && !n.Draining })
	if isNew {
		if err := checkDrain(ctx, c, s, id); err != nil {
			return false, err
		}
	}
	return isNew, NoNode(id, c.DrainNode(ctx, id, true))
}

// checkDrain counts the nodes that are down, because they may return.
func checkDrain(ctx context.Context, c *metarpc.Client, s *fs.Status, id fs.NodeID) error {
	others := 0
	for _, n := range s.Nodes {
		if n.Member && n.ID != id && space.Of(&n.NodeInfo).Keeps {
			others++
		}
	}
	trees, err := diagnosis.Policies(diagnosis.QuotasOf(ctx, c))
	replicas := cmp.Or(diagnosis.PolicyAt(trees, "/").Replicas, s.Replicas)
	for _, tree := range trees {
		if tree.Used.Bytes > 0 {
			replicas = max(replicas, tree.Policy.Replicas)
		}
	}
	if err != nil || others >= replicas { // an older leader has no policies
		return nil
	}
	plan, err := c.Removal(ctx, id)
	if err != nil || plan.Blobs == 0 {
		return err
	}
	return fmt.Errorf("node %s is not drained, because no other node can take its data: that would leave %s for %s. "+
		`Add a server first, or lower the replicas with "dfs policy set": %w`, id, printable.Plural(others, "server"),
		printable.Plural(replicas, "replica"), fs.ErrBusy)
}
