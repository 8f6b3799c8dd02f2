package rpc

import (
	"context"
	"io"
	"log/slog"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"dfs/cluster/directcall"
	"dfs/cluster/internal/endpoint"
	"dfs/fs"
	"dfs/fs/spans"
)

type ServerConfig struct {
	Log    *slog.Logger     // gets the reasons of refused calls; nil: no logging
	Codec  encoding.CodecV2 // nil: protobuf
	Tracer spans.Tracer     // records calls that belong to a trace; nil: none
	// Cluster returns the id of the node's cluster, or "". Calls that are meant for another one are
	// refused (Dialer.SetCluster). nil: none is.
	Cluster func() string
	// Interceptors are called for admitted calls, after their request has been received.
	Interceptors []grpc.UnaryServerInterceptor
}

// Server is the gRPC server for [Transport.GRPCListener]. In addition to a plain grpc.Server, it
// refuses calls that the peer's certificate does not allow, and limits the memory that peers can
// make it use; see DESIGN.md.
//
// Server registers every method with gRPC as a stream. gRPC starts a stream's handler before the
// request has been received, so the handler can decide when to receive it.
type Server struct {
	*grpc.Server
	admission *admission
	cluster   func() string
	intercept grpc.UnaryServerInterceptor
	unary     map[string]func(grpc.ServerStream) error // handlers by method; read-only after Serve
	direct    *directcall.Server
}

var _ grpc.ServiceRegistrar = (*Server)(nil)

// NewServer returns a Server. The caller has to stop it.
func NewServer(cfg ServerConfig) *Server {
	if cfg.Codec == nil {
		cfg.Codec = encoding.GetCodecV2("proto")
	}
	in := newAdmission(endpoint.Logger(cfg.Log))
	s := &Server{
		admission: in,
		cluster:   cfg.Cluster,
		unary:     make(map[string]func(grpc.ServerStream) error),
		intercept: chain(append([]grpc.UnaryServerInterceptor{receiveOrigin(cfg.Tracer), receiveCaller}, cfg.Interceptors...)),
		Server: grpc.NewServer(
			grpc.Creds(accepted{}),
			grpc.InTapHandle(in.tap),
			grpc.ForceServerCodecV2(boundedCodec{cfg.Codec}),
			//lint:ignore SA1019 no other option switches a registered compressor off
			grpc.RPCDecompressor(noGzip{}),
			grpc.MaxConcurrentStreams(grpcStreamsMax),
			grpc.MaxHeaderListSize(headersMax),
			grpc.MaxRecvMsgSize(receiveMax),
			grpc.MaxSendMsgSize(MessageMax),
			grpc.InitialWindowSize(requestWindow),
			grpc.InitialConnWindowSize(connWindow),
			grpc.ReadBufferSize(0), // frameConn has the buffer
			grpc.WriteBufferSize(ioBuffer),
			grpc.ConnectionTimeout(preambleTimeout),
			grpc.KeepaliveParams(keepalive.ServerParameters{Time: serverPings, Timeout: pingTimeout}),
			grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingInterval / 2, PermitWithoutStream: true}),
		),
	}
	s.direct = directcall.NewServer(directcall.ServerConfig{
		Handle: s.serveDirect, Codec: boundedCodec{cfg.Codec}, RequestMax: receiveMax, Log: endpoint.Logger(cfg.Log),
	})
	return s
}

// Serve serves gRPC connections and direct calls until Stop.
func (s *Server) Serve(ln net.Listener) error { return s.Server.Serve(&directFilter{ln, s.direct}) }

// Stop closes all connections and cancels the calls in progress.
func (s *Server) Stop() {
	s.Server.Stop()
	s.direct.Close()
}

// directFilter is a listener that returns only gRPC connections. It passes those for direct calls
// to their own server.
type directFilter struct {
	net.Listener
	direct *directcall.Server
}

