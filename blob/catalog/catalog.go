package catalog

import (
	"context"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// Catalog serves queries about the metadata. No reply is older than those that the node had when
// it asked. ErrUnavailable: no node that can be reached has a state that is new enough.
type Catalog interface {
	// Judge decides what a node does with its copies of blobs. The verdicts are in the order of the
	// copies.
	Judge(ctx context.Context, c *Copies) (*Judgment, error)
	// Expected returns the next blobs that a node should have, in the order of their ids. It examines
	// only a part of the blob table, so a page may be empty before the end.
	Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*Page, error)
	// Blob returns a blob, or nil if no file needs it any more, and the state for which that is true.
	Blob(ctx context.Context, id fs.BlobID) (*Blob, Position, error)
	// Committed asks the leader for the Raft index of an entry that has changed the metadata. All
	// entries that were committed before the call, and changed it, are not after that one.
	Committed(ctx context.Context) (uint64, error)
	// MayStage returns an error if a session is not the caller's, has ended or is read-only: ErrFenced,
	// ErrPermission, ErrReadOnly. It takes the session from tx.
	MayStage(ctx context.Context, caller fs.Owner, tx blob.Tx) error
	// MayGet returns an error if a caller who is restricted to a subtree must not read these bytes.
	MayGet(ctx context.Context, r *Read) (*Grant, error)
	// Overview returns what a node needs to know of its cluster. It may be a second old.
	Overview(ctx context.Context, node fs.NodeID) (*Overview, error)
}

// CopiesMax is the largest number of copies in one call of Judge.
const CopiesMax = 4096

// Copies are copies of blobs on one node.
type Copies struct {
	Node fs.NodeID
	List []blob.Entry // Length and Sum are not used
	// Committed is what Catalog.Committed has returned once since the node's process was started; 0:
	// unknown. A state that has reached this index contains the entries because of which the node has
	// made its live copies live.
	Committed uint64
	// RecompressedAfter, if set, asks for Judgment.Recompressed after this Raft index.
	RecompressedAfter *uint64
}

// Judgment says what to do with copies, by the state at a position.
type Judgment struct {
	At       Position
	Verdicts []Verdict
	// These are the results of state.View.Recompressed, without the blobs of other nodes. An older
	// version leaves them zero.
	Recompressed      []fs.BlobID
	RecompressedUntil uint64
}

// Verdict says what to do with one copy.
type Verdict struct {
	Action     Action
	Registered bool        // the metadata has the blob
	Blob       fs.BlobInfo // only for Surplus, and with a Class
	// Compress and Class say how the blob's policy wants the copy stored, if the node should have it.
	Compress, Class string
}

// Page is a part of the blobs that a node should have.
type Page struct {
	At       Position
	Blobs    []fs.BlobInfo
	Last     fs.BlobID // the last blob examined; the next page begins after it
	Examined uint64    // records: of this node, or of all nodes until the replica index is complete
	Total    uint64    // blobs in the whole table
	End      bool      // there are no further pages
}

// Blob is a blob that files need, or other blobs of its stripe.
type Blob struct {
	fs.BlobInfo
	Stripe *Stripe // nil: the blob is in none
}

// Stripe is a stripe with its blobs.
type Stripe struct {
	Data  int           // number of data blobs
	Blobs []fs.BlobInfo // first the data blobs
	Sums  [][]byte      // the checksums of the chunks of each data blob; see command.MakeStripe
}

// Read is a range of a blob that a caller wants to read, and the file to which he says it belongs.
type Read struct {
	Caller fs.Owner
	File   blob.FileRef
	Blob   fs.BlobID
	Off, N uint32
}

// Grant is the permission to read a range of a blob.
type Grant struct {
	Blob  fs.BlobInfo
	Whole bool // the file maps the whole blob, so the caller may read all of it
}

// Overview says which nodes a cluster has, and what is configured.
type Overview struct {
	At          Position
	Config      *state.Config      // nil before the cluster is formed
	MinReplicas int                // how many replicas a new blob needs now
	Nodes       []fs.NodeInfo      // as state.View.Nodes returns them
	Revoked     []string           // names of revoked certificates
	Removed     bool               // the node that asks was removed from the cluster
	Retired     []string           // those of the revoked names that removed nodes had
	Known       []fs.CertificateID // the recorded certificates; only while fs.IssuerName is revoked
	// CompressChanged is as in state.View: after this index, nodes look again which of their blobs
	// they should compress.
	CompressChanged uint64
	Repair          fs.RepairSettings
}
