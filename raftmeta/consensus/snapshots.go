package consensus

import (
	"context"
	"io"

	"github.com/hashicorp/raft"
)

// interceptSnapshot replies to a snapshot that must not reach Raft. It returns false for all others.
func (g *receiver) interceptSnapshot(ctx context.Context, rpc raft.RPC, m *raft.InstallSnapshotRequest) bool {
	var resp raft.InstallSnapshotResponse
	err := g.checkSnapshot(m)
	if err == nil {
		err = g.synced()
	}
	if err == nil {
		if !g.hasEntriesOf(ctx, m) {
			return false
		}
		resp.Term, resp.Success = m.Term, true
	}
	_, _ = io.Copy(io.Discard, rpc.Reader) // as Raft does, because the next message follows
	rpc.Respond(&resp, err)
	return true
}

// hasEntriesOf reports whether this node has all entries of a snapshot, for example because a late
// message has brought them. It must then keep the entries that follow (rule 6 in figure 13 of the
// Raft paper). hashicorp/raft would delete them, although it may have acknowledged them, and panic
// when they are committed.
//
// To find out, it sends the local Raft an AppendEntries request without entries, which succeeds if
// the log has the snapshot's last entry. Raft handles that request after all earlier messages.
func (g *receiver) hasEntriesOf(ctx context.Context, m *raft.InstallSnapshotRequest) bool {
	reply := make(chan raft.RPCResponse, 1)
	g.forward(ctx, raft.RPC{RespChan: reply, Command: &raft.AppendEntriesRequest{
		RPCHeader: m.RPCHeader, Term: m.Term, PrevLogEntry: m.LastLogIndex, PrevLogTerm: m.LastLogTerm}}, nil)
	select {
	case got := <-reply:
		resp, ok := got.Response.(*raft.AppendEntriesResponse)
		if !ok || got.Error != nil || resp.Term != m.Term {
			return false
		}
		r := g.raft() // applied entries may have left the log
		return resp.Success || r != nil && r.AppliedIndex() >= m.LastLogIndex
	default: // Raft is shutting down
		return false
	}
}