func (f *directFilter) Accept() (net.Conn, error) {
	for {
		conn, err := f.Listener.Accept()
		c, ok := conn.(*peerConn)
		if err != nil || !ok || c.proto != ProtocolCalls {
			return conn, err
		}
		f.direct.Serve(directcall.Conn{Conn: c, TCP: c.tcp}, &peer.Peer{Addr: c.RemoteAddr(), AuthInfo: callerOn(c)})
	}
}

// serveDirect serves a direct call as gRPC serves its calls: the admission comes first, and then the
// method's handler.
func (s *Server) serveDirect(method string, call grpc.ServerStream) error {
	uncount, err := s.admission.begin(call.Context(), method)
	if err != nil {
		return err
	}
	defer uncount()
	handle := s.unary[method]
	if handle == nil {
		return status.Errorf(codes.Unimplemented, "%s is not a unary method of this server", method)
	}
	return handle(call)
}

func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	bounded := *desc
	bounded.Methods, bounded.Streams = nil, nil
	for _, m := range desc.Methods {
		bounded.Streams = append(bounded.Streams, s.unaryMethod(desc.ServiceName, m, impl))
	}
	for _, st := range desc.Streams {
		bounded.Streams = append(bounded.Streams, s.longStream(desc.ServiceName, st))
	}
	s.Server.RegisterService(&bounded, impl)
}

// unaryMethod turns a unary method into a stream that receives one request, after admission, and
// sends one reply.
func (s *Server) unaryMethod(service string, m grpc.MethodDesc, impl any) grpc.StreamDesc {
	name := "/" + service + "/" + m.MethodName
	handle := func(ss grpc.ServerStream) error {
		if err := s.checkCluster(ss.Context(), name); err != nil {
			return err
		}
		budget, err := s.admission.admit(ss.Context(), name)
		if err != nil {
			return err
		}
		defer budget.release()
		var held *replyBudget
		reply, err := m.Handler(impl, ss.Context(), func(msg any) (err error) {
			if err = budget.receive(ss, msg); err == nil {
				held, err = s.admission.reserveReply(ss.Context(), budget.caller, name, msg)
			}
			return err
		}, s.intercept)
		if err != nil {
			held.release()
			return err
		}
		return held.send(ss, reply)
	}
	s.unary[name] = handle
	return grpc.StreamDesc{StreamName: m.MethodName, Handler: func(_ any, ss grpc.ServerStream) error { return handle(ss) }}
}

// longStream limits the messages of a streaming method.
func (s *Server) longStream(service string, st grpc.StreamDesc) grpc.StreamDesc {
	handle, name := st.Handler, "/"+service+"/"+st.StreamName
	if name == chainStage {
		return s.blobStream(name, st)
	}
	st.Handler = func(impl any, ss grpc.ServerStream) error {
		if err := s.checkCluster(ss.Context(), name); err != nil {
			return err
		}
		ctx, err := withCaller(ss.Context())
		if err != nil {
			return err
		}
		handling, done := context.WithCancel(context.WithoutCancel(ctx))
		defer done()
		return handle(impl, &longStream{ServerStream: &contextStream{ss, ctx}, admission: s.admission, method: name,
			handling: handling, releaseDecoded: func() {}})
	}
	return st
}

// chain combines interceptors into one; the first is the outermost.
func chain(all []grpc.UnaryServerInterceptor) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		for i := len(all) - 1; i >= 0; i-- {
			next := handler
			handler = func(ctx context.Context, req any) (any, error) { return all[i](ctx, req, info, next) }
		}
		return handler(ctx, req)
	}
}

// noGzip refuses compressed requests, which would grow before any budget counts them. No client sends
// them, but the exporter of traces registers gzip for the whole process.
type noGzip struct{}

func (noGzip) Type() string { return "gzip" }

func (noGzip) Do(io.Reader) ([]byte, error) { return nil, fs.ErrNotSupported }
