package raftmeta

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// keepMembers records which members store blobs, completes removals, chooses who holds the metadata,
// and raises the feature level, until the leader term ends.
func (r *leaderTerm) keepMembers() {
	for retry.Sleep(r.ctx, min(r.n.cfg.Timings.Heartbeat, 400*time.Millisecond)) == nil {
		if err := r.recordStoring(); err != nil && r.ctx.Err() == nil {
			r.n.logger.Debug("cannot record that a member stores blobs", "err", err)
		}
		if err := r.finishRemovals(); err != nil && r.ctx.Err() == nil {
			r.n.logger.Debug("cannot finish the removal of a member", "err", err)
		}
		if err := r.keepHolders(); err != nil && r.ctx.Err() == nil {
			r.n.logger.Debug("cannot change who holds the metadata", "err", err)
		}
		if err := r.raiseLevel(); err != nil && r.ctx.Err() == nil {
			r.n.logger.Debug("cannot raise the feature level", "err", err)
		}
	}
}

// recordStoring records members that now accept blobs. From then on they count for min-replicas;
// see DESIGN.md, "Members".
func (r *leaderTerm) recordStoring() error {
	ctx, cancel := r.n.bound(r.ctx)
	defer cancel()
	var heard map[fs.NodeID]fs.NodeInfo
	for _, member := range r.n.records() {
		if member.Storing {
			continue
		}
		if heard == nil {
			heard = r.n.gossip()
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

func (r *leaderTerm) recordStoringMember(ctx context.Context, id fs.NodeID) error {
	r.members.Lock() // so that it does not overwrite a new address from Join with the old one
	defer r.members.Unlock()
	for _, member := range r.n.records() {
		if member.ID != id || member.Storing {
			continue
		}
		if _, err := r.n.change(ctx, &command.PutNode{Node: member.NodeInfo, Storing: true}); err != nil {
			return err
		}
		r.n.logger.Info("a member stores blobs and counts for min-replicas from now on", "member", id)
	}
	return nil
}

// stores reports whether a node accepts blobs: gossip says so, and the node answers this leader,
// which uses the same port. It may wait for the network, so the caller must not hold members.
func (r *leaderTerm) stores(ctx context.Context, n fs.NodeInfo) bool {
	if n.State != fs.NodeAlive || n.Load.ReadOnly || n.Load.DiskTotalBytes == 0 {
		return false
	}
	if r.answers(n.ID) {
		return true
	}
	if _, called := r.callers.get(n.ID); !called || r.n.cfg.Reach == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, r.n.cfg.Timings.Heartbeat)
	defer cancel()
	return r.n.cfg.Reach(ctx, n.Addr) == nil
}

// records returns the members from the local state, and whether they count for min-replicas.
func (n *Node) records() []state.NodeRecord {
	var list []state.NodeRecord
	err := n.local(func(s *snapshot) (err error) {
		list, err = s.NodeRecords()
		return err
	})
	if err != nil && n.ctx.Err() == nil {
		n.logger.Warn("cannot list the nodes", "err", err)
	}
	return list
}
