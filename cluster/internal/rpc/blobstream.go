package rpc

import (
	"context"

	"google.golang.org/grpc"
)

// The streams with which nodes forward a blob while it arrives; see package blobrpc.
const (
	chainStage = "/dfs.blob.v1.Chain/Stage"
	chainFetch = "/dfs.blob.v1.Chain/Fetch"
	// pieceMax limits one message of chainStage.
	pieceMax = 1 << 20
)

// blobStream serves a stream that brings one blob in pieces. To the budgets and the interceptors it is
// one request, like a blob in one message.
func (s *Server) blobStream(name string, st grpc.StreamDesc) grpc.StreamDesc {
	handle := st.Handler
	st.Handler = func(impl any, ss grpc.ServerStream) error {
		if err := s.checkCluster(ss.Context(), name); err != nil {
			return err
		}
		budget, err := s.admission.admit(ss.Context(), name)
		if err != nil {
			return err
		}
		defer budget.release()
		_, err = s.intercept(ss.Context(), nil, &grpc.UnaryServerInfo{Server: impl, FullMethod: name},
			func(ctx context.Context, _ any) (any, error) {
				return nil, handle(impl, &pieceStream{ServerStream: &contextStream{ss, ctx}, budget: budget})
			})
		return err
	}
	return st
}

// pieceStream limits the size and the duration of each message of a blobStream. The first message says
// how long the blob is. The call keeps that much of its budget.
type pieceStream struct {
	grpc.ServerStream
	budget  *requestBudget
	started bool // RecvMsg is called by one goroutine only
}

func (p *pieceStream) RecvMsg(msg any) error {
	b := p.budget
	err := b.receiveBounded(p.ServerStream, &boundedRequest{msg: msg, limit: b.limit})
	if first, ok := msg.(interface{ GetLength() uint32 }); ok && err == nil && !p.started {
		b.shrinkTo(int64(first.GetLength()) + pieceMax)
	}
	p.started = true
	return err
}

// separateLargeStream is separateLarge for streams.
func (c *nodeClient) separateLargeStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if method == chainStage || method == chainFetch {
		cc = c.large
	}
	return open(ctx, desc, cc, method, opts...)
}
