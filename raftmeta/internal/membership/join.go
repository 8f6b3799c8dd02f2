package membership

import (
	"context"
	"strings"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/state"
)

// Join makes a node a member, or updates its record. It reports whether the node holds the metadata.
func (r *Manager) Join(ctx context.Context, node fs.NodeInfo) (metadata bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	removed, err := r.Removed(node.ID)
	if err != nil {
		return false, err
	}
	if removed {
		return false, r.dismiss(ctx, node.ID)
	}
	if err := r.refuseOutdated(node); err != nil {
		return false, err
	}
	if err := r.refuseOlder(node); err != nil {
		return false, err
	}
	if err := r.refuseClone(ctx, node); err != nil {
		return false, err
	}
	if err := r.replaceServer(ctx, node); err != nil {
		return false, err
	}
	if err := r.refuseSecond(node); err != nil {
		return false, err
	}
	if err := r.clearAddress(ctx, node); err != nil {
		return false, err
	}
	if err := r.putNode(ctx, node); err != nil {
		return false, err
	}
	return r.admit(ctx, node)
}

// clearAddress takes the address of node away from another member that had it, because that member
// cannot be there any more. It remains a member, with an address that does not exist.
func (r *Manager) clearAddress(ctx context.Context, node fs.NodeInfo) error {
	for _, s := range r.Adapter.Servers() {
		if string(s.Address) != node.Addr || s.ID == consensus.ServerOf(node) {
			continue
		}
		r.Logger.Warn("a new node uses the address of another member, which must have gone", "new", node.ID, "gone", s.ID,
			"addr", node.Addr)
		if err := r.addServer(ctx, s.ID, goneAddr(consensus.NodeOf(s.ID))); err != nil {
			return err
		}
	}
	for _, m := range r.Members() {
		if m.Addr == node.Addr && m.ID != node.ID {
			if err := r.putNode(ctx, fs.NodeInfo{ID: m.ID, Addr: goneAddr(m.ID), Zone: m.Zone, Witness: m.Witness}); err != nil {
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

// IsGoneAddr reports whether addr is the address of a member whose own one another member has taken.
func IsGoneAddr(addr string) bool { return strings.HasSuffix(addr, goneSuffix) }

// putNode records a node in the state, unless the same record exists. While the feature level is too low,
// a witness joins as a server, because the level may be waiting for this very node. It asks again later.
func (r *Manager) putNode(ctx context.Context, node fs.NodeInfo) error {
	level, err := machine.Level(r.State)
	if err != nil {
		return err
	}
	node.Witness = node.Witness && level >= state.LevelWitnesses
	for _, m := range r.Members() {
		if m.ID == node.ID && m.Addr == node.Addr && (m.Zone == node.Zone || node.Zone == "") && m.Witness == node.Witness {
			return nil
		}
	}
	_, err = r.log.Change(ctx, &command.PutNode{Node: node})
	return err
}

// addServer adds a server to Raft as a learner, or changes the address of a member. A voter remains
// one.
func (r *Manager) addServer(ctx context.Context, id raft.ServerID, addr string) error {
	isNew := true
	for _, s := range r.Adapter.Servers() {
		if s.ID == id && string(s.Address) == addr {
			return nil
		}
		isNew = isNew && s.ID != id
	}
	if isNew && r.ShortenReplay != nil {
		r.ShortenReplay(ctx)
	}
	r.Logger.Info("adding a member, or changing its address", "member", id, "addr", addr)
	f := r.Raft().AddNonvoter(id, raft.ServerAddress(addr), 0, r.Timings.Operation)
	if err := consensus.Await(ctx, f); err != nil {
		return r.log.RaftError(err)
	}
	return nil
}
