package blobrpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"dfs/fs"
)

const (
	// MessageBytesMax is the largest size of a message: a whole blob and the other fields. Client
	// sets it for its calls. A server needs a grpc.MaxRecvMsgSize of at least this.
	MessageBytesMax = fs.BlobMax + 64<<10
	// IDsMax is the largest number of ids in one request. Client splits longer lists.
	IDsMax = 4096
	// ConcurrentCalls is the number of calls that one Client makes at once; further calls wait.
	// Metadata calls use the same connection, and the limit leaves most of its streams
	// (grpc.MaxConcurrentStreams) to them. It also limits the memory that one Client takes on a
	// server.
	ConcurrentCalls = 64
	// StreamWindowBytes and ConnWindowBytes are HTTP/2 flow-control windows. They are large enough
	// to send one blob without waiting for window updates, on links of about 10 Gbit/s with a few
	// milliseconds of delay.
	StreamWindowBytes = 4 << 20
	ConnWindowBytes   = 8 << 20

	// nodeHeader is the gRPC header with the id of the node for which a call is meant.
	nodeHeader = "dfs-node"
)

// limitedConn is a connection with a limited number of concurrent calls. Further calls wait. It
// does not limit streams: a writer has few, and a node has one for each blob that it has admitted.
type limitedConn struct {
	grpc.ClientConnInterface
	slots chan struct{} // its capacity is the limit; each call holds one element
}

// Invoke waits for a free slot, or until ctx ends, and then makes the call.
func (c *limitedConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	select {
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	defer func() { <-c.slots }()
	return c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
}
