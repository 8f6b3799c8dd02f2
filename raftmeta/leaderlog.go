package raftmeta

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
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

// proofsMax is how often AwaitProof asks for heartbeats at most in one heartbeat time-out.
const proofsMax = 50

// AwaitProof implements leader.Log.
func (r *leaderTerm) AwaitProof(ctx context.Context, since time.Time) error {
	if r.hasReadLease(ctx) {
		return nil
	}
	if last, _ := r.n.adapter.FollowedAt(r.term); last.Before(since) {
		time.Sleep(time.Until(last.Add(r.n.cfg.Timings.Heartbeat / proofsMax)))
	}
	return r.proveFollowed(ctx, since)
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

// RaftError implements membership.Log.
func (r *leaderTerm) RaftError(err error) error { return r.n.raftError(err) }
