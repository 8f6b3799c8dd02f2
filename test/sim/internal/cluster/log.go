package cluster

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// Term implements leader.Log for one leader.
type Term struct {
	c      *Cluster
	number uint64
	leader *leader.Leader
	ctx    context.Context // ends when the leader knows that it is deposed
	end    context.CancelFunc

	deposed bool          // nothing is committed or proven any more
	kv      *state.Memory // the cluster's state; a frozen copy once the leader is deposed
	index   *uint64       // of kv

	pending  []proposal
	proposed chan struct{}
}

// Number returns the Raft term.
func (t *Term) Number() uint64 { return t.number }

// HasEnded reports whether the leader knows that it is deposed.
func (t *Term) HasEnded() bool { return t.ctx.Err() != nil }

type proposal struct {
	cmd    command.Command
	due    time.Time
	settle func(leader.Outcome)
}

var errDeposed = fmt.Errorf("the leader was deposed before the outcome was known: %w", fs.ErrUnavailable)

// replicate commits the proposals in order until the term ends.
func (t *Term) replicate() {
	for t.ctx.Err() == nil {
		if len(t.pending) == 0 || t.deposed {
			select {
			case <-t.proposed:
			case <-t.ctx.Done():
			}
		} else if p := t.pending[0]; retry.Sleep(t.ctx, time.Until(p.due)) == nil && !t.deposed {
			t.pending = t.pending[1:]
			p.settle(t.c.apply(p.cmd))
		}
	}
	for _, p := range t.pending {
		p.settle(leader.Outcome{Err: errDeposed})
	}
}

func (t *Term) Propose(ctx context.Context, cmd []byte, settled func(leader.Outcome)) leader.Outcome {
	outcome := make(chan leader.Outcome, 1)
	p := proposal{must.Get(command.Decode(cmd)), time.Now().Add(t.c.LogSync + t.c.Latency(t.c.Dice("log"))), func(o leader.Outcome) {
		if settled != nil {
			settled(o)
		}
		outcome <- o
	}}
	if t.ctx.Err() != nil {
		p.settle(leader.Outcome{Err: t.NotLeader()})
	} else {
		t.pending = append(t.pending, p)
		broadcast.Notify(t.proposed)
	}
	select {
	case o := <-outcome:
		return o
	case <-ctx.Done():
		return leader.Outcome{Err: context.Cause(ctx)}
	}
}

func (t *Term) Local(fn func(state.View, uint64) error) error {
	return fn(state.NewView(t.kv.Clone()), *t.index)
}

func (t *Term) Read(ctx context.Context, fn func(state.View, uint64) error) error {
	result := t.Local(fn)
	if err := t.ProveLeader(ctx, time.Time{}); err != nil {
		return err
	}
	return result
}

// ProveLeader usually returns at once, as under a read lease.
func (t *Term) ProveLeader(ctx context.Context, _ time.Time) error {
	if d := t.c.Dice("proof"); d.IntN(4) == 0 {
		time.Sleep(t.c.Latency(d))
	}
	if !t.deposed {
		return nil
	}
	select {
	case <-t.ctx.Done():
		return t.NotLeader()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t *Term) AwaitProof(ctx context.Context, since time.Time) error {
	return t.ProveLeader(ctx, since)
}
func (t *Term) NotLeader() error                            { return &fs.NotLeaderError{} }
func (t *Term) NextTick(period time.Duration) time.Duration { return period }
func (t *Term) LogSpace() []leader.LogSpace                 { return nil }

func (t *Term) Nodes() fs.Event {
	if nodes := t.c.cfg.Nodes; nodes != nil {
		return nodes.Announce()
	}
	return fs.Event{Nodes: []fs.NodeInfo{t.c.Store.node()}, MinReplicas: 1}
}
