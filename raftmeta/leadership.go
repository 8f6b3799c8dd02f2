package raftmeta

import (
	"context"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/broadcast"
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
				n.loops.Go(last.watchCommits)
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
