package raftmeta

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/storage"
)

// A node that starts at a new address has either moved, or is a clone of one that still runs. See
// DESIGN.md, "New addresses and clones".

// cloneTimeout is how long a node's old address may take to answer.
const cloneTimeout = 2 * time.Second

// locate returns the address at which gossip hears a server now, or "".
func (n *Node) locate(id raft.ServerID) raft.ServerAddress {
	for _, g := range n.cfg.Gossip() {
		if g.State.Works() && consensus.ServerOf(g) == id {
			return raft.ServerAddress(g.Addr)
		}
	}
	return ""
}

// checkNotClone returns fs.ErrExist if this node still runs at the address that its log has for it.
// It is called before Raft starts, because two processes with one identity could vote twice in a
// term.
func (n *Node) checkNotClone(from storage.Recovery) error {
	_, configuration, err := n.endOfLog(from)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(configuration.Servers, func(s raft.Server) bool { return s.ID == n.server })
	if i < 0 {
		return nil
	}
	return n.askOldAddress(n.ctx, string(configuration.Servers[i].Address), fs.NodeInfo{ID: n.cfg.ID, Addr: n.cfg.Addr, Directory: n.directory})
}

// refuseClone returns fs.ErrExist if a member that joins with a new address still runs at the old
// one, and fs.ErrBusy as long as it may.
func (n *Node) refuseClone(ctx context.Context, node fs.NodeInfo) error {
	members := n.members()
	i := slices.IndexFunc(members, func(m fs.NodeInfo) bool { return m.ID == node.ID })
	if i < 0 || members[i].Addr == node.Addr {
		return nil
	}
	old := members[i].Addr
	if err := n.askOldAddress(ctx, old, node); err != nil {
		return err
	}
	if g := n.gossip()[node.ID]; g.State == fs.NodeAlive && g.Addr == old && g.Directory == node.Directory {
		return fmt.Errorf("gossip has just heard node %s at %s with the same data directory: if that process has ended, this works within seconds: %w",
			node.ID, old, fs.ErrBusy)
	}
	return nil
}

// askOldAddress returns fs.ErrExist if another process runs as node at the address old.
func (n *Node) askOldAddress(ctx context.Context, old string, node fs.NodeInfo) error {
	if old == node.Addr || isGoneAddr(old) || n.cfg.RunsAt == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cloneTimeout)
	defer cancel()
	if n.cfg.RunsAt(ctx, old, node, n.ClusterID()) {
		return fmt.Errorf("node %s runs at %s, and the process at %s has a copy of its data directory: %w", node.ID, old, node.Addr, fs.ErrExist)
	}
	return nil
}
