package blobrpc

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/fs"
)

// reportInterval is the least time between two reports of progress to the writer. It is well below
// the writer's hedge delay.
const reportInterval = 50 * time.Millisecond

// storedPieceMax is how many bytes Fetch reads from the store at once.
const storedPieceMax = 4 * blob.ChunkSize

// ChainConfig configures the part of a Server that forwards blobs.
type ChainConfig struct {
	// Member returns the client of a member of the cluster, or an error for any other node. A writer
	// names its source by id only, so it cannot make a node connect to an address of its choice.
	Member func(fs.NodeID) (*Client, error)
	// Staged is called with the length of each blob that the node has voted for; it may be nil.
	Staged func(bytes int)
	Faults fs.Faults
}

// RegisterChain adds the service that makes the node a blob.Forwarder to a gRPC server.
func (s *Server) RegisterChain(r grpc.ServiceRegistrar, cfg ChainConfig) {
	blobpb.RegisterChainServer(r, &chainServer{server: s, cfg: cfg})
}

type chainServer struct {
	blobpb.UnimplementedChainServer
	server   *Server
	cfg      ChainConfig
	arriving arrivals
	writers  writers
}

// Announce implements blobpb.ChainServer.
func (c *chainServer) Announce(ctx context.Context, req *blobpb.AnnounceRequest) (*blobpb.AnnounceReply, error) {
	return serve(ctx, c.server, func() (*blobpb.AnnounceReply, error) {
		if req.Limit > 0 {
			if err := c.server.mayStage(ctx, req.Tx, IDFromPB(req.Id)); err != nil {
				return nil, err
			}
		}
		others := c.writers.announce(TxFromPB(req.Tx).ID.Session, int(req.Limit))
		return &blobpb.AnnounceReply{Others: uint32(others)}, nil
	})
}

// Stage implements blobpb.ChainServer.
func (c *chainServer) Stage(writer blobpb.Chain_StageServer) error {
	req, err := writer.Recv()
	if err != nil {
		return err
	}
	last, err := serve(writer.Context(), c.server, func() (*blobpb.ChainReply, error) { return c.stage(writer, req) })
	if err != nil {
		return err
	}
	return writer.Send(last)
}

func (c *chainServer) stage(writer blobpb.Chain_StageServer, req *blobpb.ChainRequest) (*blobpb.ChainReply, error) {
	ctx := writer.Context()
	if err := c.check(ctx, req); err != nil {
		return nil, err
	}
	tx := TxFromPB(req.Tx)
	c.server.cfg.Served(int(req.Length), isBackground(ctx))
	defer c.writers.begin(tx.ID.Session)()
	a := c.arriving.begin(IDFromPB(req.Id), req.Sums, int(req.Length))
	defer c.arriving.end(a)
	if err := writer.Send(&blobpb.ChainReply{}); err != nil {
		return nil, streamError(err)
	}
	if req.Source == "" {
		if err := c.receive(a, writer, func() ([]byte, error) { return dataOf(writer.Recv()) }); err != nil {
			return nil, fmt.Errorf("stage blob %s: %w", a.id, err)
		}
	} else if err := c.fetch(a, writer, fs.NodeID(req.Source)); err != nil {
		return &blobpb.ChainReply{SourceError: strings.ToValidUTF8(err.Error(), "?")}, nil
	}
	if err := c.cfg.Faults.At("chain.store"); err != nil {
		return nil, err
	}
	data := a.data
	voters, err := c.server.store.Stage(ctx, tx, &blob.Blob{ID: a.id, Data: data, Sums: a.sums, Class: req.Class})
	if err != nil {
		return nil, err // the garbage collector frees the data, because a disk that hangs may still read it
	}
	c.arriving.end(a)
	release(data)
	if c.cfg.Staged != nil {
		c.cfg.Staged(a.length)
	}
	return &blobpb.ChainReply{Received: req.Length, Voters: nodesToPB(voters)}, c.cfg.Faults.At("chain.vote")
}

