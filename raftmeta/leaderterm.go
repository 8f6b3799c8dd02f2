package raftmeta

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/leader"
)

// leaderTerm is one term in which this node leads. It proves the leadership, and is the log
// for the Leader, which serves mounts, and for the Manager, which changes members.
type leaderTerm struct {
	n      *Node
	term   uint64
	began  time.Time
	ctx    context.Context // ends with the leadership
	cancel context.CancelFunc
	before *leaderTerm // run waits for its end, and then sets this to nil
	done   chan struct{}

	ask     chan struct{}       // requests heartbeats; see verifyLoop
	leader  *leader.Leader      // set by prepare
	members *membership.Manager // set by prepare
	loops   sync.WaitGroup

	awaitsEarlier atomic.Bool // run waits for the end of before
	isLeaving     atomic.Bool // see Node.HandOverTo
}

func newLeaderTerm(n *Node, before *leaderTerm) *leaderTerm {
	r := &leaderTerm{n: n, before: before, began: time.Now(), done: make(chan struct{}), ask: make(chan struct{}, 1)}
	r.ctx, r.cancel = context.WithCancel(n.ctx)
	return r
}

// run prepares the term, lets it serve calls, and returns when all of its goroutines have ended.
func (r *leaderTerm) run() {
	defer close(r.done)
	defer r.cancel()
	if r.before != nil {
		r.awaitsEarlier.Store(true)
		<-r.before.done
		r.awaitsEarlier.Store(false)
		r.before = nil
	}
	if err := r.prepare(); err != nil {
		if r.ctx.Err() == nil && r.n.raft.Load().State() == raft.Leader {
			r.n.fail(fmt.Errorf("cannot begin to lead: %w", err)) // another node should lead
		}
		return
	}
	r.n.adapter.Leads()
	r.n.logger.Info("leading", "term", r.term)
	for _, loop := range []func(){r.verifyLoop, r.leader.Run, r.members.Run, r.leaveWhenFull} {
		r.loops.Go(loop)
	}
	r.loops.Go(r.serve)
	<-r.ctx.Done()
	r.loops.Wait()
	r.n.logger.Info("not leading any more", "term", r.term)
}

// serve admits calls, unless the term has ended meanwhile.
func (r *leaderTerm) serve() {
	if r.ctx.Err() == nil {
		r.n.leader.set(r)
	}
	<-r.ctx.Done()
	r.n.leader.unset(r)
}

// prepare applies everything that earlier leaders may have acknowledged, with a barrier, and takes
// over the live sessions.
func (r *leaderTerm) prepare() error {
	if err := r.n.cfg.Faults.At("term.prepare"); err != nil {
		return err
	}
	for r.ctx.Err() == nil {
		err := r.barrier()
		if err == nil {
			return r.beginLeader()
		}
		if r.n.raft.Load().State() != raft.Leader {
			return err
		}
		r.n.logger.Debug("the barrier failed", "err", err)
		_ = retry.Sleep(r.ctx, 10*time.Millisecond)
	}
	return r.ctx.Err()
}

// beginLeader takes over the live sessions.
func (r *leaderTerm) beginLeader() (err error) {
	t := &r.n.cfg.Timings
	r.members = membership.NewManager(r.ctx, r.n.roster, r, r.term, r.began)
	r.leader, err = leader.New(r.ctx, r.term, r, leader.Config{Operation: t.Operation, Retry: t.Heartbeat, Expiry: t.Expiry,
		NodesInterval: t.NodesInterval, Reap: t.Reap, Steps: t.Steps, Trash: r.n.cfg.Trash, Backlog: r.n.cfg.Backlog,
		LeaseBytes: r.n.cfg.LeaseBytes,
		Compacts:   r.n.cfg.Compacts, RepairStuck: r.n.cfg.RepairStuck, Relocation: r.n.cfg.Relocation,
		Faults: r.n.cfg.Faults, Logger: r.n.logger})
	return err
}

// CompactionNeed is that of leader.Leader. Nothing is needed of a node that does not lead.
func (n *Node) CompactionNeed() (needed, hasRoom bool) {
	if r, _ := n.leader.get(); r != nil {
		return r.leader.CompactionNeed()
	}
	return false, false
}

// NoteSearch is that of leader.Leader, if this node leads.
func (n *Node) NoteSearch(ended bool) {
	if r, _ := n.leader.get(); r != nil {
		r.leader.NoteSearch(ended)
	}
}

func (r *leaderTerm) barrier() error {
	rf := r.n.raft.Load()
	term := rf.CurrentTerm()
	future := rf.Barrier(r.n.cfg.Timings.Operation)
	if err := consensus.Await(r.ctx, future); err != nil {
		r.n.proposer.noteRefusal()
		return fmt.Errorf("barrier: %w", err)
	}
	if rf.CurrentTerm() != term {
		return fmt.Errorf("barrier: the term has changed: %w", fs.ErrNotLeader)
	}
	r.n.fsm.ApplyPostponed()
	if indexed, ok := future.(raft.IndexFuture); ok {
		r.n.progress.Advance(indexed.Index()) // a barrier does not reach the FSM, but all before it has
	}
	r.term = term
	return nil
}
