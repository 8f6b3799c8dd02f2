package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
)

// A node that starts at a new address has either moved, or is a clone of one that still runs. See
// DESIGN.md, "New addresses and clones".

// cloneTimeout is how long a node's old address may take to reply.
const cloneTimeout = 2 * time.Second

// refuseClone returns fs.ErrExist if a member that joins with a new address still runs at the old
// one, and fs.ErrBusy as long as it may.
func (r *Manager) refuseClone(ctx context.Context, node fs.NodeInfo) error {
	members := r.Members()
	i := slices.IndexFunc(members, func(m fs.NodeInfo) bool { return m.ID == node.ID })
	if i < 0 || members[i].Addr == node.Addr {
		return nil
	}
	old := members[i].Addr
	if err := r.AskOldAddress(ctx, old, node); err != nil {
		return err
	}
	if g := r.Heard()[node.ID]; g.State == fs.NodeAlive && g.Addr == old && g.Directory == node.Directory {
		return fmt.Errorf("gossip has just heard node %s at %s with the same data directory: "+
			"if that process has ended, this works within seconds: %w", node.ID, old, fs.ErrBusy)
	}
	return nil
}

// AskOldAddress returns fs.ErrExist if another process runs as node at the address old.
func (r *Roster) AskOldAddress(ctx context.Context, old string, node fs.NodeInfo) error {
	if old == node.Addr || IsGoneAddr(old) || r.RunsAt == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cloneTimeout)
	defer cancel()
	if r.RunsAt(ctx, old, node, r.ClusterID()) {
		return fmt.Errorf("node %s runs at %s, and the process at %s has a copy of its data directory: %w", node.ID, old,
			node.Addr, fs.ErrExist)
	}
	return nil
}