// check returns an error unless req describes a blob that the caller may stage.
func (c *chainServer) check(ctx context.Context, req *blobpb.ChainRequest) error {
	id := IDFromPB(req.Id)
	if err := c.server.mayStage(ctx, req.Tx, id); err != nil {
		return err
	}
	switch {
	case req.Length > fs.BlobMax:
		return fmt.Errorf("stage: %d bytes, at most %d are allowed: %w", req.Length, fs.BlobMax, fs.ErrTooLarge)
	case id.IsZero() || req.Length == 0 || len(req.Sums) != blob.Chunks(req.Length) || len(req.Data) > 0:
		return fmt.Errorf("stage: the first message must have an id, a length, its checksums and no data: %w", fs.ErrInvalid)
	case fs.NodeID(req.Source) == c.server.cfg.Node:
		return fmt.Errorf("stage: a node cannot be its own source: %w", fs.ErrInvalid)
	}
	return c.cfg.Faults.At("chain.accept")
}

// fetch receives the bytes of a from another node.
func (c *chainServer) fetch(a *arrival, writer blobpb.Chain_StageServer, source fs.NodeID) error {
	ctx, cancel := context.WithCancel(writer.Context())
	defer cancel()
	from, err := c.cfg.Member(source)
	if err != nil {
		return err
	}
	req := &blobpb.FetchRequest{Id: IDToPB(a.id), Length: uint32(a.length), Sum: a.sums.Root()}
	pieces, err := blobpb.NewChainClient(from.conn).Fetch(from.withNode(ctx), req, from.opts...)
	if err != nil {
		return streamError(err)
	}
	return c.receive(a, writer, func() ([]byte, error) { return dataOf(pieces.Recv()) })
}

// receive adds pieces to a until it is complete, and reports the progress to the writer. It sends at
// most one short message for each chunk, so it does not block if the writer reads none.
func (c *chainServer) receive(a *arrival, writer blobpb.Chain_StageServer, next func() ([]byte, error)) error {
	for reported := time.Now(); !a.complete(); {
		piece, err := next()
		if err != nil {
			return err
		}
		err = a.add(piece)
		release(piece)
		if err = errors.Join(err, c.cfg.Faults.At("chain.receive")); err != nil {
			return err
		}
		if a.complete() || time.Since(reported) >= reportInterval {
			if err := writer.Send(&blobpb.ChainReply{Received: uint32(len(a.data))}); err != nil {
				return streamError(err)
			}
			reported = time.Now()
		}
	}
	return nil
}

// Fetch implements blobpb.ChainServer. It holds only a few chunks in memory, however slow the caller is.
func (c *chainServer) Fetch(req *blobpb.FetchRequest, next blobpb.Chain_FetchServer) error {
	_, err := c.server.serveChange(next.Context(), func() error {
		info := &fs.BlobInfo{ID: IDFromPB(req.Id), Length: req.Length, Sum: req.Sum}
		if err := c.forward(next, info); err != nil {
			return fmt.Errorf("forward blob %s: %w", info.ID, err)
		}
		return nil
	})
	return err
}

func (c *chainServer) forward(next blobpb.Chain_FetchServer, info *fs.BlobInfo) error {
	ctx := next.Context()
	if err := blob.CheckRange(info, 0, info.Length); err != nil {
		return err
	}
	if mayGet := c.server.cfg.MayGet; mayGet != nil {
		if cut, err := mayGet(ctx, nil, info.ID, 0, info.Length); err != nil {
			return err
		} else if cut != nil {
			return fs.ErrAccess
		}
	}
	a := c.arriving.find(info.ID)
	for off := uint32(0); off < info.Length; {
		piece, err := c.pieceAt(ctx, a, info, off)
		if err = errors.Join(err, c.cfg.Faults.At("chain.forward")); err != nil {
			return err
		}
		off += uint32(len(piece))
		if err := next.Send(&blobpb.Piece{Data: piece}); err != nil {
			return streamError(err)
		}
	}
	return nil
}

// pieceAt returns the next bytes to forward: from the arrival a while it lasts, and then from the
// store. a may be nil. The caller owns the bytes.
func (c *chainServer) pieceAt(ctx context.Context, a *arrival, info *fs.BlobInfo, off uint32) ([]byte, error) {
	if a != nil {
		if chunk, err := a.chunkAt(ctx, int(off)); chunk != nil || err != nil {
			return chunk, err
		}
	}
	r, err := c.server.store.Get(ctx, info, off, min(storedPieceMax, info.Length-off))
	if err != nil {
		return nil, err
	}
	return r.Data, nil
}
