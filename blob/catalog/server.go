// The simulation is built without gRPC, which takes long to compile.

//go:build !seeded

package catalog

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"dfs/blob/blobpb"
	"dfs/blob/blobrpc"
	"dfs/cluster/rpcerr"
	"dfs/fs"
)

// Server serves other nodes from the metadata of this one. Package cluster admits only nodes.
type Server struct {
	blobpb.UnimplementedCatalogServer
	source Source
	wait   time.Duration
	// scanning is held while a part of the blob table is examined. So all nodes together use at most
	// one core of this node for that.
	scanning chan struct{}
}

// NewServer returns a server. It waits for up to wait until the node has applied the state that a
// caller has seen: usually WaitMax.
func NewServer(source Source, wait time.Duration) *Server {
	return &Server{source: source, wait: wait, scanning: make(chan struct{}, 1)}
}

// Register adds the service to a gRPC server.
func (s *Server) Register(r grpc.ServiceRegistrar) { blobpb.RegisterCatalogServer(r, s) }

// local returns a Catalog for a caller that has seen a state.
func (s *Server) local(seen *blobpb.Position) *Local {
	return &Local{Source: s.source, Seen: &Seen{at: positionFromPB(seen)}, Wait: s.wait}
}

// Judge implements blobpb.CatalogServer.
func (s *Server) Judge(ctx context.Context, req *blobpb.JudgeRequest) (*blobpb.JudgeReply, error) {
	if len(req.GetCopies()) > CopiesMax {
		return nil, rpcerr.ToStatus(fmt.Errorf("%d copies, at most %d are allowed: %w", len(req.GetCopies()), CopiesMax,
			fs.ErrTooLarge))
	}
	c := &Copies{Node: fs.NodeID(req.GetNode()), Committed: req.GetCommitted(),
		List: convert(req.GetCopies(), blobrpc.EntryFromPB), RecompressedAfter: req.RecompressedAfter}
	j, err := s.local(req.GetSeen()).Judge(ctx, c)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return &blobpb.JudgeReply{At: positionToPB(j.At), Verdicts: convert(j.Verdicts, verdictToPB),
		Recompressed: convert(j.Recompressed, blobrpc.IDToPB), RecompressedUntil: j.RecompressedUntil}, nil
}

// Expected implements blobpb.CatalogServer.
func (s *Server) Expected(ctx context.Context, req *blobpb.ExpectedRequest) (*blobpb.ExpectedReply, error) {
	l := s.local(req.GetSeen())
	if err := l.Reach(ctx, 0); err != nil { // this may take a while, so it must not hold up others
		return nil, rpcerr.ToStatus(err)
	}
	select {
	case s.scanning <- struct{}{}:
		defer func() { <-s.scanning }()
	case <-ctx.Done():
		return nil, rpcerr.ToStatus(ctx.Err())
	}
	p, err := l.Expected(ctx, fs.NodeID(req.GetNode()), blobrpc.IDFromPB(req.GetAfter()))
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return &blobpb.ExpectedReply{At: positionToPB(p.At), Blobs: convert(p.Blobs, blobrpc.InfoToPB),
		Last: blobrpc.IDToPB(p.Last), Examined: p.Examined, Total: p.Total, End: p.End}, nil
}

// Blob implements blobpb.CatalogServer.
func (s *Server) Blob(ctx context.Context, req *blobpb.BlobRequest) (*blobpb.BlobReply, error) {
	b, at, err := s.local(req.GetSeen()).Blob(ctx, blobrpc.IDFromPB(req.GetId()))
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	reply := &blobpb.BlobReply{At: positionToPB(at)}
	if b != nil {
		reply.Blob = blobrpc.InfoToPB(b.BlobInfo)
		if st := b.Stripe; st != nil {
			reply.Stripe = &blobpb.Stripe{Data: uint32(st.Data), Blobs: convert(st.Blobs, blobrpc.InfoToPB), Sums: st.Sums}
		}
	}
	return reply, nil
}

// Committed implements blobpb.CatalogServer.
func (s *Server) Committed(ctx context.Context, _ *blobpb.Empty) (*blobpb.CommittedReply, error) {
	index, err := s.source.Committed(ctx)
	return &blobpb.CommittedReply{Index: index}, rpcerr.ToStatus(err)
}

// MayStage implements blobpb.CatalogServer.
func (s *Server) MayStage(ctx context.Context, req *blobpb.MayStageRequest) (*blobpb.MayStageReply, error) {
	l := s.local(req.GetSeen())
	if err := l.MayStage(ctx, callerFromPB(req.GetCaller()), blobrpc.TxFromPB(req.GetTx())); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return &blobpb.MayStageReply{At: positionToPB(l.Seen.Position())}, nil
}

// MayGet implements blobpb.CatalogServer.
func (s *Server) MayGet(ctx context.Context, req *blobpb.MayGetRequest) (*blobpb.MayGetReply, error) {
	l := s.local(req.GetSeen())
	read := &Read{Caller: callerFromPB(req.GetCaller()), Blob: blobrpc.IDFromPB(req.GetId()), Off: req.GetOff(), N: req.GetN()}
	if f := blobrpc.FileRefFromPB(req.GetClaim()); f != nil {
		read.File = *f
	}
	g, err := l.MayGet(ctx, read)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return &blobpb.MayGetReply{At: positionToPB(l.Seen.Position()), Blob: blobrpc.InfoToPB(g.Blob), Whole: g.Whole}, nil
}

// Overview implements blobpb.CatalogServer. Callers poll it, and usually have the newest version.
func (s *Server) Overview(ctx context.Context, req *blobpb.OverviewRequest) (*blobpb.OverviewReply, error) {
	o, err := s.local(req.GetSeen()).Overview(ctx, fs.NodeID(req.GetNode()))
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	reply := overviewToPB(o)
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(reply)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	sum := sha256.Sum256(data)
	if reply.Version = binary.LittleEndian.Uint64(sum[:]); reply.Version == req.GetVersion() {
		reply = &blobpb.OverviewReply{Version: reply.Version}
	}
	reply.At = positionToPB(o.At)
	return reply, nil
}
