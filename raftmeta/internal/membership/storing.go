package membership

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/space"
)

// recordStoring records members that now accept blobs. From then on they count for min-replicas;
// see DESIGN.md, "Members and voters".
func (r *Manager) recordStoring(ctx context.Context) error {
	var heard map[fs.NodeID]fs.NodeInfo
	for _, member := range r.Records() {
		if member.Storing {
			continue
		}
		if heard == nil {
			heard = r.Heard()
		}
		if !r.stores(ctx, heard[member.ID]) {
			continue
		}
		if err := r.recordStoringMember(ctx, member.ID); err != nil {
			return err
		}
	}
	return nil
}

func (r *Manager) recordStoringMember(ctx context.Context, id fs.NodeID) error {
	r.mu.Lock() // so that it does not overwrite a new address from Join with the old one
	defer r.mu.Unlock()
	for _, member := range r.Records() {
		if member.ID != id || member.Storing {
			continue
		}
		if _, err := r.log.Change(ctx, &command.PutNode{Node: member.NodeInfo, Storing: true}); err != nil {
			return err
		}
		r.Logger.Info("a member stores blobs and counts for min-replicas from now on", "member", id)
	}
	return nil
}

// stores reports whether a node accepts blobs: gossip says so, and the node replies to this leader,
// which uses the same port. It may wait for the network, so the caller must not hold mu.
func (r *Manager) stores(ctx context.Context, n fs.NodeInfo) bool {
	if can := space.Of(&n); !can.TakesRepairs || !can.HasDisks {
		return false
	}
	if r.Replies(n.ID) {
		return true
	}
	if _, called := r.callers.get(n.ID); !called || r.Reach == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timings.Heartbeat)
	defer cancel()
	return r.Reach(ctx, n.Addr) == nil
}

// voidGone voids the votes of each member that has died or left, once. Repair replaces only those of its
// copies that the metadata lists.
func (r *Manager) voidGone(ctx context.Context) error {
	heard := r.Heard()
	// Gossip never hears of a member that died before this node started.
	knowsAllLiving := heard[consensus.NodeOf(r.Server)].State.Works() && time.Since(r.began) > r.Timings.Failed
	for _, m := range r.Members() {
		state := heard[m.ID].State
		gone := state.IsGone() || state == fs.NodeUnknown && knowsAllLiving
		if gone && !r.voided[m.ID] {
			if _, err := r.log.Change(ctx, &command.VoidVotes{Node: m.ID}); err != nil {
				return err
			}
		}
		r.voided[m.ID] = gone
	}
	return nil
}
