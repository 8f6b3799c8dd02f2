package fs

import (
	"context"
	"io"
)

// Auditor reads the metadata as a whole, for `dfs fsck` and `dfs backup`.
type Auditor interface {
	// Blobs returns at most limit blobs (1 … BlobsListedMax) with ids above after, by id. Garbage
	// is included; it has no live bytes. Only the leader answers, and its answer contains every
	// change that was acknowledged before the call.
	Blobs(ctx context.Context, after BlobID, limit int) ([]BlobOrigin, error)
	// CheckMetadata verifies the invariants of the answering node's metadata as they are at one log
	// index, while the node continues to work. It also looks for files that need one of the lost
	// blobs, of which there may be LostBlobsMax. It calls progress from time to time with the share
	// of the work that is done, 0 … 1.
	CheckMetadata(ctx context.Context, lost []BlobID, progress func(share float64)) (*MetadataReport, error)
	// DumpMetadata writes all metadata as it is at one log index, with everything that programs on
	// any mount have written before the call. The format is that of package raftmeta/storage. It
	// contains checksums: without an error, the dump is complete. ErrAccess: the caller's
	// certificate allows only a subtree.
	DumpMetadata(ctx context.Context, to io.Writer) error
}

// MetadataReport is the result of Auditor.CheckMetadata.
type MetadataReport struct {
	Node   NodeID   // the answering node
	Index  uint64   // the log index of the state that was checked
	Faults []string // violated invariants; the first ones, if there are many
	// Files lists paths of files that need a lost blob; at most LostFilesMax.
	Files []string
	// SnapshotFiles lists files that need a lost blob in a snapshot, but not in the present tree,
	// as /.snapshots/NAME/PATH; at most LostFilesMax.
	SnapshotFiles []string
	// Snapshots names all snapshots that have such files, oldest first.
	Snapshots []string
}
