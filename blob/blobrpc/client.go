package blobrpc

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/fs"
)

// Client is the blob store of one other node.
type Client struct {
	conn grpc.ClientConnInterface
	rpc  blobpb.BlobsClient
	node fs.NodeID
	opts []grpc.CallOption

	chainRefused atomic.Pointer[time.Time] // when the node last refused to be part of a chain
	roundTrip    atomic.Int64              // nanoseconds; 0: unknown. See noteRoundTrip.
}

var _ blob.Store = (*Client)(nil)

// NewClient returns the store of node, which is reached through conn. The caller closes conn. At
// most ConcurrentCalls calls run at once; further ones wait until a running call ends or their
// context does. If the connection is down, calls fail at once with ErrUnavailable.
func NewClient(conn grpc.ClientConnInterface, node fs.NodeID) *Client {
	conn = &limitedConn{conn, make(chan struct{}, ConcurrentCalls)}
	return &Client{
		conn: conn, rpc: blobpb.NewBlobsClient(conn), node: node,
		opts: []grpc.CallOption{
			grpc.ForceCodecV2(Codec()),
			grpc.MaxCallSendMsgSize(MessageBytesMax), grpc.MaxCallRecvMsgSize(MessageBytesMax),
		},
	}
}

// Node returns the id of the node that has the store.
func (c *Client) Node() fs.NodeID { return c.node }

// backgroundHeader carries blob.InBackground. Nodes of older versions ignore it.
const backgroundHeader = "dfs-background"

// withNode adds the header that names the node for which a call is meant, and backgroundHeader.
func (c *Client) withNode(ctx context.Context) context.Context {
	if blob.IsBackground(ctx) {
		ctx = metadata.AppendToOutgoingContext(ctx, backgroundHeader, "1")
	}
	return metadata.AppendToOutgoingContext(ctx, nodeHeader, string(c.node))
}

// callError converts the error of a call to one of package fs, and adds the node and what was
// attempted.
func (c *Client) callError(what string, err error) error {
	return fmt.Errorf("node %s: %s: %w", c.node, what, fromStatus(err))
}

// Stage implements blob.Store.
func (c *Client) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	if len(b.Data) > fs.BlobMax {
		return nil, fmt.Errorf("node %s: stage blob %s of %d bytes: %w", c.node, b.ID, len(b.Data), fs.ErrTooLarge)
	}
	sent := blob.ProgressOf(ctx)
	req := &stageMessage{req: &blobpb.StageRequest{Tx: TxToPB(tx), Id: IDToPB(b.ID), Sums: b.Sums, Class: b.Class}, data: b.Data,
		sent: func(bytes int) {
			// After a cancellation gRPC also releases data that it has not sent.
			if ctx.Err() == nil {
				sent(bytes)
			}
		}}
	reply := new(blobpb.StageReply)
	err := c.conn.Invoke(c.withNode(ctx), blobpb.Blobs_Stage_FullMethodName, req, reply, c.opts...)
	if err != nil {
		if !req.waitReleased() {
			err = fmt.Errorf("%w (and gRPC has not released the blob's data within %v)", err, releaseTimeout)
		}
		return nil, c.callError("stage blob "+b.ID.String(), err)
	}
	if err := c.checkVote(reply.Voters); err != nil {
		return nil, fmt.Errorf("node %s: stage blob %s: %w", c.node, b.ID, err)
	}
	return []fs.NodeID{c.node}, nil
}

// checkVote returns an error unless voters is just the node that was asked.
func (c *Client) checkVote(voters []string) error {
	if len(voters) != 1 || fs.NodeID(voters[0]) != c.node {
		return fmt.Errorf("the reply has the votes of %q instead of this node's: %w", voters, fs.ErrInternal)
	}
	return nil
}

// Commit implements blob.Store.
func (c *Client) Commit(ctx context.Context, ids []fs.BlobID) error {
	return inParts(ctx, c, "commit", ids, func(ctx context.Context, part []fs.BlobID) error {
		_, err := c.rpc.Commit(ctx, &blobpb.CommitRequest{Ids: idsToPB(part)}, c.opts...)
		return err
	})
}

// Delete implements blob.Store.
func (c *Client) Delete(ctx context.Context, ids []fs.BlobID) error {
	return inParts(ctx, c, "delete", ids, func(ctx context.Context, part []fs.BlobID) error {
		_, err := c.rpc.Delete(ctx, &blobpb.DeleteRequest{Ids: idsToPB(part)}, c.opts...)
		return err
	})
}

// Drop implements blob.Store.
func (c *Client) Drop(ctx context.Context, staged []blob.Staged) error {
	return inParts(ctx, c, "drop", staged, func(ctx context.Context, part []blob.Staged) error {
		req := &blobpb.DropRequest{Staged: make([]*blobpb.Staged, len(part))}
		for i, s := range part {
			req.Staged[i] = &blobpb.Staged{Id: IDToPB(s.ID), Tx: TxToPB(blob.Tx{ID: s.Tx})}
		}
		_, err := c.rpc.Drop(ctx, req, c.opts...)
		return err
	})
}

