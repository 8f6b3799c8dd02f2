// Package membership manages the members of a cluster: joining, voters, holders of the metadata,
// replaced disks, clones, removal and the feature level. Every node has a Roster, which only reads.
// The leader also has a Manager for each term. See ../../DESIGN.md, "Members and voters".
package membership

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/longlock"
	"dfs/raftmeta/internal/votewatch"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
)

// Log is the replicated log, as a Manager uses it in its term.
type Log interface {
	// Change proposes a command and waits until it is applied. A refusal is an error.
	Change(ctx context.Context, cmd command.Command) (state.Reply, error)
	// RaiseLevel is that of leader.Leader.
	RaiseLevel(ctx context.Context, level uint64) error
	// WatchVotes is that of leader.Leader.
	WatchVotes(fs.NodeID) *votewatch.Watch
	// ProveLeader returns nil if this node was the leader of the term at some moment after since.
	ProveLeader(ctx context.Context, since time.Time) error
	// TransferLeadership makes another voter the leader, if that works within a limited time.
	TransferLeadership()
	// HandOverTo is TransferLeadership to the first of some voters that can take over.
	HandOverTo([]fs.NodeID)
	// NotLeader returns an error that names the leader.
	NotLeader() error
	// RaftError converts an error of Raft to one of package fs.
	RaftError(error) error
}

// Manager changes the members during one leader term.
type Manager struct {
	*Roster
	log     Log
	term    uint64
	began   time.Time
	ctx     context.Context // ends with the term
	callers callers
	voided  map[fs.NodeID]bool // see voidGone; only Run uses it
	// leadsUntil is the earliest time at which a witness hands over. Only Run uses it.
	leadsUntil time.Time

	mu       longlock.RWMutex // held during a whole change of members, also while Raft commits it
	proposed uint64           // the highest feature level that was proposed in this term
	released time.Time        // when a member last had to give up the metadata
}

// NewManager returns the Manager of a term that has begun at began, and ends with ctx.
func NewManager(ctx context.Context, roster *Roster, log Log, term uint64, began time.Time) *Manager {
	return &Manager{Roster: roster, log: log, term: term, began: began, ctx: ctx, voided: map[fs.NodeID]bool{}}
}

// Run chooses the voters, records which members store blobs, completes removals, chooses who holds
// the metadata, raises the feature level, and makes a witness hand over. It returns when the term has ended.
func (r *Manager) Run() {
	ap := r.newAutopilot()
	ap.Start(r.ctx)
	defer func() { <-ap.Stop() }()
	try := func(step func(context.Context) error, failure string) {
		ctx, cancel := leader.WithTimeout(r.ctx, r.Timings.Operation)
		defer cancel()
		if err := step(ctx); err != nil && r.ctx.Err() == nil {
			r.Logger.Debug(failure, "err", err)
		}
	}
	for retry.Sleep(r.ctx, min(r.Timings.Heartbeat, 400*time.Millisecond)) == nil {
		try(r.recordStoring, "cannot record that a member stores blobs")
		try(r.voidGone, "cannot void the votes of a member that is gone")
		try(r.finishRemovals, "cannot finish the removal of a member")
		try(r.keepHolders, "cannot change who holds the metadata")
		try(r.RaiseLevel, "cannot raise the feature level")
		r.handOverAsWitness()
	}
}

// Replies reports whether a node has replied to this leader recently, or is the leader.
func (r *Manager) Replies(id fs.NodeID) bool {
	replies := func(s raft.Server) bool { return consensus.NodeOf(s.ID) == id && r.serverReplies(s.ID) }
	return slices.ContainsFunc(r.Adapter.Servers(), replies)
}

func (r *Manager) serverReplies(id raft.ServerID) bool {
	if id == r.Server {
		return true
	}
	sent, _, ok := r.Adapter.LastContact(r.term, id)
	return ok && time.Since(sent) < r.Adapter.SilenceMax()
}

// silence returns how long a server has not replied to this leader, at most the time since the leader
// term began.
func (r *Manager) silence(id raft.ServerID) time.Duration {
	if sent, _, ok := r.Adapter.LastContact(r.term, id); ok {
		return time.Since(sent)
	}
	return time.Since(r.began)
}
