package rpc

import (
	"context"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/fs"
)

// caller identifies who makes a call. It is the credentials.AuthInfo of the call's connection.
type caller struct {
	peer   *pki.Peer // nil without TLS
	usage  *peerUsage
	conn   net.Conn   // nil if the connection cannot be closed
	addr   net.Addr   // for the log
	frames *frameConn // nil for direct calls
}

// callerOn returns who makes the calls on an accepted connection.
func callerOn(g *peerConn) caller { return caller{peer: g.peer, usage: g.usage, conn: g} }

// callerFrom returns who makes a call. If the mux has not accepted the connection, the caller gets
// a usage record of its own.
func callerFrom(ctx context.Context) caller {
	if p, ok := peer.FromContext(ctx); ok {
		if c, ok := p.AuthInfo.(caller); ok {
			c.addr = p.Addr
			return c
		}
	}
	return caller{usage: newPeerUsage(peerKey{name: "nobody"})}
}

// disconnect closes the connection and thereby ends all calls on it.
func (c caller) disconnect() {
	if c.conn != nil {
		endpoint.Drop(c.conn)
	}
}

// received returns the bytes received on the caller's connection; 0 if the mux did not accept it.
func (c caller) received() int64 {
	if g, ok := c.conn.(*peerConn); ok {
		return g.received.Load()
	}
	return 0
}

// sent returns the bytes sent on the caller's connection; 0 if the mux did not accept it.
func (c caller) sent() int64 {
	if g, ok := c.conn.(*peerConn); ok {
		return g.sent.Load()
	}
	return 0
}

// pendingReplies returns those of the caller's connection, or nil if the mux did not accept it.
func (c caller) pendingReplies() *pendingReplies {
	if g, ok := c.conn.(*peerConn); ok {
		return &g.pendingReplies
	}
	return nil
}

func (caller) AuthType() string { return "dfs" }

// accepted are the gRPC server's transport credentials. The mux has done the handshake already, so
// they only pass on who is at the other end, and give gRPC a frameConn.
type accepted struct{}

func (accepted) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	from := caller{usage: newPeerUsage(peerKey{name: "nobody"}), conn: conn}
	if g, ok := conn.(*peerConn); ok {
		from = callerOn(g)
	}
	from.frames = newFrameConn(conn)
	return from.frames, from, nil
}

func (accepted) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, fmt.Errorf("these credentials are for servers only: %w", fs.ErrNotSupported)
}

func (accepted) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "dfs"}
}

func (a accepted) Clone() credentials.TransportCredentials { return a }

func (accepted) OverrideServerName(string) error { return nil }
