package consensus

import (
	"context"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// hashicorp/raft checks a leader's messages only against the follower's log, and ignores the entries
// that a snapshot has replaced. The code here keeps replication going in these cases. See DESIGN.md,
// "Snapshots at a follower".

// installSnapshot passes a snapshot to Raft, unless it is refused or this node has its entries.
func (g *receiver) installSnapshot(ctx context.Context, rpc raft.RPC, m *raft.InstallSnapshotRequest) {
	var resp raft.InstallSnapshotResponse
	err := errAside
	if !g.aside.refusesSnapshot(m) {
		err = g.node.checkSnapshot(m)
	}
	if err == nil {
		err = g.node.waitSynced()
	}
	if err == nil {
		if !g.hasEntriesOf(ctx, m) {
			// Wait until Raft has installed the snapshot. withoutCompacted must compare the next
			// message with the new log.
			g.out.forward(ctx, rpc, nil)
			return
		}
		resp.Term, resp.Success = m.Term, true
	}
	_, _ = io.Copy(io.Discard, rpc.Reader) // as Raft does, because the next message follows
	rpc.Respond(&resp, err)
}

// hasEntriesOf reports whether this node has all entries of a snapshot, for example because a late
// message has brought them. It must then keep its state and its log (rule 6 in figure 13 of the
// Raft paper). hashicorp/raft would go back to the snapshot.
//
// hasEntriesOf sends an empty AppendEntries request to this node's Raft. The request succeeds if the
// log contains the snapshot's last entry. Raft handles messages in order, so the result includes all
// entries that arrived before the snapshot.
func (g *receiver) hasEntriesOf(ctx context.Context, m *raft.InstallSnapshotRequest) bool {
	reply := make(chan raft.RPCResponse, 1)
	g.out.forward(ctx, raft.RPC{RespChan: reply, Command: &raft.AppendEntriesRequest{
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

// withoutCompacted removes from an AppendEntries request the entries that this node has already
// deleted from its log after a snapshot. Raft would refuse the request, because it cannot compare them
// with its own. They are committed, so they need no comparison. The request m itself is not changed.
func (g *receiver) withoutCompacted(m *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	r := g.raft()
	if r == nil || g.log == nil {
		return m
	}
	gone := r.AppliedIndex()
	first, err := g.log.FirstIndex()
	if err != nil {
		return m
	}
	if first > 0 {
		gone = min(gone, first-1)
	}
	if gone == 0 || m.PrevLogEntry > gone {
		return m
	}
	rest, count := *m, uint64(len(m.Entries))
	rest.PrevLogEntry, rest.PrevLogTerm, rest.Entries = 0, 0, m.Entries[min(gone-m.PrevLogEntry, count):]
	// Raft would also commit entries after those of m, which may differ from the leader's.
	rest.LeaderCommitIndex = min(m.LeaderCommitIndex, m.PrevLogEntry+count)
	return &rest
}

// LogStore wraps the Raft log, so that installing a snapshot deletes only the entries that it replaces.
type LogStore struct {
	raft.LogStore // allows no gaps
	Snapshots     raft.SnapshotStore
}

// IsMonotonic implements raft.MonotonicLogStore. It tells Raft that the log must not have gaps.
func (LogStore) IsMonotonic() bool { return true }

// DeleteRange deletes entries, but stops at the end of the newest snapshot if the range begins inside
// it. After installing a snapshot, Raft deletes the whole log but still remembers its last index. It
// would then refuse new entries up to that index, because it cannot find the old ones to compare.
func (l LogStore) DeleteRange(from, to uint64) error {
	list, err := l.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list the snapshots: %w", err)
	}
	if len(list) > 0 && from <= list[0].Index {
		to = min(to, list[0].Index)
	}
	return l.LogStore.DeleteRange(from, to)
}