// Compress makes the store keep blobs compressed or uncompressed. The store must have a method of this
// name.
func (c *Client) Compress(ctx context.Context, ids []fs.BlobID, on bool) error {
	return inParts(ctx, c, "compress", ids, func(ctx context.Context, part []fs.BlobID) error {
		_, err := c.rpc.Compress(ctx, &blobpb.CompressRequest{Ids: idsToPB(part), On: on}, c.opts...)
		return err
	})
}

// inParts splits items into requests of at most IDsMax, and calls call for one after the other.
func inParts[T any](ctx context.Context, c *Client, what string, items []T, call func(context.Context, []T) error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("node %s: %s: %w", c.node, what, context.Cause(ctx))
	}
	ctx = c.withNode(ctx)
	for part := range slices.Chunk(items, IDsMax) {
		if err := call(ctx, part); err != nil {
			return c.callError(what, err)
		}
	}
	return nil
}

// Get implements blob.Store. It does not check the bytes: the caller does, with Range.VerifyFor.
func (c *Client) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	req := &blobpb.GetRequest{Id: IDToPB(info.ID), Length: info.Length, Sum: info.Sum, Off: off, N: n,
		OwnCopy: blob.WantsOwnCopy(ctx), Trim: blob.WantsTrim(ctx), Background: blob.IsBackground(ctx)}
	if ref, ok := blob.FileRefOf(ctx); ok {
		req.Claim = FileRefToPB(ref)
	}
	reply, err := c.rpc.Get(c.withNode(ctx), req, c.opts...)
	if err != nil {
		return nil, c.callError("get blob "+info.ID.String(), err)
	}
	return rangeFromPB(reply), nil
}

// Verify implements blob.Verifier.
func (c *Client) Verify(ctx context.Context, info *fs.BlobInfo) (blob.Backoff, error) {
	req := &blobpb.GetRequest{Id: IDToPB(info.ID), Length: info.Length, Sum: info.Sum, N: info.Length,
		OwnCopy: true, Background: true, Verify: true}
	reply, err := c.rpc.Get(c.withNode(ctx), req, c.opts...)
	if err != nil {
		return blob.Backoff{}, c.callError("verify blob "+info.ID.String(), err)
	}
	r := rangeFromPB(reply)
	if !reply.Verified { // a node of an older version sends the bytes
		_, err = r.Verify(info, 0, info.Length)
	}
	return r.Backoff, err
}

func rangeFromPB(reply *blobpb.GetReply) *blob.Range {
	return &blob.Range{Off: reply.Off, Data: reply.Data, Sums: reply.Sums, HeadSum: reply.HeadSum, TailSum: reply.TailSum,
		Backoff: blob.Backoff{UserShare: reply.UserShare, Delay: time.Duration(reply.DelayNanos)}}
}

// List implements blob.Store.
func (c *Client) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	return c.list(ctx, after, limit, false)
}

// Staged returns all staged blobs. The store must have a method of this name, and return them in the
// order of their ids.
func (c *Client) Staged(ctx context.Context) (all []blob.Entry, err error) {
	for after := (fs.BlobID{}); ; after = all[len(all)-1].ID {
		page, err := c.list(ctx, after, blob.ListMax, true)
		all = append(all, page...)
		if err != nil || len(page) < blob.ListMax {
			return all, err
		}
	}
}

// Drops returns a number that changes before the node drops a copy, and when the node restarts. It is
// always 0 for nodes of 0.2.0, and for stores without a method of this name.
func (c *Client) Drops(ctx context.Context) (uint64, error) {
	reply, err := c.rpc.List(c.withNode(ctx), &blobpb.ListRequest{Limit: 1}, c.opts...)
	if err != nil {
		return 0, c.callError("list", err)
	}
	return reply.Drops, nil
}

func (c *Client) list(ctx context.Context, after fs.BlobID, limit int, staged bool) ([]blob.Entry, error) {
	if err := blob.CheckLimit(limit); err != nil {
		return nil, fmt.Errorf("node %s: %w", c.node, err)
	}
	req := &blobpb.ListRequest{After: IDToPB(after), Limit: uint32(limit), Staged: staged}
	reply, err := c.rpc.List(c.withNode(ctx), req, c.opts...)
	if err != nil {
		return nil, c.callError("list", err)
	}
	list := make([]blob.Entry, len(reply.Entries))
	for i, p := range reply.Entries {
		list[i] = EntryFromPB(p)
		if !after.Less(list[i].ID) || i >= limit {
			return nil, fmt.Errorf("node %s: list: entry %d (%s) is out of order or beyond the limit of %d: %w",
				c.node, i, list[i].ID, limit, fs.ErrInternal)
		}
		after = list[i].ID
	}
	return list, nil
}

// Usage implements blob.Store.
func (c *Client) Usage(ctx context.Context) (blob.Usage, error) {
	u, err := c.rpc.Usage(c.withNode(ctx), &blobpb.Empty{}, c.opts...)
	if err != nil {
		return blob.Usage{}, c.callError("usage", err)
	}
	return blob.Usage{
		TotalBytes: u.TotalBytes, FreeBytes: u.FreeBytes, UsedBytes: u.UsedBytes,
		Blobs: u.Blobs, Staged: u.Staged, ReadOnly: u.ReadOnly, Content: u.Content,
	}, nil
}
