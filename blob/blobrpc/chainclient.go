package blobrpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/fs/buffers"
)

const (
	// A writer sends a blob in pieces. The next node of the chain is one piece behind, so they
	// should be small. But the server's flow control admits only about one piece per round trip. So
	// a blob has about piecesMax pieces, or fewer: a piece has a chunk for each roundTripPerChunk,
	// so two uploads fill a gigabit link.
	piecesMax         = 16
	roundTripPerChunk = 500 * time.Microsecond
	pieceChunksMax    = 15 // the server accepts messages of 1 MiB
	// retryChainAfter is how long a Client remembers that its node is too old for chains.
	retryChainAfter = time.Minute
)

var _ blob.Forwarder = (*Client)(nil)

// Announce implements blob.Forwarder.
func (c *Client) Announce(ctx context.Context, tx blob.Tx, id fs.BlobID, limit int) (others int, err error) {
	err = c.unlessOlder(func() error {
		req := &blobpb.AnnounceRequest{Tx: TxToPB(tx), Id: IDToPB(id), Limit: uint32(limit)}
		start := time.Now()
		reply, err := blobpb.NewChainClient(c.conn).Announce(c.withNode(ctx), req, c.opts...)
		if err != nil {
			return rpcerr.FromStatus(err)
		}
		c.noteRoundTrip(time.Since(start))
		others = int(reply.Others)
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("node %s: announce blob %s: %w", c.node, id, err)
	}
	return others, nil
}

// StageFrom implements blob.Forwarder.
func (c *Client) StageFrom(ctx context.Context, tx blob.Tx, b *blob.Blob, source fs.NodeID, received func(int)) error {
	if err := c.unlessOlder(func() error { return c.stageFrom(ctx, tx, b, source, received) }); err != nil {
		return fmt.Errorf("node %s: stage blob %s in a chain: %w", c.node, b.ID, err)
	}
	return nil
}

// unlessOlder makes a call of the service Chain, unless the node has recently turned out not to have it.
func (c *Client) unlessOlder(call func() error) error {
	if refused := c.chainRefused.Load(); refused != nil && time.Since(*refused) < retryChainAfter {
		return fs.ErrNotSupported
	}
	err := call()
	// With TLS, an older node says that no certificate allows the unknown call. If the caller really lacks
	// the permission, Stage will say so.
	if errors.Is(err, fs.ErrNotSupported) || errors.Is(err, fs.ErrPermission) {
		c.chainRefused.Store(new(time.Now()))
		return fmt.Errorf("%v: %w", err, fs.ErrNotSupported)
	}
	return err
}

func (c *Client) stageFrom(ctx context.Context, tx blob.Tx, b *blob.Blob, source fs.NodeID, received func(int)) error {
	var uploading sync.WaitGroup
	defer uploading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// gRPC would keep the first pieces for a retry, and so hide their progress.
	opts := append(slices.Clip(c.opts), grpc.MaxRetryRPCBufferSize(0))
	stream, err := blobpb.NewChainClient(c.conn).Stage(c.withNode(ctx), opts...)
	if err != nil {
		return streamError(err)
	}
	start := time.Now()
	// If a message cannot be sent, the stream ends, and Recv returns the reason.
	err = stream.Send(&blobpb.ChainRequest{Tx: TxToPB(tx), Id: IDToPB(b.ID), Sums: b.Sums, Length: uint32(len(b.Data)),
		Source: string(source), Class: b.Class})
	if err == nil && source == "" {
		uploading.Go(func() { c.upload(ctx, stream, b.Data) })
	}
	progress, counted := blob.ProgressOf(ctx), 0
	for {
		reply, err := stream.Recv()
		switch {
		case err != nil:
			return streamError(err)
		case reply.SourceError != "":
			return fmt.Errorf("%w, %s: %s", blob.ErrSource, source, reply.SourceError)
		case len(reply.Voters) > 0:
			_, _ = stream.Recv() // the end of the stream; without it the node would see a cancellation
			return c.checkVote(reply.Voters)
		}
		if reply.Received == 0 {
			c.noteRoundTrip(time.Since(start))
		}
		has := min(max(int(reply.Received), counted), len(b.Data))
		if source == "" {
			progress(0) // upload counts the bytes
		} else {
			progress(has - counted)
		}
		counted = has
		received(has)
	}
}

// upload sends data in pieces, until the stream ends.
func (c *Client) upload(ctx context.Context, stream blobpb.Chain_StageClient, data []byte) {
	sent, least := &sentChunks{ctx}, max(len(data)/piecesMax/blob.ChunkSize, 1)
	for len(data) > 0 {
		chunks := int(time.Duration(c.roundTrip.Load()) / roundTripPerChunk)
		n := min(min(max(chunks, least), pieceChunksMax)*blob.ChunkSize, len(data))
		if stream.SendMsg(&uploadMessage{data[:n], sent}) != nil {
			return
		}
		data = data[n:]
	}
}

// noteRoundTrip keeps the shortest time in which the node has replied. Longer ones include queues.
func (c *Client) noteRoundTrip(took time.Duration) {
	if known := c.roundTrip.Load(); known == 0 || int64(took) < known {
		c.roundTrip.CompareAndSwap(known, max(int64(took), 1))
	}
}

// uploadMessage is a ChainRequest with data. gRPC gets a copy, so a failed call need not wait until gRPC
// has released the data.
type uploadMessage struct {
	data []byte
	sent *sentChunks
}

func (m *uploadMessage) buffers() (list mem.BufferSlice) {
	for chunk := range slices.Chunk(m.data, blob.ChunkSize) {
		list = append(list, mem.Copy(chunk, m.sent))
	}
	return list
}

// sentChunks is the mem.BufferPool of an upload. gRPC returns a chunk when it has written it to the
// connection, and that is progress; see blob.WithProgress.
type sentChunks struct{ ctx context.Context }

func (*sentChunks) Get(n int) *[]byte { return buffers.Shared.Get(n) }

func (s *sentChunks) Put(chunk *[]byte) {
	if s.ctx.Err() == nil { // after a cancellation gRPC also returns chunks that it has not sent
		blob.ProgressOf(s.ctx)(len(*chunk))
	}
	buffers.Shared.Put(chunk)
}

// dataOf returns the data of a message that was received from a stream.
func dataOf[M interface{ GetData() []byte }](m M, err error) ([]byte, error) {
	if err != nil {
		return nil, streamError(err)
	}
	return m.GetData(), nil
}

// streamError converts the error of a stream that should have gone on to one of package fs.
func streamError(err error) error {
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("the stream has ended early: %w", fs.ErrUnavailable)
	}
	return rpcerr.FromStatus(err)
}

// release returns data that nobody uses any more to the pool.
func release(data []byte) { buffers.Shared.Put(&data) }
