// Package rpc connects dfs processes. A [Dialer] makes the connections, a [Transport] accepts them on a node's one
// port and routes them by protocol, and a [Server] serves the gRPC calls among them. It checks each caller's role
// (roles.go) and limits the memory that a caller can use (admission.go). See cluster/DESIGN.md.
package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"time"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/fs"
)

type Config struct {
	// Listen is the host:port to listen on; port 0 chooses a free one.
	Listen string
	// Advertise is the host:port under which other nodes reach this one. Empty means Listen, with
	// the port that was chosen.
	Advertise string
	// Insecure allows plaintext connections to and from other machines, and lets every user of this
	// machine connect. Without Insecure and without TLS, the node serves only root and the user who
	// runs it.
	Insecure bool
	// TLS, if set, protects every connection in both directions. The caller closes it, after the
	// Transport.
	TLS *pki.Credentials
	// Enrol, if set, decides about machines that have no certificate yet. It is used only with TLS.
	Enrol  Enroller
	Faults fs.Faults    // passed to the Dialer
	Log    *slog.Logger // nil: no logging
}

// Transport is a node's network endpoint: one listening port shared by all protocols, and one
// Dialer.
type Transport struct {
	*Dialer
	mux  *mux
	addr nodeAddr
}

// Listen opens the port. Its errors name the flag to change: fs.ErrBusy if the port is in use,
// fs.ErrPermission for an address beyond loopback without Insecure or TLS, fs.ErrInvalid for a
// malformed or foreign address.
func Listen(ctx context.Context, cfg Config) (*Transport, error) {
	ln, err := endpoint.ListenTCP(ctx, cfg.Listen, cfg.Insecure || cfg.TLS != nil, "--listen")
	if err != nil {
		return nil, err
	}
	advertised, err := endpoint.Advertised(cfg.Advertise, ln.Addr())
	if err != nil {
		_ = ln.Close() // no connection was accepted yet
		return nil, err
	}
	addr := nodeAddr(advertised)
	// With TLS, the certificate tells who connects. Without it, the kernel can at least tell the user.
	var conf *tls.Config
	var checkUser func(net.Conn) error
	switch {
	case cfg.TLS != nil:
		conf = cfg.TLS.ServerOrEnrol()
	case !cfg.Insecure:
		checkUser = checkLocalUser
	}
	t := &Transport{
		Dialer: NewDialer(DialerConfig{Insecure: cfg.Insecure, TLS: cfg.TLS, Faults: cfg.Faults, Log: cfg.Log}),
		mux: newMux(ln, addr, conf, checkUser, newEnrolServer(cfg.Enrol), endpoint.Logger(cfg.Log),
			ProtocolRaft, ProtocolGRPC),
		addr: addr,
	}
	t.Dialer.revoked, t.Dialer.isNode, t.Dialer.listeners = t.mux.revoked, true, t.plaintext.NodeListeners()
	return t, nil
}

// Addr returns the advertised host:port.
func (t *Transport) Addr() string { return string(t.addr) }

// GRPCListener returns the listener for the node's gRPC server; see [NewServer].
func (t *Transport) GRPCListener() net.Listener { return t.mux.routes[ProtocolGRPC] }

// Close closes the port and all dialled connections, and waits for the transport's goroutines. The
// server that accepted a connection has to close it.
func (t *Transport) Close() error {
	return errors.Join(t.mux.close(), t.Dialer.Close())
}

// nodeAddr is an advertised host:port. Unlike a net.TCPAddr it may contain a host name.
type nodeAddr string

func (nodeAddr) Network() string  { return "tcp" }
func (a nodeAddr) String() string { return string(a) }

// StreamLayer carries Raft's connections: StreamLayer[raft.ServerAddress] implements
// raft.StreamLayer. The type parameter avoids an import of hashicorp/raft, which programs that only
// dial do not need.
type StreamLayer[A ~string] struct {
	net.Listener
	dialer *Dialer
}

// RaftLayer returns the Raft side of a Transport. Closing it stops accepting Raft connections; all
// else keeps working.
func RaftLayer[A ~string](t *Transport) StreamLayer[A] {
	return StreamLayer[A]{Listener: t.mux.routes[ProtocolRaft], dialer: t.Dialer}
}

// Dial connects to another node's Raft port. It waits for timeout, but never longer than
// ConnectTimeout.
func (s StreamLayer[A]) Dial(address A, timeout time.Duration) (net.Conn, error) {
	ctx := context.Background() // raft.StreamLayer passes no context
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return s.dialer.dial(ctx, ProtocolRaft, string(address))
}
