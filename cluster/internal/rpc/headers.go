package rpc

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"dfs/cluster/clusterpb"
	"dfs/cluster/pki"
	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/fs/spans"
)

// sessionHeader carries the session under which a read is made, as ID.EPOCH. Calls about a session
// itself name it in their request.
const sessionHeader = "dfs-session"

// sendSession is a client interceptor that sends the session in the context with the call.
func sendSession(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption) error {
	if id, epoch := fs.SessionOf(ctx); id != 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, sessionHeader, fmt.Sprintf("%d.%d", id, epoch))
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

// withCaller adds an fs.Caller to the context of a served call. Its Owner comes from the
// certificate and is proven. Its session comes from a header and is not yet checked. Without
// either, the context has no fs.Caller.
func withCaller(ctx context.Context) (context.Context, error) {
	who, known := fs.Caller{}, false
	if p := callerFrom(ctx).peer; p != nil {
		who.Owner, known = p.Owner(), true
	}
	if named := metadata.ValueFromIncomingContext(ctx, sessionHeader); len(named) > 0 {
		var err error
		if who.Session, who.Epoch, err = parseSession(named); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
		known = true
	}
	if !known {
		return ctx, nil
	}
	return fs.WithCaller(ctx, who), nil
}

func parseSession(named []string) (fs.SessionID, fs.Epoch, error) {
	first, second, _ := strings.Cut(named[0], ".")
	id, err1 := strconv.ParseUint(first, 10, 64)
	epoch, err2 := strconv.ParseUint(second, 10, 64)
	if len(named) != 1 || err1 != nil || err2 != nil || id == 0 || epoch == 0 {
		return 0, 0, fmt.Errorf("the call's session header is not ID.EPOCH: %w", fs.ErrInvalid)
	}
	return fs.SessionID(id), fs.Epoch(epoch), nil
}

// receiveCaller is the server interceptor for unary calls. Server.longStream does the same for
// streams.
func receiveCaller(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	ctx, err := withCaller(ctx)
	if err != nil {
		return nil, err
	}
	if name := relayedFor(ctx, info.FullMethod); name != "" {
		ctx = fs.WithCaller(ctx, fs.Caller{Owner: fs.Owner{Name: name, Role: string(pki.RoleAdmin)}})
	}
	return handler(withOperator(ctx, info.FullMethod), req)
}

type contextStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *contextStream) Context() context.Context { return s.ctx }

// Addresses are not identities: a node of another cluster may listen where one of ours did. The ids
// of inodes, blobs and sessions in a call would mean something else there. So calls name their
// cluster.

// clusterHeader carries the id of the cluster that a call is meant for.
const clusterHeader = "dfs-cluster"

// SetCluster makes nodes of other clusters refuse all later gRPC calls of the Dialer, with
// fs.ErrForeignNode. That is final: another id than before is fs.ErrWrongCluster.
func (d *Dialer) SetCluster(id string) error {
	if id == "" {
		return fmt.Errorf("an empty cluster id: %w", fs.ErrInvalid)
	}
	if !d.cluster.CompareAndSwap(nil, &id) && *d.cluster.Load() != id {
		return fmt.Errorf("this process works with cluster %s, not with %s: %w", *d.cluster.Load(), id, fs.ErrWrongCluster)
	}
	return nil
}

func (d *Dialer) withClusterHeader(ctx context.Context) context.Context {
	if id := d.cluster.Load(); id != nil {
		return metadata.AppendToOutgoingContext(ctx, clusterHeader, *id)
	}
	return ctx
}

func (d *Dialer) sendClusterUnary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(d.withClusterHeader(ctx), method, req, reply, cc, opts...)
}

// sendStreamHeaders is a client interceptor. A stream may outlive the request, so it gets the request's id but no span.
func (d *Dialer) sendStreamHeaders(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(d.withClusterHeader(withOriginHeaders(ctx)), desc, cc, method, opts...)
}

// checkCluster returns a gRPC status if a call is meant for another cluster than this node's.
// Callers that know no cluster yet, or are of an older version, name none. Any node may ask who
// this one is.
func (s *Server) checkCluster(ctx context.Context, method string) error {
	named := metadata.ValueFromIncomingContext(ctx, clusterHeader)
	if s.cluster == nil || len(named) == 0 || strings.HasPrefix(method, "/"+clusterpb.Cluster_ServiceDesc.ServiceName+"/") {
		return nil
	}
	switch own := s.cluster(); own {
	case named[0]:
		return nil
	case "":
		return rpcerr.ToStatus(fmt.Errorf("this node belongs to no cluster yet: %w", fs.ErrUnavailable))
	default:
		return rpcerr.ToStatus(fmt.Errorf("the call is for cluster %.64s, and this is cluster %s: %w",
			named[0], own, fs.ErrForeignNode))
	}
}

// requestHeader carries a request's id from one process to the next.
const requestHeader = "dfs-request"

// withOriginHeaders adds headers that tell which request, and which trace, a call belongs to.
func withOriginHeaders(ctx context.Context) context.Context {
	if id := fs.RequestID(ctx); id != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, requestHeader, id)
	}
	if t := spans.Carry(ctx); t != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, spans.Header, t)
	}
	return ctx
}

// sendOriginUnary is a client interceptor. It also records a span for the call.
func sendOriginUnary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption) error {
	ctx, s := spans.Start(ctx, method, trace.SpanKindClient)
	err := invoke(withUserHeader(withOriginHeaders(ctx), method), method, req, reply, cc, opts...)
	s.End(rpcerr.FromStatus(err))
	return err
}

// receiveRequestID adds the received request id to the context. It drops an id that is too long for
// a log line or contains characters that are not printable ASCII.
func receiveRequestID(ctx context.Context) context.Context {
	if ids := metadata.ValueFromIncomingContext(ctx, requestHeader); len(ids) > 0 && isPrintable(ids[0]) {
		ctx = fs.WithRequestID(ctx, ids[0])
	}
	return ctx
}

// receiveOrigin is a server interceptor. It continues the caller's trace, but never starts one:
// only mounts do.
func receiveOrigin(t spans.Tracer) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		ctx = receiveRequestID(ctx)
		headers := metadata.ValueFromIncomingContext(ctx, spans.Header)
		if t == nil || len(headers) == 0 {
			return handler(ctx, req)
		}
		if ctx = spans.Take(ctx, headers[0]); !spans.Parent(ctx).IsValid() {
			return handler(ctx, req)
		}
		ctx, s := spans.Begin(ctx, t, info.FullMethod, trace.SpanKindServer)
		reply, err := handler(ctx, req)
		s.End(rpcerr.FromStatus(err))
		return reply, err
	}
}

func isPrintable(id string) bool {
	return len(id) <= fs.RequestIDMax && !strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' })
}
