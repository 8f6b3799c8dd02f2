package raftmeta

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/votewatch"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// Local implements leader.Log.
func (r *leaderTerm) Local(fn func(v state.View, index uint64) error) error { return r.n.Local(fn) }

// Read implements leader.Log.
func (r *leaderTerm) Read(ctx context.Context, fn func(v state.View, index uint64) error) error {
	return r.readIn(ctx, func(s *storage.ReadView) error { return fn(s.View, s.Index) })
}

// AwaitProof implements leader.Log.
func (r *leaderTerm) AwaitProof(ctx context.Context, since time.Time) error {
	if r.n.adapter.HasReadLease(r.term) {
		return nil
	}
	return r.proveFollowed(ctx, since, false)
}

// Propose implements leader.Log.
func (r *leaderTerm) Propose(ctx context.Context, cmd []byte, settled func(leader.Outcome)) leader.Outcome {
	return r.n.proposer.submit(ctx, &proposal{data: cmd, term: r.term, reply: make(chan leader.Outcome, 1), decided: settled})
}

// NotLeader implements leader.Log.
func (r *leaderTerm) NotLeader() error { return r.n.notLeader() }

// Nodes implements leader.Log.
func (r *leaderTerm) Nodes() fs.Event { return r.n.roster.News() }

// NextTick implements leader.Log.
func (*leaderTerm) NextTick(period time.Duration) time.Duration { return period }

// LogSpace implements leader.Log. Members tell how much space they have by gossip, which is late.
// Those that gossip does not see alive, or that do not tell (older versions), are left out. So are
// nodes that are not in Raft's configuration.
func (r *leaderTerm) LogSpace() (list []leader.LogSpace) {
	n := r.n
	if bytes, full, err := n.store.Disk.Free(); err == nil {
		list = append(list, leader.LogSpace{Node: n.cfg.ID, Bytes: bytes, Full: full})
	}
	inRaft := map[fs.NodeID]bool{}
	for _, s := range n.adapter.Servers() {
		inRaft[consensus.NodeOf(s.ID)] = true
	}
	for _, member := range n.roster.Nodes() {
		load := &member.Load
		if member.ID == n.cfg.ID || !inRaft[member.ID] || member.State != fs.NodeAlive ||
			load.MetaFreeBytes == 0 && !load.MetaFull {
			continue
		}
		list = append(list, leader.LogSpace{Node: member.ID, Bytes: load.MetaFreeBytes, Full: load.MetaFull,
			Behind: n.store.Log.BytesAfter(n.cfg.Details(member.ID).Applied)})
	}
	return list
}

// Change implements membership.Log.
func (r *leaderTerm) Change(ctx context.Context, cmd command.Command) (state.Reply, error) {
	return r.n.change(ctx, cmd)
}

// RaiseLevel implements membership.Log.
func (r *leaderTerm) RaiseLevel(ctx context.Context, level uint64) error {
	return r.leader.RaiseLevel(ctx, level)
}

// WatchVotes implements membership.Log.
func (r *leaderTerm) WatchVotes(id fs.NodeID) *votewatch.Watch { return r.leader.WatchVotes(id) }

// TransferLeadership implements membership.Log.
func (r *leaderTerm) TransferLeadership() { r.n.transferLeadership() }

// RaftError implements membership.Log.
func (r *leaderTerm) RaftError(err error) error { return r.n.raftError(err) }
