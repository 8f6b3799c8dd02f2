package manage

import (
	"context"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// BeginDrain has a node drained, unless the other servers cannot take its data. isNew is false if it
// was drained already.
func BeginDrain(ctx context.Context, c *metarpc.Client, id fs.NodeID) (isNew bool, _ error) {
	s, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return false, err
	}
	isNew = slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == id && n.Member && !n.Draining })
	if isNew {
		if err := checkDrain(ctx, c, id); err != nil {
			return false, err
		}
	}
	return isNew, NoNode(id, c.DrainNode(ctx, id, true))
}

func checkDrain(ctx context.Context, c *metarpc.Client, id fs.NodeID) error {
	const refusal = "node %s is not drained, because no other node can take its data: "
	switch plan, err := c.Removal(ctx, id); {
	case err != nil:
		return err
	case plan.LacksServers > 0:
		return fmt.Errorf(refusal+`its replicas need %s. Add a server first, or lower the replicas with "dfs policy set" `+
			"and wait until the cluster has applied that: %w", id, printable.Plural(plan.LacksServers, "more server"), fs.ErrBusy)
	case plan.LacksBytes > 0:
		return fmt.Errorf(refusal+"the servers that can take it lack at least %s. Add a server or a disk first, or free space; "+
			"files in the trash count, too: %w", id, humanize.IBytes(plan.LacksBytes), fs.ErrBusy)
	}
	return nil
}
