package raftmeta

import (
	"context"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/calls"
	"dfs/raftmeta/internal/inspect"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
)

// newFSM returns the state machine of a node whose store is open.
func newFSM(n *Node) *machine.FSM {
	return machine.New(n.ctx, machine.Config{
		DB: n.store.State, Progress: n.progress, Checkpoints: n.checkpoints, Feed: n.changes, Audit: n.audit,
		Faults: n.cfg.Faults, Logger: n.logger, Fail: n.fail, AwaitSpace: n.space.awaitSpace,
		Synced: n.store.Log.WaitSynced, Reached: n.store.History.Advance, Newest: n.store.Snapshots.List,
		Awaited: func() bool { return n.isRaftLeader() || n.proposer.waiting() },
		Decided: func(index uint64, cmd command.Command, reply *state.Reply) {
			n.onDecided(index, cmd, reply)
			if _, ok := cmd.(*command.Init); ok {
				n.learnClusterID()
			}
		},
		Restored: func() {
			n.decisions.missed.Store(true)
			n.learnClusterID()
		},
	})
}

// connect makes the parts that need the node's id in Raft. It starts nothing.
func (n *Node) connect(replayEnd uint64) {
	c, t := &n.cfg, &n.cfg.Timings
	n.adapter = consensus.New(n.ctx, consensus.Config{
		Self: n.server, Transport: c.Transport, Raft: n.raft.Load, Checkpoints: n.checkpoints, Level: c.newestLevel(),
		Logger: n.logger, NoReadLease: c.NoLease, Log: n.store.Log, History: n.store.History, Space: n.space,
		Compared: n.divergence.queueVerdict, Dropped: n.divergence.keepDropped, Since: c.since,
		Locate: func(id raft.ServerID) raft.ServerAddress { return membership.Locate(c.Gossip(), id) },
		Timings: consensus.Timings{Heartbeat: t.Heartbeat, Election: t.Election, LeaderLease: t.LeaderLease,
			ReadLease: t.ReadLease},
	})
	n.newcomers = make(chan chan struct{})
	n.roster = &membership.Roster{
		ID: c.ID, Server: n.server, Voters: c.Voters, Metadata: c.Metadata, Level: c.newestLevel(),
		Ctx: n.ctx, State: n.store.State, Adapter: n.adapter, Faults: c.Faults, Logger: n.logger,
		Raft: n.raft.Load, ClusterID: n.ClusterID, Gossip: c.Gossip, Reach: c.Reach, RunsAt: c.RunsAt, Doubts: c.Doubts,
		Applied: func(id fs.NodeID) uint64 { return c.Details(id).Applied }, ShortenReplay: n.shortenReplay,
		Timings: membership.Timings{Heartbeat: t.Heartbeat, Operation: t.Operation, Stable: t.Stable, Failed: t.Failed,
			Forsake: t.Forsake, Release: t.Release},
	}
	node := calls.Node{Timeout: t.Operation, Change: n.change, Read: n.read}
	node.Leading = func(ctx context.Context) (*leader.Leader, *membership.Manager, error) {
		r, err := n.leading(ctx)
		if err != nil {
			return nil, nil, err
		}
		return r.leader, r.members, nil
	}
	n.mountCalls, n.adminCalls, n.inspector = calls.NewMounts(node), calls.NewAdmin(node), newInspector(n, replayEnd)
}

// newInspector returns the part of the node that serves Status, Explain and the like.
func newInspector(n *Node, replayEnd uint64) *inspect.Inspector {
	version := func(id fs.NodeID) string {
		if id == n.cfg.ID {
			return n.cfg.Version
		}
		return n.cfg.Details(id).Version
	}
	leading := func() (uint64, *leader.Leader, *membership.Manager) {
		if r, _ := n.leader.get(); r != nil {
			return r.term, r.leader, r.members
		}
		return 0, nil, nil
	}
	return inspect.New(inspect.Node{Roster: n.roster, Store: n.store, Progress: n.progress, Changes: n.changes,
		Encrypted: n.cfg.Keys != nil, ReplayEnd: replayEnd,
		Version: version, Leading: leading, Quorum: n.quorum, Read: n.read, NotLeader: n.notLeader})
}
