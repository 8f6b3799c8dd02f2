package consensus

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"dfs/fs"
)

// A follower whose disk is full steps aside: it refuses log entries while the leader says that it
// can commit without them, and always if they do not fit. See
// raftmeta/storage/DESIGN.md, "Full disks".

// Space tells an Adapter about full disks. Its methods may be called from any goroutine.
type Space interface {
	// CanSpare reports whether this node, the leader of a term, can commit without a server.
	CanSpare(term uint64, id raft.ServerID) bool
	// TakesEntries reports whether this node's disk has space for entries of size bytes. If the leader
	// needs this node, they may use the space that is kept for removals.
	TakesEntries(size int64, isNeeded bool) bool
	// TakesSnapshot reports whether this node's disk has space for a snapshot of size bytes.
	TakesSnapshot(size int64) bool
}

// spareMark ends the field with changesMark in a message whose receiver is not needed. Older
// versions ignore it, because it is shorter than a term change.
const spareMark = "\x00spare"

var errAside = fmt.Errorf("the disk of this follower is full, so it takes no metadata until it has space: %w", fs.ErrNoSpace)

// markSpare marks a message with log entries if the leader can commit without its receiver.
func (a *Adapter) markSpare(id raft.ServerID, req *raft.AppendEntriesRequest) {
	if a.cfg.Space != nil && len(req.Entries) > 0 && a.cfg.Space.CanSpare(req.Term, id) {
		//lint:ignore SA1019 see changesMark
		req.Leader = slices.Concat(req.Leader, []byte(spareMark))
	}
}

// IsAside reports whether this node has refused the leader's last entries or snapshot for lack of
// space. Its state may then be of any age.
func (a *Adapter) IsAside() bool {
	r := a.cfg.Raft()
	return a.receiver.aside.refusing.Load() && r != nil && r.State() != raft.Leader
}

// aside decides what a follower refuses for lack of space.
type aside struct {
	cfg      *Config // nil: nothing is refused
	refusing atomic.Bool
}

func (s *aside) isOff() bool { return s.cfg == nil || s.cfg.Space == nil }

func (s *aside) refusesEntries(m *raft.AppendEntriesRequest) bool {
	if s.isOff() || len(m.Entries) == 0 {
		return false
	}
	size := 0
	for _, e := range m.Entries {
		size += len(e.Data) + len(e.Extensions) + entryOverhead
	}
	//lint:ignore SA1019 see changesMark
	isNeeded := !bytes.HasSuffix(m.Leader, []byte(spareMark))
	return s.note(!s.cfg.Space.TakesEntries(int64(size), isNeeded))
}

func (s *aside) refusesSnapshot(m *raft.InstallSnapshotRequest) bool {
	return !s.isOff() && s.note(!s.cfg.Space.TakesSnapshot(m.Size))
}

// note logs a change of the decision, and returns it.
func (s *aside) note(refuses bool) bool {
	switch before := s.refusing.Swap(refuses); {
	case refuses && !before:
		s.cfg.Logger.Warn("the disk is full: this node steps aside, and takes no more metadata until it has space")
	case before && !refuses:
		s.cfg.Logger.Info("this node takes metadata again")
	}
	return refuses
}

// refuseEntries passes a message to Raft without its entries, so that this node still learns which of
// its own entries are committed. The leader gets Raft's refusal, or else errAside, and never a success.
func (g *receiver) refuseEntries(ctx context.Context, rpc raft.RPC, m *raft.AppendEntriesRequest) {
	empty := *m
	empty.Entries, empty.LeaderCommitIndex = nil, min(m.LeaderCommitIndex, m.PrevLogEntry)
	reply := make(chan raft.RPCResponse, 1)
	g.out.forward(ctx, raft.RPC{Command: g.withoutCompacted(&empty), RespChan: reply}, nil)
	select {
	case got := <-reply:
		if resp, ok := got.Response.(*raft.AppendEntriesResponse); ok && !resp.Success {
			rpc.Respond(resp, got.Error)
			return
		}
	default: // Raft is shutting down
	}
	rpc.Respond(&raft.AppendEntriesResponse{}, errAside)
}
