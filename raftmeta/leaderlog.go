package raftmeta

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
)

// leaderLog is this node's log and state as package leader uses them during one term.
type leaderLog struct{ r *leaderTerm }

var _ leader.Log = leaderLog{}

// Local implements leader.Log.
func (l leaderLog) Local(fn func(v state.View, index uint64) error) error { return l.r.n.Local(fn) }

// Read implements leader.Log.
func (l leaderLog) Read(ctx context.Context, fn func(v state.View, index uint64) error) error {
	return l.r.n.readIn(ctx, l.r, func(s *snapshot) error { return fn(s.View, s.index) })
}

// ProveLeader implements leader.Log.
func (l leaderLog) ProveLeader(ctx context.Context, since time.Time) error {
	return l.r.n.proveLeader(ctx, l.r, since)
}

// AwaitProof implements leader.Log.
func (l leaderLog) AwaitProof(ctx context.Context, since time.Time) error {
	if l.r.n.adapter.HasReadLease(l.r.term) {
		return nil
	}
	return l.r.n.proveFollowed(ctx, l.r, since, false)
}

// Propose implements leader.Log.
func (l leaderLog) Propose(ctx context.Context, cmd []byte, settled func(leader.Outcome)) leader.Outcome {
	return l.r.n.proposer.submit(ctx, &proposal{data: cmd, term: l.r.term, answer: make(chan leader.Outcome, 1), decided: settled})
}

// NotLeader implements leader.Log.
func (l leaderLog) NotLeader() error { return l.r.n.notLeader() }

// Nodes implements leader.Log.
func (l leaderLog) Nodes() fs.Event { return l.r.n.news() }

// NextTick implements leader.Log.
func (leaderLog) NextTick(period time.Duration) time.Duration { return period }

// LogSpace implements leader.Log. Members tell how much space they have by gossip, which is late.
// Those that gossip does not see alive, or that do not tell (older versions), are left out.
func (l leaderLog) LogSpace() (list []leader.LogSpace) {
	n := l.r.n
	if bytes, full, err := n.store.Disk.Free(); err == nil {
		list = append(list, leader.LogSpace{Node: n.cfg.ID, Bytes: bytes, Full: full})
	}
	for _, member := range n.nodes() {
		load := &member.Load
		if member.ID == n.cfg.ID || member.State != fs.NodeAlive || load.MetaFreeBytes == 0 && !load.MetaFull {
			continue
		}
		list = append(list, leader.LogSpace{Node: member.ID, Bytes: load.MetaFreeBytes, Full: load.MetaFull,
			Behind: n.store.Log.BytesAfter(n.cfg.Details(member.ID).Applied)})
	}
	return list
}
