package raftmeta

import (
	"context"
	"sync"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/succession"
)

// HandOverTo tries for a few seconds to make another voter the leader, if this node leads. After a
// failure the node keeps trying any voter, because it has given up its read lease for this term.
func (n *Node) HandOverTo(next fs.NodeID) {
	r, _ := n.leader.get()
	switch {
	case r == nil:
	case next == "":
		r.HandOverTo(nil)
	default:
		r.HandOverTo([]fs.NodeID{next})
	}
}

// Successor returns the voter that would be the best next leader. It returns "" if this node does not lead,
// or if all others are slow, full, behind, or witnesses.
func (n *Node) Successor() fs.NodeID {
	if r, _ := n.leader.get(); r != nil {
		if best, _ := r.members.Successors(); len(best) > 0 {
			return best[0]
		}
	}
	return ""
}

// transferLeadership is leaderTerm.TransferLeadership, if this node leads.
func (n *Node) transferLeadership() {
	if r, _ := n.leader.get(); r != nil {
		r.TransferLeadership()
	}
}

// TransferLeadership implements membership.Log. Without a good successor it takes any.
func (r *leaderTerm) TransferLeadership() {
	best, _ := r.members.Successors()
	r.handOver(best)
}

// HandOverTo implements membership.Log.
func (r *leaderTerm) HandOverTo(wanted []fs.NodeID) {
	defer r.isLeaving.Store(true)
	r.handOver(wanted)
}

// handOver tries for a limited time to make one of some voters the leader, or any if wanted is empty.
// Commands wait meanwhile, so that the successor can catch up.
func (r *leaderTerm) handOver(wanted []fs.NodeID) {
	n := r.n
	if r.ctx.Err() != nil || !n.isRaftLeader() || len(n.adapter.Voters()) < 2 {
		return
	}
	resume, err := n.proposer.pause(r.ctx)
	if err == nil {
		err = r.transfer(wanted)
		resume()
	}
	if err != nil {
		n.logger.Info("cannot transfer the leadership", "err", err)
	}
}

// transfer first gives up the read lease for the rest of the term and tells the other nodes, because
// otherwise they would refuse to vote for the successor.
func (r *leaderTerm) transfer(wanted []fs.NodeID) error {
	n := r.n
	ctx, cancel := context.WithTimeout(n.ctx, 2*n.cfg.Timings.Election+time.Second) // it outlasts the term
	defer cancel()
	n.adapter.HandOver(r.term)
	if err := r.proveFollowed(ctx, time.Now()); err != nil {
		return err
	}
	return r.succession(r.term).Transfer(ctx, wanted)
}

// watchCommits makes this node give way if it cannot commit, and the others could. It runs from the
// election on, because the barrier may be what is never committed.
func (r *leaderTerm) watchCommits() {
	t := r.succession(r.n.raft.Load().CurrentTerm())
	var watchers sync.WaitGroup
	defer watchers.Wait()
	for cause, await := range map[string]func(context.Context) error{
		"it has committed nothing for " + succession.StallMax.String(): t.AwaitStall,
		"its link carries only some messages: check the MTU":           t.AwaitBadLink,
	} {
		watchers.Go(func() {
			if await(r.ctx) == nil {
				r.n.logger.Warn("this node cannot commit: another node should lead", "cause", cause, "term", t.Number)
				r.n.adapter.GiveWay(t.Number)
				r.cancel()
			}
		})
	}
}

func (r *leaderTerm) succession(term uint64) succession.Term {
	n := r.n
	return succession.Term{Number: term, Self: n.server, Raft: n.raft.Load(), Adapter: n.adapter,
		Heartbeat: n.cfg.Timings.Heartbeat, Heard: n.roster.Heard,
		IsHeldUp: func() bool { return r.awaitsEarlier.Load() || n.proposer.isRefused() }}
}
