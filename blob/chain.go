package blob

import (
	"context"
	"errors"

	"dfs/fs"
)

// Forwarder is the Store of a node that can be part of a chain: it gets a blob from the writer or
// from another node, and forwards it to further nodes while it arrives.
type Forwarder interface {
	// Announce returns how many blobs of other sessions the node is receiving or expecting. If that is
	// below limit, the node expects this blob for a moment, and tells other writers so. It only helps
	// to choose nodes: StageFrom does not need it. fs.ErrNotSupported: as for StageFrom.
	Announce(ctx context.Context, tx Tx, id fs.BlobID, limit int) (others int, err error)
	// StageFrom is Stage on this one node; success is its vote. The node gets the bytes from the
	// node source, which must have accepted a StageFrom of the same blob. If source is empty, the
	// caller sends them.
	//
	// StageFrom calls received with the number of bytes that the node has: with 0 when the node has
	// accepted the request, then from time to time, and with len(b.Data) before the node syncs. It
	// does not call received after it has returned. received must not block.
	//
	// fs.ErrNotSupported: the node cannot be part of a chain, but Stage may work. ErrSource: the node
	// did not get the bytes from source.
	StageFrom(ctx context.Context, tx Tx, b *Blob, source fs.NodeID, received func(bytes int)) error
}

// ErrSource says that a node did not get a blob from the node before it in a chain. The node itself
// works.
var ErrSource = errors.New("the blob did not arrive from the previous node")
