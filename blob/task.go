package blob

import (
	"context"

	"dfs/fs"
)

// Worker is a node that moves file data for the leader; see "Repair" in replica/DESIGN.md.
type Worker interface {
	// Do returns when the task has ended. It may be repeated. ErrNotLeader: the node knows a later
	// term. A node of an older version returns ErrNotSupported or, with TLS, ErrPermission.
	Do(context.Context, *Task) (*TaskResult, error)
}

// Task has one of Moves, Encoding and Repack. It names nodes by id only, so it cannot make a node
// connect to an address of the caller's choice.
type Task struct {
	Term     uint64 // of the leader
	Label    Tx     // for new copies of existing blobs
	Moves    []Move
	Encoding []Shard    // the blobs of a new stripe: first the data blobs
	Repack   []FilePart // to be copied into one new blob
}

// TaskResult is what a Task has achieved.
type TaskResult struct {
	Moves       []MoveResult  // one for each move
	Sums        [][]byte      // checksums of the chunks of each data blob of the stripe
	Parity      []fs.BlobInfo // its parity blobs, which are staged
	Repacked    uint64        // bytes that files use in the new blob
	RepackError string        // why some parts were left out
}

// Move stages a copy of a blob, checks that some of its replicas are not needed, or does both.
type Move struct {
	Blob     fs.BlobInfo
	InStripe bool
	Source   fs.NodeID // the replica to try first; may be empty
	Target   fs.NodeID // empty: no copy is made
	Remove   []fs.NodeID
	Wanted   int // so many other copies, including the new one, must exist; 0: no check
}

// MoveResult is the outcome of a Move.
type MoveResult struct {
	ReadError, StageError string
	Staged                bool // the target's vote
	Confirmed             bool // the wanted copies exist
}

// Shard is a blob of a new stripe.
type Shard struct {
	Node   fs.NodeID   // keeps the blob; it gets a copy if it has none
	Blob   fs.BlobInfo // of a data blob
	Parity Tx          // the label of a parity blob, which also gives it its id
}

// FilePart is an extent of a file.
type FilePart struct {
	Ino fs.Ino
	fs.Extent
	Stored fs.BlobInfo // zero for an inline extent
	Stripe fs.BlobID
}
