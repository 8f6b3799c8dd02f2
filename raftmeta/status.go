package raftmeta

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/inspect"
)

// Resting returns false.
//
// Deprecated: a node works in the same way whether or not the cluster is used.
func (n *Node) Resting() bool { return false }

// LeaderChanges returns how often this node has learned of a new leader since it was opened. It may
// be this node itself.
func (n *Node) LeaderChanges() uint64 { return n.leaderChanges.Load() }

// MetadataBytes returns the size of all keys and values of the metadata on this node.
func (n *Node) MetadataBytes() int64 { return n.store.State.Size() }

// quorum reports whether there was a leader with a majority a moment ago. The leader proves that.
// Another node only checks when it last heard from the leader.
func (n *Node) quorum(ctx context.Context) bool {
	moment := n.adapter.SilenceMax()
	rf := n.raft.Load()
	r, _ := n.leader.get()
	if r == nil {
		_, id := rf.LeaderWithID()
		return id != "" && id != n.server && time.Since(rf.LastContact()) < moment
	}
	ctx, cancel := context.WithTimeout(ctx, moment)
	defer cancel()
	return r.ProveLeader(ctx, time.Now().Add(-moment)) == nil
}

// MayDump returns ErrAccess if the caller may see only a subtree, and so gets no dump.
func MayDump(ctx context.Context) error { return inspect.MayDump(ctx) }

// HideFromCaller removes from a status what the caller in ctx may not see.
func HideFromCaller(ctx context.Context, s *fs.Status) { inspect.HideFromCaller(ctx, s) }
