package consensus

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/internal/longlock"
)

// receiver passes received messages to Raft, and keeps the promise on which read leases depend: a
// node that has replied to a leader's heartbeat votes for no other node for one heartbeat time-out,
// unless that leader has given up its lease.
//
// hashicorp/raft alone would break the promise. It replies to heartbeats outside of its main goroutine.
// At the same time that goroutine may begin an election, or wait for the disk to store a vote. So the
// receiver handles votes and heartbeats one at a time, and refuses votes itself while it has made a
// promise.
//
// Leadership transfers need an exception, because nodes grant their votes although the leader is
// alive. But such a message may arrive late. So a leader that hands over marks its heartbeats, and
// the receiver accepts messages of a transfer only in the term directly after a marked one.
type receiver struct {
	raft func() *Raft // returns nil until Raft has started
	in   <-chan raft.RPC
	out  chan raft.RPC

	// These return an error if a leader's message must not reach Raft. They may be nil.
	checkEntries  func(*raft.AppendEntriesRequest) error
	checkSnapshot func(*raft.InstallSnapshotRequest) error
	restored      *restored
	log           raft.LogStore // may be nil

	onPreVote   func(*raft.RequestPreVoteRequest)                             // gets each request for a pre-vote; may be nil
	onHeartbeat func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) // may add to the reply; may be nil
	synced      func() error                                                  // waits until this node has synced its log
	hold        time.Duration                                                 // how long a promise lasts
	delays      *delays
	promised    atomic.Pointer[promise]
	released    atomic.Uint64    // the newest term whose leader hands over
	mu          longlock.RWMutex // read-locked while a heartbeat gets a reply, locked for votes and transfers
}

// promise is made by the reply to a leader's heartbeat: to vote for no other node for some time.
type promise struct {
	leader raft.ServerID
	at     time.Time
}

// heartbeatsMin is how many heartbeats a leader sends at least in one heartbeat time-out. Only idle
// leaders of older versions send so few.
const heartbeatsMin = 3

// handoverMark is sent in a field of heartbeats that only older versions of hashicorp/raft read.
const handoverMark = "handover"

func newReceiver(in <-chan raft.RPC, current func() *Raft, d *delays, hold time.Duration) *receiver {
	return &receiver{synced: func() error { return nil }, in: in, out: make(chan raft.RPC),
		raft: current, delays: d, hold: hold, restored: &restored{}}
}

// run handles messages until ctx ends.
func (g *receiver) run(ctx context.Context) {
	for {
		select {
		case rpc := <-g.in:
			g.receive(ctx, rpc)
		case <-ctx.Done():
			return
		}
	}
}

func (g *receiver) receive(ctx context.Context, rpc raft.RPC) {
	switch m := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if isHeartbeat(m) { // only if the transport has no fast path for heartbeats
			g.heartbeat(rpc, func(inner raft.RPC) { g.forward(ctx, inner, nil) })
			return
		}
		g.readMark(m)
		// The reply tells the new leader that this node has all entries up to some index. This
		// node may have led before, and still be writing some of them.
		err := g.synced()
		if err == nil && g.checkEntries != nil {
			err = g.checkEntries(m)
		}
		if err != nil {
			rpc.Respond(&raft.AppendEntriesResponse{}, err)
			return
		}
		rpc.Command = g.withoutCompacted(m)
		if g.restored.applies() && completes(m) {
			g.catchUp(ctx, rpc)
			return
		}
	case *raft.InstallSnapshotRequest:
		if g.checkSnapshot == nil || !g.interceptSnapshot(ctx, rpc, m) {
			// Wait until Raft has installed the snapshot. withoutCompacted must compare the next
			// message with the new log.
			g.forward(ctx, rpc, nil)
		}
		return
	case *raft.RequestVoteRequest:
		if m.LeadershipTransfer && m.Term != g.released.Load()+1 {
			ordinary := *m
			ordinary.LeadershipTransfer = false
			rpc.Command, m = &ordinary, &ordinary
		}
		if r := g.raft(); r != nil {
			g.vote(ctx, r, rpc, m)
			return
		}
	case *raft.RequestPreVoteRequest:
		if g.refusePreVote(rpc, m) {
			return
		}
	case *raft.TimeoutNowRequest:
		g.timeoutNow(ctx, rpc, m)
		return
	}
	select {
	case g.out <- rpc:
	case <-ctx.Done():
	}
}

// refusePreVote refuses a pre-vote without Raft while a promise lasts, because candidates repeat
// their requests, and if this node is restored. It returns false if Raft must reply.
func (g *receiver) refusePreVote(rpc raft.RPC, m *raft.RequestPreVoteRequest) bool {
	if g.onPreVote != nil {
		g.onPreVote(m)
	}
	r := g.raft()
	if r == nil || !g.promisedAgainst(raft.ServerID(m.ID)) && g.restored.supports(m.LastLogIndex, m.LastLogTerm) {
		return false
	}
	rpc.Respond(&raft.RequestPreVoteResponse{Term: r.CurrentTerm()}, nil)
	return true
}

