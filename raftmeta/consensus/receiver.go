package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// receiver passes received messages to Raft, one at a time. It checks log entries and snapshots
// first, and leaves heartbeats, votes and hand-overs to the voter.
type receiver struct {
	raft     func() *Raft // returns nil until Raft has started
	out      inbox
	node     localNode
	voter    *voter
	preVotes *preVotes
	restored *restored
	aside    aside
	log      raft.LogStore // may be nil
}

// localNode is the part of the Adapter that the receiver needs. After an error, the leader's message
// must not reach Raft.
type localNode interface {
	waitSynced() error
	checkEntries(*raft.AppendEntriesRequest) error
	checkSnapshot(*raft.InstallSnapshotRequest) error
	annotateHeartbeat(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse)
}

func newReceiver(node localNode, v *voter, p *preVotes) *receiver {
	return &receiver{raft: v.raft, out: v.out, node: node, voter: v, preVotes: p, restored: v.restored}
}

// run handles messages until ctx ends.
func (g *receiver) run(ctx context.Context, in <-chan raft.RPC) {
	for {
		select {
		case rpc := <-in:
			g.receive(ctx, rpc)
		case <-ctx.Done():
			return
		}
	}
}

func (g *receiver) receive(ctx context.Context, rpc raft.RPC) {
	switch m := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		g.appendEntries(ctx, rpc, m)
	case *raft.InstallSnapshotRequest:
		g.installSnapshot(ctx, rpc, m)
	case *raft.RequestPreVoteRequest:
		g.preVote(ctx, rpc, m)
	case *raft.RequestVoteRequest:
		g.voter.vote(ctx, rpc, m)
	case *raft.TimeoutNowRequest:
		g.voter.timeoutNow(ctx, rpc, m)
	default:
		g.out.pass(ctx, rpc)
	}
}

func (g *receiver) appendEntries(ctx context.Context, rpc raft.RPC, m *raft.AppendEntriesRequest) {
	if isHeartbeat(m) { // only if the transport has no fast path for heartbeats
		g.voter.heartbeat(rpc, func(inner raft.RPC) { g.out.forward(ctx, inner, nil) }, g.node.annotateHeartbeat)
		return
	}
	g.voter.readMark(m)
	// The reply tells the new leader that this node has all entries up to some index. This
	// node may have led before, and still be writing some of them.
	err := g.node.waitSynced()
	if err == nil {
		err = g.node.checkEntries(m)
	}
	if err != nil {
		rpc.Respond(&raft.AppendEntriesResponse{}, err)
		return
	}
	if g.aside.refusesEntries(m) {
		g.refuseEntries(ctx, rpc, m)
		return
	}
	rpc.Command = g.withoutCompacted(m)
	if g.restored.applies() && completes(m) {
		g.catchUp(ctx, rpc)
		return
	}
	g.out.pass(ctx, rpc)
}

// preVote refuses a pre-vote without Raft while a promise lasts, because candidates repeat their
// requests, and if this node is restored.
func (g *receiver) preVote(ctx context.Context, rpc raft.RPC, m *raft.RequestPreVoteRequest) {
	g.preVotes.saw(m)
	g.restored.saw(m)
	r := g.raft()
	if r == nil || !g.voter.promisedAgainst(raft.ServerID(m.ID)) && g.restored.supports(m.LastLogIndex, m.LastLogTerm) {
		g.out.pass(ctx, rpc)
		return
	}
	rpc.Respond(&raft.RequestPreVoteResponse{Term: r.CurrentTerm()}, nil)
}

// inbox is the channel from which Raft's main goroutine takes messages.
type inbox chan raft.RPC

// pass gives a message to Raft, and does not wait for the reply.
func (in inbox) pass(ctx context.Context, rpc raft.RPC) {
	select {
	case in <- rpc:
	case <-ctx.Done():
	}
}

// forward passes a message to Raft and Raft's reply to inner.RespChan. It returns false if Raft has
// not taken the message before timeout fires.
func (in inbox) forward(ctx context.Context, inner raft.RPC, timeout <-chan time.Time) bool {
	done := make(chan raft.RPCResponse, 1)
	to := inner.RespChan
	inner.RespChan = done
	select {
	case in <- inner:
	case <-timeout:
		return false
	case <-ctx.Done():
		return true
	}
	select {
	case resp := <-done:
		to <- resp
	case <-ctx.Done():
	}
	return true
}
