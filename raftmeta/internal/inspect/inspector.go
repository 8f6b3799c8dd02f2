// Package inspect serves the calls that only look: status, explain, audit, dump, du and watch. Apart
// from Blobs, any node serves them from its own state and without a majority, so a reply may be old.
package inspect

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/changes"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/storage"
)

// Node is what an Inspector needs of its node.
type Node struct {
	*membership.Roster
	Store     *storage.Store
	Progress  *machine.Progress
	Changes   *changes.Feed
	Encrypted bool
	ReplayEnd uint64 // the last entry that the log had at the start

	Version   func(fs.NodeID) string                                        // of dfsnode; "" if unknown
	Leading   func() (term uint64, l *leader.Leader, m *membership.Manager) // l is nil unless this node leads
	Quorum    func(context.Context) bool                                    // whether a leader had a majority a moment ago
	Read      func(context.Context, func(*storage.ReadView) error) error    // a linearizable read
	NotLeader func() error
}

// Inspector serves the calls that describe a node and its state.
type Inspector struct {
	n      Node
	counts countQueue
}

// New returns the Inspector of a node that is starting.
func New(n Node) *Inspector { return &Inspector{n: n, counts: newCountQueue()} }

// isReplaying reports whether the node has yet to apply a committed command that its log had at the
// start. The indexes alone do not tell, because Raft's own entries do not raise the applied one.
func (in *Inspector) isReplaying(applied, commit uint64) bool {
	for index := applied + 1; index <= min(commit, in.n.ReplayEnd); index++ {
		var entry raft.Log
		if err := in.n.Store.Log.GetLog(index, &entry); err != nil || entry.Type == raft.LogCommand {
			return true
		}
	}
	return false
}

// needMetadata returns an error if this node has no metadata. It names a node that has them.
func (in *Inspector) needMetadata() error {
	if applied, _ := in.n.Progress.Now(); applied > 0 {
		return nil
	}
	return fmt.Errorf("this node holds no metadata: %w", in.n.NotLeader())
}
