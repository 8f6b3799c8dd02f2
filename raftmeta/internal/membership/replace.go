package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
)

// replaceServer removes the old server of a node from Raft's configuration when the node joins with
// another metadata directory, because its disk was replaced. The node then joins as a learner, and
// votes when it has caught up.
//
// A server that may still be alive is never replaced, because two processes with the same name
// would replace each other again and again. If the old server replies, the new one is refused with
// fs.ErrExist. Until the old one has been silent for long enough, it is refused with fs.ErrBusy.
// The caller holds r.mu.
func (r *Manager) replaceServer(ctx context.Context, node fs.NodeInfo) error {
	for _, s := range r.Adapter.Servers() {
		if consensus.NodeOf(s.ID) != node.ID || s.ID == consensus.ServerOf(node) {
			continue
		}
		if err := r.replaceable(s, node); err != nil {
			return err
		}
		r.Logger.Warn("a node has returned with another data directory; its old server is removed from Raft, "+
			"and the node joins as a learner", "member", node.ID, "addr", node.Addr, "old", s.ID,
			"new", consensus.ServerOf(node))
		if err := r.removeServer(ctx, s.ID); err != nil {
			return err
		}
		if err := r.Faults.At("replace.removed"); err != nil {
			return err
		}
	}
	return nil
}

// replaceable returns nil if a server is gone and Raft can commit its removal without it.
func (r *Manager) replaceable(old raft.Server, node fs.NodeInfo) error {
	if r.serverReplies(old.ID) {
		return fmt.Errorf("node %s is alive at %s with another data directory: %w", node.ID, old.Address, fs.ErrExist)
	}
	silent := r.silence(old.ID)
	needed := r.Timings.Failed
	if string(old.Address) == node.Addr { // the old process has ended, because the new one uses its port
		needed = r.Adapter.SilenceMax()
	}
	if silent < needed {
		return fmt.Errorf("node %s had another data directory, whose process may still run: "+
			"this leader waits until it has been silent for %s, and has waited for %s: %w", node.ID, needed,
			silent.Round(time.Millisecond), fs.ErrBusy)
	}
	var rest fs.Removal
	for _, s := range r.Adapter.Servers() {
		if s.ID == old.ID || s.Suffrage != raft.Voter {
			continue
		}
		rest.VotersLeft++
		if r.serverReplies(s.ID) {
			rest.VotersAlive++
		}
	}
	if !rest.Quorum() {
		return fmt.Errorf("node %s has lost its vote with its old data directory, "+
			"and of the %d other voters only %d answer: start the others: %w", node.ID, rest.VotersLeft, rest.VotersAlive,
			fs.ErrBusy)
	}
	return nil
}
