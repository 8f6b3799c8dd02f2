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

// voter handles heartbeats and votes, and keeps the promise on which read leases depend: a
// node that has replied to a leader's heartbeat votes for no other node for one heartbeat time-out,
// unless that leader has given up its lease.
//
// hashicorp/raft alone would break the promise. It replies to heartbeats outside of its main goroutine.
// At the same time that goroutine may begin an election, or wait for the disk to store a vote. So the
// voter handles votes and heartbeats one at a time, and refuses votes itself while it has made a
// promise.
//
// Leadership transfers need an exception, because nodes grant their votes although the leader is
// alive. But such a message may arrive late. So a leader that hands over marks its heartbeats, and
// the voter accepts messages of a transfer only in the term directly after a marked one.
type voter struct {
	raft     func() *Raft // returns nil until Raft has started
	out      inbox
	restored *restored
	delays   *delays
	hold     time.Duration // how long a promise lasts

	reluctance reluctance
	promised   atomic.Pointer[promise]
	released   atomic.Uint64    // the newest term whose leader hands over
	mu         longlock.RWMutex // read-locked while a heartbeat gets a reply, locked for votes and transfers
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

// vote passes a request for a vote to Raft. Meanwhile no heartbeat gets a reply. But if Raft is busy,
// for example with a snapshot, heartbeats get replies until it takes the message.
func (v *voter) vote(ctx context.Context, rpc raft.RPC, m *raft.RequestVoteRequest) {
	if m.LeadershipTransfer && m.Term != v.released.Load()+1 {
		ordinary := *m
		ordinary.LeadershipTransfer = false
		rpc.Command, m = &ordinary, &ordinary
	}
	r := v.raft()
	if r == nil {
		v.out.pass(ctx, rpc)
		return
	}
	for !v.tryVote(ctx, r, rpc, m) && retry.Sleep(ctx, time.Millisecond) == nil {
	}
}

func (v *voter) tryVote(ctx context.Context, r *Raft, rpc raft.RPC, m *raft.RequestVoteRequest) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !m.LeadershipTransfer && v.promisedAgainst(raft.ServerID(m.ID)) || !v.restored.supports(m.LastLogIndex, m.LastLogTerm) {
		rpc.Respond(&raft.RequestVoteResponse{Term: r.CurrentTerm()}, nil)
		return true
	}
	return v.out.forward(ctx, rpc, time.After(time.Millisecond))
}

// promisedAgainst reports whether this node has promised another node not to vote for id yet.
func (v *voter) promisedAgainst(id raft.ServerID) bool {
	p := v.promised.Load()
	return p != nil && p.leader != id && time.Since(p.at) < v.hold
}

// promise makes the promise that belongs to the reply of a heartbeat. It returns false if this node
// may have left the leader already.
//
// The promise is recorded before the state of Raft is read. A candidate first changes its state and
// then looks for a promise (Adapter.RequestVote). So one of the two always sees the other.
func (v *voter) promise(m *raft.AppendEntriesRequest) bool {
	p := &promise{raft.ServerID(m.ID), time.Now()}
	if last := v.promised.Swap(p); last != nil && last.leader == p.leader {
		v.delays.add(p.at.Sub(last.at) - v.hold/heartbeatsMin)
	}
	r := v.raft()
	return r == nil || r.State() != raft.Candidate && r.CurrentTerm() == m.Term
}

// readMark reads from a leader's message whether the leader hands over.
func (v *voter) readMark(m *raft.AppendEntriesRequest) {
	//lint:ignore SA1019 the field is free because only older versions of hashicorp/raft use it
	if string(m.Leader) == handoverMark {
		v.release(m.Term)
	}
}

// release records that the leader of a term has given up its read lease.
func (v *voter) release(term uint64) {
	for old := v.released.Load(); term > old && !v.released.CompareAndSwap(old, term); {
		old = v.released.Load()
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
// promise, the reply is an error instead. Otherwise annotate adds to it.
func (v *voter) heartbeat(rpc raft.RPC, handle func(raft.RPC),
	annotate func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse)) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	m, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if ok {
		v.readMark(m)
	}
	inner := rpc
	done := make(chan raft.RPCResponse, 1)
	inner.RespChan = done
	handle(inner)
	select {
	case resp := <-done:
		reply, _ := resp.Response.(*raft.AppendEntriesResponse)
		if ok && reply != nil && reply.Success {
			if !v.promise(m) {
				resp.Error = fmt.Errorf("this node is a candidate: %w", fs.ErrBusy)
			} else {
				annotate(m, reply)
			}
		}
		rpc.RespChan <- resp
	default: // Raft is shutting down
	}
}

// deposes reports whether a heartbeat ends this node's own term as a leader or candidate. Raft's
// main goroutine must handle such a heartbeat. If another one did, the main goroutine could still
// be waiting in its leader's loop, and store the next command in the term of the new leader.
func (v *voter) deposes(heartbeat raft.RPC) bool {
	m, ok := heartbeat.Command.(*raft.AppendEntriesRequest)
	r := v.raft()
	if !ok || r == nil || m.Term < r.CurrentTerm() {
		return false
	}
	state := r.State()
	return state == raft.Leader || state == raft.Candidate
}

// timeoutNow lets this node become a candidate although the leader is alive, if that leader hands
// over. No heartbeat of another leader gets a reply between this check and the beginning of the new
// term.
func (v *voter) timeoutNow(ctx context.Context, rpc raft.RPC, m *raft.TimeoutNowRequest) {
	v.mu.Lock()
	defer v.mu.Unlock()
	r := v.raft()
	if r == nil {
		rpc.Respond(&raft.TimeoutNowResponse{}, fmt.Errorf("Raft has not started: %w", fs.ErrUnavailable))
		return
	}
	if v.reluctance.lasts() {
		rpc.Respond(&raft.TimeoutNowResponse{}, errGaveWay)
		return
	}
	term := r.CurrentTerm()
	_, leader := r.LeaderWithID()
	if v.released.Load() != term || leader != raft.ServerID(m.ID) {
		rpc.Respond(&raft.TimeoutNowResponse{}, fmt.Errorf("the leadership transfer is out of date: %w", fs.ErrStale))
		return
	}
	v.out.forward(ctx, rpc, nil)
	for r.CurrentTerm() == term && retry.Sleep(ctx, time.Millisecond) == nil {
	}
}

func isHeartbeat(m *raft.AppendEntriesRequest) bool {
	return m.Term != 0 && m.PrevLogEntry == 0 && m.PrevLogTerm == 0 && len(m.Entries) == 0 && m.LeaderCommitIndex == 0
}
