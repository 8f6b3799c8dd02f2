package metarpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

const (
	piecesKeyMax = 64 // bytes of fs.PiecesRequest.Key
	// knownPartMax keeps each message within the 16 KiB that a node allows for an ordinary request.
	knownPartMax = 15 << 10
)

type piecesRequests = grpc.BidiStreamingClient[metapb.PiecesRequest, metapb.DumpPart]

// WritePieces writes the metadata of a backup, at the first node that replies. It has everything that
// programs on any mount have written before the call. After an error, a part may have been written.
// ErrNotSupported: nothing was written, and there is a node of a version that offers only DumpMetadata.
func (c *Client) WritePieces(ctx context.Context, r fs.PiecesRequest, to io.Writer) error {
	var senders sync.WaitGroup
	defer senders.Wait()
	open := func(ctx context.Context, conn grpc.ClientConnInterface) (replies[metapb.DumpPart], error) {
		stream, err := metapb.NewPiecesClient(conn).Send(ctx, callOptions()...)
		if err == nil { // the node's signs of life must be received meanwhile
			senders.Go(func() { sendPiecesRequest(stream, r) })
		}
		return stream, err
	}
	hasOldNode, mayRepeat := false, false
	err := firstReply(c.peers.list(), func(addr string) (bool, error) {
		again, err := callLongAt(ctx, c, addr, open, writeParts(to))
		hasOldNode, mayRepeat = hasOldNode || errors.Is(err, errUnknownCall), again && ctx.Err() == nil
		return mayRepeat, err
	})
	if hasOldNode && mayRepeat {
		err = fs.ErrNotSupported
	}
	if err != nil {
		return fmt.Errorf("dump the metadata: %w", err)
	}
	return nil
}

// sendPiecesRequest leaves it to the stream's Recv to report an error.
func sendPiecesRequest(stream piecesRequests, r fs.PiecesRequest) {
	err := stream.Send(&metapb.PiecesRequest{Snapshot: r.Snapshot, Key: r.Key})
	for part := range slices.Chunk(r.Known, knownPartMax) {
		if err == nil {
			err = stream.Send(&metapb.PiecesRequest{Known: part})
		}
	}
	_ = stream.CloseSend()
}

type piecesServer struct {
	metapb.UnimplementedPiecesServer
	cluster *clusterServer
}

// Send implements metapb.PiecesServer.
func (s piecesServer) Send(stream grpc.BidiStreamingServer[metapb.PiecesRequest, metapb.DumpPart]) error {
	return serveLong(s.cluster, stream, func(ctx context.Context, send func(*metapb.DumpPart) error) error {
		if s.cluster.to.WritePieces == nil {
			return notServed("pieces of the metadata")
		}
		r, err := receivePiecesRequest(stream.Recv)
		if err != nil {
			return err
		}
		return s.cluster.to.WritePieces(ctx, r, partWriter(send))
	})
}

func receivePiecesRequest(receive func() (*metapb.PiecesRequest, error)) (fs.PiecesRequest, error) {
	part, err := receive()
	r := fs.PiecesRequest{Snapshot: part.GetSnapshot(), Key: part.GetKey()}
	for ; err == nil; part, err = receive() {
		if len(r.Known)+len(part.GetKnown()) > fs.KnownPiecesBytesMax || len(r.Key) > piecesKeyMax {
			return r, fs.ErrTooLarge
		}
		r.Known = append(r.Known, part.GetKnown()...)
	}
	if errors.Is(err, io.EOF) {
		return r, nil
	}
	return r, err
}
