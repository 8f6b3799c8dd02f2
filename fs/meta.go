package fs

import (
	"context"
	"io"
)

// Meta is the interface to the replicated metadata. raftmeta.Node implements it on the nodes, and
// metarpc.Client is a client of it.
//
// All calls are linearizable and may come from any goroutine. Each call ends within a bounded time:
// with ErrUnavailable if no majority of the voters responds, or earlier with the error of ctx. The
// caller owns the values that a call returns.
type Meta interface {
	Committer
	Reader
	Sessions
	Locker
	Space
}

// Committer decides transactions.
type Committer interface {
	// Commit decides tx. Repeating the call with the same ID returns the first reply again.
	//
	// If the transaction was decided, the error is nil, and TxResult.Err says whether it was
	// applied or refused. The errors are ErrUnavailable, ErrFenced, ErrAborted and ErrTooLarge.
	// After ErrUnavailable the outcome is unknown: the caller must repeat Commit, or call Abort. An
	// error that wraps both ErrFenced and ErrUnavailable means that the outcome will never be
	// known: tx may have been applied before the session ended.
	Commit(ctx context.Context, tx *Tx) (*TxResult, error)
	// Abort ensures that tx has an outcome: it is aborted, unless it was decided before. The result
	// says which of the two. With epoch 0 it asks about a session that has ended, and changes
	// nothing. The result then has no Results, and is CodeAborted unless the cluster remembers a
	// commit.
	Abort(ctx context.Context, epoch Epoch, tx TxID) (*TxResult, error)
}

// Reader reads the metadata. Errors that are not listed are those of every call of [Meta].
type Reader interface {
	// Lookup returns the attributes of the inode that name refers to in dir. The caller resolves
	// "." and ".." itself. ErrNotExist, ErrNotDir.
	Lookup(ctx context.Context, dir Ino, name string) (Attr, error)
	// Getattr returns an inode's attributes. An orphan still has them, with Nlink 0. ErrNotExist:
	// the inode has been deleted.
	Getattr(ctx context.Context, ino Ino) (Attr, error)
	// Readdir lists the entries whose cookies are greater than after, by rising cookie and without
	// "." and "..". It returns at most limit entries (1 … ReaddirMax), and fewer only at the end of
	// the directory.
	//
	// New entries get greater cookies than all present ones. To list a directory in several calls,
	// stop at the Listing.End of the first reply: a directory that is being filled might never
	// end.
	Readdir(ctx context.Context, dir Ino, after Cookie, limit int) (Listing, error)
	// Readlink returns the target of a symlink. ErrInvalid: the inode is not a symlink.
	Readlink(ctx context.Context, ino Ino) (string, error)
	// Layout returns the extents and blobs of the bytes [off, off+length).
	Layout(ctx context.Context, ino Ino, off, length uint64) (*Layout, error)
	// Getxattr returns the value of an extended attribute. ErrNoXattr: there is none of this name.
	Getxattr(ctx context.Context, ino Ino, name string) ([]byte, error)
	// Listxattr returns the names of an inode's extended attributes, in order.
	Listxattr(ctx context.Context, ino Ino) ([]string, error)
	// Statfs returns the space of the cluster or, if the inode is in a directory tree with a quota,
	// the space that the quota allows.
	Statfs(ctx context.Context, ino Ino) (Statfs, error)
}

// Record is a record of the replicated metadata, as package raftmeta/state stores it. A mount gets
// the records of the inodes on which it holds leases.
type Record struct{ Key, Value []byte }

// Auditor reads the metadata as a whole, for `dfs fsck` and `dfs backup`.
type Auditor interface {
	// Blobs returns at most limit blobs (1 … BlobsListedMax) with ids above after, by id. Garbage
	// is included; it has no live bytes. Only the leader responds, and its reply contains every
	// change that was acknowledged before the call.
	Blobs(ctx context.Context, after BlobID, limit int) ([]BlobOrigin, error)
	// CheckMetadata verifies the invariants of the responding node's metadata as they are at one log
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
	Node   NodeID   // the responding node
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
