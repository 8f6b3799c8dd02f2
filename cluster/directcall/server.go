package directcall

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	// Calls that take longer than watchDelay notice when their caller gives up.
	watchDelay = 20 * time.Millisecond
	// refusalTimeout limits how long the server reads the request of a call that it has refused.
	refusalTimeout = 5 * time.Second
)

// ServerConfig configures a Server.
type ServerConfig struct {
	// Handle executes one call. It is used like the handler of a gRPC stream: it receives one
	// request with RecvMsg, sends one reply with SendMsg, and returns an error with a gRPC status.
	// SetHeader and SetTrailer have no effect. Until it calls RecvMsg, the server has received only
	// the first few kilobytes of the request.
	Handle     func(method string, call grpc.ServerStream) error
	Codec      encoding.CodecV2
	RequestMax int          // largest request in bytes
	Log        *slog.Logger // not nil
}

// Server serves direct calls on connections that somebody else has accepted.
type Server struct {
	cfg    ServerConfig
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	serves sync.WaitGroup

	mu    sync.Mutex
	conns map[*serverConn]struct{} // nil after Close
}

// NewServer returns a Server. The caller has to close it.
func NewServer(cfg ServerConfig) *Server {
	ctx, cancel := context.WithCancel(context.Background())
	return &Server{cfg: cfg, ctx: ctx, cancel: cancel, conns: make(map[*serverConn]struct{})}
}

// Serve serves the calls on a connection in a goroutine of its own, and closes the connection at
// the end. from identifies the client to the handlers.
func (s *Server) Serve(conn Conn, from *peer.Peer) {
	c := &serverConn{Conn: conn, server: s, r: bufio.NewReaderSize(conn, readBuffer)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		_ = conn.Close() // the client makes its calls through gRPC
		return
	}
	s.conns[c] = struct{}{}
	s.serves.Go(func() {
		err := c.serve(peer.NewContext(s.ctx, from))
		if err != nil && s.ctx.Err() == nil {
			s.cfg.Log.Debug("connection for direct calls closed", "peer", from.Addr, "err", err)
		}
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
		_ = c.Close() // nothing more is sent on it
	})
}

// Close closes all connections, which cancels the calls on them, and waits for their handlers.
func (s *Server) Close() {
	s.cancel()
	s.mu.Lock()
	for c := range s.conns {
		_ = c.TCP.Close() // the peer may read nothing, so do not wait for TLS
	}
	s.conns = nil
	s.mu.Unlock()
	s.serves.Wait()
}

// serverConn is a connection on which one goroutine serves one call after the other.
type serverConn struct {
	Conn
	server *Server
	r      *bufio.Reader
	socket socket
}

// serve returns nil when the client has closed the connection between two calls.
func (c *serverConn) serve(ctx context.Context) (err error) {
	if c.socket, err = socketOf(c.Conn); err != nil {
		return err
	}
	for {
		h, size, err := readHeader(c.r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := c.serveCall(ctx, h, size); err != nil {
			return fmt.Errorf("%s: %w", h.method, err)
		}
	}
}

// serveCall serves one call. An error means that the connection cannot be used any more.
func (c *serverConn) serveCall(ctx context.Context, h header, size int) error {
	ctx, cancel := context.WithCancel(metadata.NewIncomingContext(ctx, metadata.Pairs(h.metadata...)))
	defer cancel()
	if h.timeout > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, h.timeout)
		defer stop()
	}
	call := &call{ctx: ctx, cancel: cancel, conn: c, unread: size}
	err := c.server.cfg.Handle(h.method, call)
	if unwatched := call.watch.end(); unwatched != nil {
		return unwatched
	}
	if call.broken != nil {
		return call.broken
	}
	if !call.replied {
		if err = c.refuse(err); err != nil {
			return err
		}
	}
	return call.skipRequest()
}

