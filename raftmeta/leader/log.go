package leader

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Log is the replicated log and the state that results from it, as a leader uses them during one
// term. Its methods may be called from any goroutine. The contexts that they get have a deadline.
type Log interface {
	// Local calls fn with the state as this node has applied it, and with the index of the last log
	// entry in it. The View is valid until fn returns, and for one goroutine.
	Local(fn func(v state.View, index uint64) error) error

	// Read is Local, but linearizable: the state holds every change that was acknowledged anywhere
	// before the call.
	Read(ctx context.Context, fn func(v state.View, index uint64) error) error

	// ProveLeader returns nil if this node was the leader of the term at some moment after since.
	// If ctx has an fs.SendTime, a moment after that time is enough.
	ProveLeader(ctx context.Context, since time.Time) error

	// AwaitProof is like ProveLeader, but may first wait a few milliseconds, so that many callers
	// share one round of heartbeats.
	AwaitProof(ctx context.Context, since time.Time) error

	// Propose commits and applies an encoded command. It enters the log in this term, or not at
	// all. After an error the command may still be applied. settled may be nil. Otherwise it is
	// called once, when the command has been applied or refused, or when the term has ended, even
	// if that is after Propose has returned. It is not called if the node stops first. It must not
	// block.
	Propose(ctx context.Context, cmd []byte, settled func(Outcome)) Outcome

	// NotLeader returns the error that callers get when the term has ended. It names the new
	// leader, if that is known.
	NotLeader() error

	// Nodes returns the members with what gossip knows of them, and how many replicas a commit
	// needs.
	Nodes() fs.Event

	// Deprecated: NextTick is never called.
	NextTick(period time.Duration) time.Duration

	// LogSpace returns how much space the members' disks have for further log entries. It leaves
	// out full members that no commit needs.
	LogSpace() []LogSpace
}

// Outcome says what became of a proposed command.
type Outcome struct {
	Answer state.Reply
	Index  uint64 // of the log entry; 0 with an error
	Err    error
}

// LogSpace is the space that a member's disk has for log entries.
type LogSpace struct {
	Node   fs.NodeID
	Bytes  uint64 // what the member last reported
	Full   bool   // the member takes only data that mounts have already accepted from their users
	Behind int64  // bytes of log entries that the member had not written yet when it reported
}
