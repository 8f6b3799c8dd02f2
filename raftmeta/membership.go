package raftmeta

import (
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/state"
)

var _ fs.Membership = (*Node)(nil)

// Join implements fs.Membership. It may be repeated. A node calls it at every start, because its
// address may have changed.
func (n *Node) Join(ctx context.Context, node fs.NodeInfo, cluster string) (fs.Joined, error) {
	ctx, cancel := n.bound(ctx)
	defer cancel()
	joined, err := n.join(ctx, node, cluster)
	if err != nil {
		return fs.Joined{}, fmt.Errorf("join %s: %w", node.ID, err)
	}
	return joined, nil
}

func (n *Node) join(ctx context.Context, node fs.NodeInfo, cluster string) (fs.Joined, error) {
	if err := consensus.CheckNode(node); err != nil {
		return fs.Joined{}, err
	}
	config, err := ask(ctx, n, func(s *snapshot) (state.Config, error) {
		c, ok, err := s.Config()
		if err == nil && !ok {
			err = fmt.Errorf("the cluster is still being formed: %w", fs.ErrUnavailable)
		}
		return c, err
	})
	if err != nil {
		return fs.Joined{}, err
	}
	if cluster != "" && cluster != config.Cluster {
		return fs.Joined{}, fmt.Errorf("the node belongs to cluster %s, this is cluster %s: %w", cluster, config.Cluster, fs.ErrWrongCluster)
	}
	r, err := n.leading(ctx)
	if err != nil {
		return fs.Joined{}, err
	}
	r.members.Lock()
	defer r.members.Unlock()
	removed, err := n.removed(node.ID)
	if err != nil {
		return fs.Joined{}, err
	}
	if removed {
		return fs.Joined{}, n.dismiss(ctx, node.ID)
	}
	if err := n.refuseOutdated(node); err != nil {
		return fs.Joined{}, err
	}
	if err := r.refuseOlder(node); err != nil {
		return fs.Joined{}, err
	}
	if err := n.refuseClone(ctx, node); err != nil {
		return fs.Joined{}, err
	}
	if err := r.replaceServer(ctx, node); err != nil {
		return fs.Joined{}, err
	}
	if err := r.refuseSecond(node); err != nil {
		return fs.Joined{}, err
	}
	if err := n.clearAddress(ctx, node); err != nil {
		return fs.Joined{}, err
	}
	if err := n.putNode(ctx, node); err != nil {
		return fs.Joined{}, err
	}
	metadata, err := r.admit(ctx, node)
	return fs.Joined{Cluster: config.Cluster, Metadata: metadata, Recovered: n.Recovered()}, err
}

// clearAddress takes the address of node away from another member that had it, because that member
// cannot be there any more. It remains a member, with an address that does not exist.
func (n *Node) clearAddress(ctx context.Context, node fs.NodeInfo) error {
	for _, s := range n.adapter.Servers() {
		if string(s.Address) != node.Addr || s.ID == consensus.ServerOf(node) {
			continue
		}
		n.logger.Warn("a new node uses the address of another member, which must have gone", "new", node.ID, "gone", s.ID,
			"addr", node.Addr)
		if err := n.addServer(ctx, s.ID, goneAddr(consensus.NodeOf(s.ID))); err != nil {
			return err
		}
	}
	for _, m := range n.members() {
		if m.Addr == node.Addr && m.ID != node.ID {
			if err := n.putNode(ctx, fs.NodeInfo{ID: m.ID, Addr: goneAddr(m.ID), Zone: m.Zone}); err != nil {
				return err
			}
		}
	}
	return nil
}

// goneAddr returns an address that no resolver knows (RFC 2606). It is different for each node,
// because Raft requires that.
func goneAddr(id fs.NodeID) string { return string(id) + goneSuffix }

const goneSuffix = ".invalid:0"

func isGoneAddr(addr string) bool { return strings.HasSuffix(addr, goneSuffix) }

// putNode records a node in the state, unless the same record exists.
func (n *Node) putNode(ctx context.Context, node fs.NodeInfo) error {
	for _, m := range n.members() {
		if m.ID == node.ID && m.Addr == node.Addr && (m.Zone == node.Zone || node.Zone == "") {
			return nil
		}
	}
	_, err := n.change(ctx, &command.PutNode{Node: node})
	return err
}

// addServer adds a server to Raft as a learner, or changes the address of a member. A voter remains
// one.
func (n *Node) addServer(ctx context.Context, id raft.ServerID, addr string) error {
	for _, s := range n.adapter.Servers() {
		if s.ID == id && string(s.Address) == addr {
			return nil
		}
	}
	n.logger.Info("adding a member, or changing its address", "member", id, "addr", addr)
	f := n.raft.Load().AddNonvoter(id, raft.ServerAddress(addr), 0, n.cfg.Timings.Operation)
	if err := await(ctx, f); err != nil {
		return n.raftError(err)
	}
	return nil
}
