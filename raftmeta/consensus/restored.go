package consensus

import (
	"context"
	"log/slog"
	"sync"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/storage"
)

// restored keeps a node that runs on a copy of its log from electing a leader that lacks committed
// entries. The copy may be old. Then the node has forgotten entries that only one other voter has.
// So it supports a candidate, itself included, only if it knows the logs of all other voters, and
// none of them ends later. Without a leader, all voters tell that in their requests for pre-votes.
//
// This ends when the node has caught up with a leader, or leads. See DESIGN.md, "Old copies of a
// voter".
type restored struct {
	log    *storage.Log // nil: the node is not restored
	self   raft.ServerID
	voters func() []raft.ServerID
	logger *slog.Logger

	mu   sync.Mutex
	ends map[raft.ServerID]fs.LogEnd
}

// foundingTerm is the term of the entries with which a cluster is formed, before it has had a
// leader.
const foundingTerm = 1

func (r *restored) applies() bool { return r.log != nil && r.log.Restored() }

// saw records the end of a candidate's log.
func (r *restored) saw(m *raft.RequestPreVoteRequest) {
	if !r.applies() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ends == nil {
		r.ends = map[raft.ServerID]fs.LogEnd{}
	}
	r.ends[raft.ServerID(m.ID)] = fs.LogEnd{Last: m.LastLogIndex, LastTerm: m.LastLogTerm}
}

// supports reports whether this node may help to elect a candidate whose log ends at an index and
// term.
func (r *restored) supports(index, term uint64) bool {
	if !r.applies() {
		return true
	}
	voters := r.voters()
	if len(voters) == 0 {
		return term <= foundingTerm // the copy is from before the node had a log, and does not know the voters
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range voters {
		if end, ok := r.ends[id]; id != r.self && (!ok || end.Compare(fs.LogEnd{Last: index, LastTerm: term}) > 0) {
			return false
		}
	}
	return true
}

// end records that the node's log has all committed entries.
func (r *restored) end() {
	if !r.applies() {
		return
	}
	if err := r.log.Adopt(); err != nil {
		r.logger.Warn("this node still votes only while all other voters answer", "err", err)
		return
	}
	r.logger.Info("the copied metadata directory is up to date, and this node votes as usual")
}

// completes reports whether a node that has accepted m has all committed entries: those of earlier
// terms, because it has one of this term, and those of this term.
func completes(m *raft.AppendEntriesRequest) bool {
	index, term := m.PrevLogEntry, m.PrevLogTerm
	if n := len(m.Entries); n > 0 {
		index, term = m.Entries[n-1].Index, m.Entries[n-1].Term
	}
	return term == m.Term && index >= m.LeaderCommitIndex
}

// catchUp passes a message to Raft with which a restored node has caught up, if Raft accepts it.
func (g *receiver) catchUp(ctx context.Context, rpc raft.RPC) {
	inner, done := rpc, make(chan raft.RPCResponse, 1)
	inner.RespChan = done
	g.out.forward(ctx, inner, nil)
	select {
	case resp := <-done:
		if reply, ok := resp.Response.(*raft.AppendEntriesResponse); ok && reply.Success {
			g.restored.end()
		}
		rpc.RespChan <- resp
	default: // the node stops
	}
}

// Leads tells that this node has become the leader, and has committed an entry of its term.
func (a *Adapter) Leads() { a.receiver.restored.end() }
