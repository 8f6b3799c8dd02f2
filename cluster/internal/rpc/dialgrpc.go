package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"dfs/cluster/directcall"
	"dfs/cluster/internal/endpoint"
	"dfs/fs"
)

// Settings of all gRPC connections, on both sides.
const (
	MessageMax = 8 << 20 // bytes of one reply: a blob or a listing, and some spare
	// bytes of a reply in flight: a whole blob without waiting for a round trip
	streamWindow  = 4 << 20
	requestWindow = 64 << 10  // bytes of a request that are received before the server admits it
	connWindow    = 8 << 20   // bytes in flight in all streams of a connection
	ioBuffer      = 128 << 10 // bytes per read or write
	headersMax    = 16 << 10  // bytes of a call's headers

	// gRPC's pings detect a process that hangs while a call waits for it. gRPC does not allow
	// clients to ping more often than this.
	pingInterval = 10 * time.Second
	pingTimeout  = peerTimeout
	// serverPings is how often a server pings a silent client. That only frees what a client that
	// hangs uses.
	serverPings = time.Minute

	clientsMax = 4096 // addresses with a cached client

	// largeIdleMax is how long the connection for large messages stays open without calls.
	largeIdleMax = time.Minute

	// grpcStreamsMax limits the calls in progress on one connection; further calls wait in the
	// client. Blob calls are the only ones that may queue for a disk, and blobrpc.ConcurrentCalls
	// limits them to a small part of this. Metadata calls use the rest.
	grpcStreamsMax = 1024
)

// DialGRPC returns the client for addr (host:port). All calls with the same addr return the same
// client. It belongs to the Dialer, so the caller must not close it. The client connects at its
// first call, and reconnects after failures with a backoff of 100 ms to 1 s. Meanwhile, calls fail
// at once with Unavailable unless they wait for ready. The error is fs.ErrPermission if plaintext
// is not allowed to addr; for a host name this shows only when the client connects.
func (d *Dialer) DialGRPC(addr string) (*grpc.ClientConn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("node address %q: %v: %w", addr, err, fs.ErrInvalid)
	}
	if net.ParseIP(host) != nil {
		if err := d.plaintext.Check(addr); err != nil {
			return nil, fmt.Errorf("connect to node: %w", err)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, fmt.Errorf("dialer: %w", fs.ErrClosed)
	}
	if c := d.clients[addr]; c != nil {
		return c.ClientConn, nil
	}
	if len(d.clients) >= clientsMax {
		return nil, fmt.Errorf("there are already clients for %d addresses, which is the maximum: %w", clientsMax, fs.ErrTooLarge)
	}
	c := &nodeClient{direct: directcall.NewClient(directcall.ClientConfig{
		Dial:     func(ctx context.Context) (directcall.Conn, error) { return d.dialDirect(ctx, addr) },
		ReplyMax: MessageMax, Log: d.log,
	})}
	if c.large, err = d.newClientConn(addr, grpc.WithIdleTimeout(largeIdleMax)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.ClientConn, err = d.newClientConn(addr, grpc.WithIdleTimeout(0), // reconnecting costs more than an idle connection
		grpc.WithChainUnaryInterceptor(sendOriginUnary, d.sendClusterUnary, sendSession, c.tracker.unary,
			c.direct.Intercept, c.separateLarge),
		grpc.WithChainStreamInterceptor(d.sendStreamHeaders, c.tracker.stream, c.separateLargeStream))
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	d.clients[addr] = c
	return c.ClientConn, nil
}

func (d *Dialer) dialDirect(ctx context.Context, addr string) (directcall.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, slowHandshakeMax) // calls use gRPC meanwhile
	defer cancel()
	conn, err := d.dialUntilDeadline(ctx, ProtocolCalls, addr)
	if err != nil {
		return directcall.Conn{}, err
	}
	c := conn.(*dialled) // dial returns no other type
	socket, err := c.raw.SyscallConn()
	if err != nil {
		return directcall.Conn{}, errors.Join(err, c.Close())
	}
	return directcall.Conn{Conn: &waitingConn{Conn: c, socket: socket}, TCP: c.raw, Retired: c.retired.Load}, nil
}

type nodeClient struct {
	*grpc.ClientConn                  // callers use it for all calls
	large            *grpc.ClientConn // carries the calls with large messages; see separateLarge
	tracker          callTracker      // of both connections
	direct           *directcall.Client
}

// separateLarge is the innermost interceptor of ClientConn. It makes calls whose request or reply
// may be large use a connection of their own, so that keepalives and other calls do not wait for
// them.
func (c *nodeClient) separateLarge(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if _, large := methodLimits[method]; large || replySizes[method] != nil {
		cc = c.large
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

// Close closes gRPC's connections, so that their calls fail. A direct call may still end, and then
// its connection is closed.
func (c *nodeClient) Close() error {
	var errs []error
	for _, cc := range []*grpc.ClientConn{c.ClientConn, c.large} {
		if cc != nil {
			errs = append(errs, cc.Close())
		}
	}
	c.direct.Close()
	return errors.Join(errs...)
}

// dialFor connects a gRPC client to addr. The timeout is ConnectTimeout if RPCs wait for this
// connection, and the longer slowHandshakeMax otherwise.
//
// The timeout also covers the HTTP/2 handshake, which gRPC does after dialFor has returned. If that
// handshake succeeds, gRPC cancels the context. If the timeout expires first, the connection is
// closed.
func (d *Dialer) dialFor(attempt context.Context, client *grpc.ClientConn, addr string) (net.Conn, error) {
	limit := ConnectTimeout
	if client.GetState() == connectivity.TransientFailure { // calls fail at once until an attempt succeeds
		limit = slowHandshakeMax
	}
	ctx, cancel := context.WithTimeout(attempt, limit)
	conn, err := d.dialUntilDeadline(ctx, ProtocolGRPC, addr)
	if err != nil {
		cancel()
		return nil, err
	}
	c := conn.(*dialled) // dial returns no other type
	c.client.Store(client)
	context.AfterFunc(ctx, func() {
		defer cancel()
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			endpoint.Drop(c.raw)
		}
	})
	return c, nil
}

// newClientConn returns a gRPC client that has at most one connection to addr.
func (d *Dialer) newClientConn(addr string, opts ...grpc.DialOption) (client *grpc.ClientConn, err error) {
	reconnect := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}
	opts = append(opts,
		// Use addr and not the dialer's argument, which gRPC has passed through a URL.
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return d.dialFor(ctx, client, addr) }),
		// dial does TLS, or checks that plaintext is allowed
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: slowHandshakeMax}),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connWindow),
		grpc.WithReadBufferSize(ioBuffer),
		grpc.WithWriteBufferSize(ioBuffer),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MessageMax), grpc.MaxCallSendMsgSize(MessageMax)),
		grpc.WithDisableServiceConfig())
	if client, err = grpc.NewClient("passthrough:///"+addr, opts...); err != nil {
		return nil, fmt.Errorf("make client of %s: %w", addr, err)
	}
	return client, nil
}
