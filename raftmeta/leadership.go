package raftmeta

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/raftmeta/consensus"
)

// leadership holds the present leader term, once it is ready to serve; nil if there is none.
type leadership struct {
	mu      sync.Mutex
	term    *leaderTerm
	changed broadcast.Change
}

func (l *leadership) get() (*leaderTerm, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term, l.changed.Next()
}

func (l *leadership) set(r *leaderTerm) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != r {
		l.term = r
		l.changed.Announce()
	}
}

// watchLeadership begins a leader term when Raft reports that this node leads, and ends it when
// Raft reports that it does not. It never blocks, because Raft waits for it. A new term itself
// waits for the end of the one before.
func (n *Node) watchLeadership() {
	var last *leaderTerm
	end := func() {
		if last != nil {
			last.cancel()
		}
		n.leader.set(nil)
	}
	defer end()
	for {
		select {
		case leads := <-n.notify:
			end()
			if leads {
				last = newLeaderTerm(n, last)
				n.loops.Go(last.run)
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// IsLeader reports whether this node leads and is ready to serve. Another leader may have been
// elected already without its knowledge.
func (n *Node) IsLeader() bool {
	r, _ := n.leader.get()
	return r != nil
}

// Leader is IsLeader with the term; 0 if this node does not lead.
func (n *Node) Leader() (term uint64, leads bool) {
	r, _ := n.leader.get()
	if r == nil {
		return 0, false
	}
	return r.term, true
}

// leading returns the current leader term. If the term has just begun, it waits until it is ready.
// On other nodes the error is a *fs.NotLeaderError at once.
func (n *Node) leading(ctx context.Context) (*leaderTerm, error) {
	for {
		r, changed := n.leader.get()
		if r != nil {
			return r, nil
		}
		if n.ctx.Err() != nil {
			return nil, fmt.Errorf("the node has stopped: %w", fs.ErrUnavailable)
		}
		if n.raft.Load().State() != raft.Leader {
			return nil, n.notLeader()
		}
		select {
		case <-changed:
		case <-n.ctx.Done():
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// notLeader returns an error with the address of the leader, if this node knows it. A node without
// metadata names one that has them.
func (n *Node) notLeader() error {
	addr, id := n.raft.Load().LeaderWithID()
	if id == n.server {
		addr = "" // not ready, or just replaced: the caller should not ask this node again at once
	}
	if applied, _ := n.progress.Now(); id == "" && applied == 0 {
		addr = raft.ServerAddress(n.roster.Holder())
	}
	return &fs.NotLeaderError{Leader: string(addr)}
}

// unset is set(nil), unless another term has begun.
func (l *leadership) unset(r *leaderTerm) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term == r {
		l.term = nil
		l.changed.Announce()
	}
}

// transferLeadership transfers the leadership to another voter, if this node leads, within a
// limited time. It first gives up the read lease for the rest of the term and tells the other
// nodes, because otherwise they would refuse to vote for the successor. Raft's own choice
// could be a witness.
func (n *Node) transferLeadership() {
	if r, _ := n.leader.get(); r != nil {
		n.handOver(r.members.ServerToLead())
	}
}

// HandOverTo tries for a few seconds to make another voter the leader, if this node leads. After a
// failure the node keeps trying any voter, because it has given up its read lease for this term.
func (n *Node) HandOverTo(next fs.NodeID) {
	r, _ := n.leader.get()
	if r == nil {
		return
	}
	defer r.isLeaving.Store(true)
	n.handOver(next)
}

// startTransfer lets Raft choose the successor if next is not in its configuration.
func (n *Node) startTransfer(rf *consensus.Raft, next fs.NodeID) raft.Future {
	for _, s := range n.adapter.Servers() {
		if consensus.NodeOf(s.ID) == next {
			return rf.LeadershipTransferToServer(s.ID, s.Address)
		}
	}
	return rf.LeadershipTransfer()
}

// handOver is transferLeadership with a successor, or "" for any.
func (n *Node) handOver(next fs.NodeID) {
	r, _ := n.leader.get()
	rf := n.raft.Load()
	if r == nil || rf.State() != raft.Leader || len(n.adapter.Voters()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, 2*n.cfg.Timings.Election+time.Second)
	defer cancel()
	n.adapter.HandOver(r.term)
	err := r.proveFollowed(ctx, time.Now(), true)
	for err == nil {
		if err = consensus.Await(ctx, n.startTransfer(rf, next)); err == nil || rf.State() != raft.Leader {
			break
		}
		// A majority knows that this node hands over, but Raft may have chosen a successor that does not
		// know it yet, and refuses.
		n.logger.Debug("the leadership was not transferred; trying again", "err", err)
		err = retry.Sleep(ctx, n.cfg.Timings.Heartbeat/10)
	}
	// The successor may still need this node's vote, so the caller must not stop this node before the
	// successor leads.
	for err == nil {
		if _, leader := rf.LeaderWithID(); leader != "" && leader != n.server {
			return
		}
		err = retry.Sleep(ctx, n.cfg.Timings.Heartbeat/100)
	}
	n.logger.Info("cannot transfer the leadership", "err", err)
}