// forward passes a message to Raft and Raft's reply to inner.RespChan. It returns false if Raft has
// not taken the message before timeout fires.
func (g *receiver) forward(ctx context.Context, inner raft.RPC, timeout <-chan time.Time) bool {
	done := make(chan raft.RPCResponse, 1)
	to := inner.RespChan
	inner.RespChan = done
	select {
	case g.out <- inner:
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

// vote passes a request for a vote to Raft. Meanwhile no heartbeat gets a reply. But if Raft is busy,
// for example with a snapshot, heartbeats get replies until it takes the message.
func (g *receiver) vote(ctx context.Context, r *Raft, rpc raft.RPC, m *raft.RequestVoteRequest) {
	for !g.tryVote(ctx, r, rpc, m) && retry.Sleep(ctx, time.Millisecond) == nil {
	}
}

func (g *receiver) tryVote(ctx context.Context, r *Raft, rpc raft.RPC, m *raft.RequestVoteRequest) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !m.LeadershipTransfer && g.promisedAgainst(raft.ServerID(m.ID)) || !g.restored.supports(m.LastLogIndex, m.LastLogTerm) {
		rpc.Respond(&raft.RequestVoteResponse{Term: r.CurrentTerm()}, nil)
		return true
	}
	return g.forward(ctx, rpc, time.After(time.Millisecond))
}

// promisedAgainst reports whether this node has promised another node not to vote for id yet.
func (g *receiver) promisedAgainst(id raft.ServerID) bool {
	p := g.promised.Load()
	return p != nil && p.leader != id && time.Since(p.at) < g.hold
}

// promise makes the promise that belongs to the reply of a heartbeat. It returns false if this node
// may have left the leader already.
//
// The promise is recorded before the state of Raft is read. A candidate first changes its state and
// then looks for a promise (Adapter.RequestVote). So one of the two always sees the other.
func (g *receiver) promise(m *raft.AppendEntriesRequest) bool {
	p := &promise{raft.ServerID(m.ID), time.Now()}
	if last := g.promised.Swap(p); last != nil && last.leader == p.leader {
		g.delays.add(p.at.Sub(last.at) - g.hold/heartbeatsMin)
	}
	r := g.raft()
	return r == nil || r.State() != raft.Candidate && r.CurrentTerm() == m.Term
}

// readMark reads from a leader's message whether the leader hands over.
func (g *receiver) readMark(m *raft.AppendEntriesRequest) {
	//lint:ignore SA1019 the field is free because only older versions of hashicorp/raft use it
	if string(m.Leader) == handoverMark {
		g.release(m.Term)
	}
}

// release records that the leader of a term has given up its read lease.
func (g *receiver) release(term uint64) {
	for old := g.released.Load(); term > old && !g.released.CompareAndSwap(old, term); {
		old = g.released.Load()
	}
}

// markHandover returns a copy of a leader's message that says that the leader hands over.
func markHandover(m *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	marked := *m
	//lint:ignore SA1019 see readMark
	marked.Leader = []byte(handoverMark)
	return &marked
}

// heartbeat replies to a heartbeat with handle. The reply is a promise. If this node cannot keep the
// promise, the reply is an error instead.
func (g *receiver) heartbeat(rpc raft.RPC, handle func(raft.RPC)) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	m, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if ok {
		g.readMark(m)
	}
	inner := rpc
	done := make(chan raft.RPCResponse, 1)
	inner.RespChan = done
	handle(inner)
	select {
	case resp := <-done:
		reply, _ := resp.Response.(*raft.AppendEntriesResponse)
		if ok && reply != nil && reply.Success {
			if !g.promise(m) {
				resp.Error = fmt.Errorf("this node is a candidate: %w", fs.ErrBusy)
			} else if g.onHeartbeat != nil {
				g.onHeartbeat(m, reply)
			}
		}
		rpc.RespChan <- resp
	default: // Raft is shutting down
	}
}

// deposes reports whether a heartbeat ends this node's own term as a leader or candidate. Raft's
// main goroutine must handle such a heartbeat. If another one did, the main goroutine could still
// be waiting in its leader's loop, and store the next command in the term of the new leader.
func (g *receiver) deposes(heartbeat raft.RPC) bool {
	m, ok := heartbeat.Command.(*raft.AppendEntriesRequest)
	r := g.raft()
	if !ok || r == nil || m.Term < r.CurrentTerm() {
		return false
	}
	state := r.State()
	return state == raft.Leader || state == raft.Candidate
}

// timeoutNow lets this node become a candidate although the leader is alive, if that leader hands
// over. No heartbeat of another leader gets a reply between this check and the beginning of the new
// term.
func (g *receiver) timeoutNow(ctx context.Context, rpc raft.RPC, m *raft.TimeoutNowRequest) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.raft()
	if r == nil {
		rpc.Respond(&raft.TimeoutNowResponse{}, fmt.Errorf("Raft has not started: %w", fs.ErrUnavailable))
		return
	}
	term := r.CurrentTerm()
	_, leader := r.LeaderWithID()
	if g.released.Load() != term || leader != raft.ServerID(m.ID) {
		rpc.Respond(&raft.TimeoutNowResponse{}, fmt.Errorf("the leadership transfer is out of date: %w", fs.ErrStale))
		return
	}
	g.forward(ctx, rpc, nil)
	for r.CurrentTerm() == term && retry.Sleep(ctx, time.Millisecond) == nil {
	}
}

func isHeartbeat(m *raft.AppendEntriesRequest) bool {
	return m.Term != 0 && m.PrevLogEntry == 0 && m.PrevLogTerm == 0 && len(m.Entries) == 0 && m.LeaderCommitIndex == 0
}
