package fs

// Tx is a flush transaction: operations that are applied together or not at all, and the blobs that
// they refer to. Committing it is the decision of a two-phase commit. Before, each blob was stored
// on at least min-replicas nodes ("yes votes").
type Tx struct {
	ID    TxID
	Epoch Epoch
	// Done is a promise: the session will not ask again about a transaction whose Seq is below
	// Done. The state machine deletes the replies to these.
	Done  uint64
	Ops   []Op
	Blobs []BlobInfo // the new blobs; BlobInfo.Replicas names the nodes that voted yes
	// Replicas is how many replicas each blob should have. A blob with fewer is repaired later.
	Replicas int
	// StagedAfter is the index of a log entry that was committed before the blobs were staged. If the
	// votes of one of their nodes were voided after that entry, the result is CodeConflict, and the
	// blobs must be staged again. It is 0 without blobs and from older mounts, and then not checked.
	StagedAfter uint64
	// Actors are for the trash and the audit log. The leader drops them below feature level 15.
	Actors Actors
}

// TxResult is the outcome of a Tx. It stays the same when the Tx is sent again.
type TxResult struct {
	// Err is CodeOK if the transaction was applied. Otherwise it changed nothing, and Err is the
	// reason.
	Err     Code
	Failed  int      // index of the operation that failed; len(Ops) if the reason was none of them
	Results []Result // one for each operation, if the transaction was applied
	Index   uint64   // Raft index of the decision
}

// Result is the reply to one Op. Attributes are those after the operation.
type Result struct {
	// Attr is the inode that was created, linked, unlinked, moved, changed, written or cloned into.
	// An inode that no longer exists has Nlink 0.
	Attr Attr
	// Parent is the directory that contains the name; for a Rename, the new directory.
	Parent Attr
	// Replaced is the inode that a Rename replaced or exchanged. Its Ino is 0 if there was none.
	Replaced Attr
	// N is the number of bytes that a Clone cloned.
	N uint64
}

// TxState is the state of a transaction, for operators.
type TxState string

// The states of a transaction.
const (
	TxPrepared TxState = "prepared"  // blobs are staged on storage nodes; no decision yet
	TxDecided  TxState = "committed" // decided: applied, or refused for the reason in TxStatus.Err
	TxAborted  TxState = "aborted"
)

// TxStatus describes one transaction for `dfs tx`.
type TxStatus struct {
	ID      TxID
	State   TxState
	Index   uint64   // Raft index of the decision
	Err     Code     // why a decided transaction was refused; CodeOK if it was applied
	Ops     []string // the first ones
	OpCount int      // of all; nodes of 0.2.0 send 0
	Blobs   []BlobInfo
	Staged  []NodeID // nodes on which blobs of the transaction are still staged
	Time    Time     // when the responding node learned of the transaction
}