// refuse sends the error of a call.
func (c *serverConn) refuse(err error) error {
	if err == nil {
		err = status.Error(codes.Internal, "the method has sent no reply")
	}
	st, ok := status.FromError(err)
	if !ok {
		st = status.FromContextError(err)
	}
	b, err := proto.Marshal(st.Proto())
	if err != nil {
		return fmt.Errorf("encode status: %w", err)
	}
	return writeMessage(c, replyPrefix(replyStatus, len(b)), mem.BufferSlice{mem.SliceBuffer(b)})
}

// call is one call, in the form of a gRPC stream. Only its handler's goroutine uses it.
type call struct {
	ctx     context.Context
	cancel  context.CancelFunc
	conn    *serverConn
	unread  int // bytes of the request that are still to be received
	asked   bool
	replied bool
	broken  error // why the connection cannot be used any more
	watch   watch
}

func (c *call) Context() context.Context     { return c.ctx }
func (c *call) SetHeader(metadata.MD) error  { return nil }
func (c *call) SendHeader(metadata.MD) error { return nil }
func (c *call) SetTrailer(metadata.MD)       {}

// RecvMsg receives the request. A second call returns io.EOF, as after the last message of a
// stream.
func (c *call) RecvMsg(m any) error {
	if c.asked {
		return io.EOF
	}
	c.asked = true
	if most := c.conn.server.cfg.RequestMax; c.unread > most {
		return status.Errorf(codes.ResourceExhausted, "the request is larger than max (%d vs. %d bytes)", c.unread, most)
	}
	message, err := readMessage(c.conn.r, c.unread)
	if err != nil {
		c.broken = err
		return status.Errorf(codes.Unavailable, "receive request: %v", err)
	}
	defer message.Free()
	c.unread = 0
	c.watch.begin(c.conn.socket, c.conn.SetReadDeadline, c.cancel)
	return c.conn.server.cfg.Codec.Unmarshal(mem.BufferSlice{message}, m)
}

// SendMsg sends the reply.
func (c *call) SendMsg(m any) error {
	if c.replied {
		return status.Error(codes.Internal, "a unary call has one reply only")
	}
	message, err := c.conn.server.cfg.Codec.Marshal(m)
	if err != nil {
		return status.Errorf(codes.Internal, "encode reply: %v", err)
	}
	c.replied = true
	if err := writeMessage(c.conn, replyPrefix(replyMessage, message.Len()), message); err != nil {
		c.broken = err
		return status.Errorf(codes.Unavailable, "send reply: %v", err)
	}
	return nil
}

// skipRequest reads the rest of a request that the handler has not received. The client sends all
// of it before it reads the reply.
func (c *call) skipRequest() error {
	if c.unread == 0 {
		return nil
	}
	if err := c.conn.SetReadDeadline(time.Now().Add(refusalTimeout)); err != nil {
		return err
	}
	if _, err := c.conn.r.Discard(c.unread); err != nil {
		return fmt.Errorf("skip the request of a refused call: %w", err)
	}
	return c.conn.SetReadDeadline(time.Time{})
}

// watch cancels a call when its client closes the connection. Most calls end before it starts.
type watch struct {
	timer           *time.Timer // nil: not begun
	done            chan struct{}
	setReadDeadline func(time.Time) error
}

func (w *watch) begin(s socket, setReadDeadline func(time.Time) error, cancel func()) {
	w.done, w.setReadDeadline = make(chan struct{}), setReadDeadline
	w.timer = time.AfterFunc(watchDelay, func() {
		defer close(w.done)
		// A client sends nothing during a call, so any input means that the connection ends.
		if s.waitForInput() == nil {
			cancel()
		}
	})
}

// end stops the watch, so that the next request can be read.
func (w *watch) end() error {
	if w.timer == nil || w.timer.Stop() {
		return nil
	}
	if err := w.setReadDeadline(past); err != nil {
		return err
	}
	<-w.done
	return w.setReadDeadline(time.Time{})
}
