package httpserver

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"

	"dfs/cluster/sockowner"
	"dfs/fs"
)

// Without TLS a connection does not tell who connects. For connections within this machine the
// kernel knows the user; see package sockowner.

// client is who sends the requests of an HTTP connection.
type client struct {
	local bool   // the client runs on this machine
	uid   uint32 // of a local client
}

// clientKey is the context key of a func() (client, error) that returns an HTTP connection's client.
type clientKey struct{}

// tlsClientKey is the context key of an HTTP connection with TLS, a *tls.Conn.
type tlsClientKey struct{}

// withClient is an http.Server's ConnContext. It asks the kernel once per connection, when the
// first request needs the user. At that time the client still waits for a reply, so its socket is
// open.
func withClient(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(*tls.Conn); ok { // the certificate identifies the client
		return context.WithValue(ctx, tlsClientKey{}, c)
	}
	if c, ok := conn.(*limitedConn); ok {
		conn = c.Conn
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return ctx
	}
	return context.WithValue(ctx, clientKey{}, sync.OnceValues(func() (client, error) {
		if isRemote(tcp.LocalAddr().(*net.TCPAddr).AddrPort().Addr(), tcp.RemoteAddr().(*net.TCPAddr).AddrPort().Addr()) {
			return client{}, nil
		}
		uid, err := sockowner.Of(tcp)
		if err != nil {
			err = fmt.Errorf("%w: %w", err, fs.ErrPermission)
		}
		return client{local: true, uid: uid}, err
	}))
}

// LocalUser returns the id of the user who sent a plaintext request to a [New] server. local is
// false if the request came from another machine. The error is fs.ErrPermission if the request may
// be local but its user cannot be determined.
func LocalUser(r *http.Request) (uid uint32, local bool, err error) {
	find, ok := r.Context().Value(clientKey{}).(func() (client, error))
	if !ok {
		return 0, true, fmt.Errorf("the server does not record the users of its connections: %w", fs.ErrPermission)
	}
	c, err := find()
	return c.uid, c.local, err
}

// isRemote reports whether a connection certainly comes from another machine. here is the address
// of our end, there is the client's.
//
// The client's address alone is not enough: Linux lets any user connect to 127.0.0.1 from a socket
// that is bound to another address of the machine.
func isRemote(here, there netip.Addr) bool {
	here, there = here.Unmap(), there.Unmap()
	if here.IsLoopback() || there.IsLoopback() || here == there {
		return false
	}
	ours, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(ours, func(a net.Addr) bool {
		ip, ok := a.(*net.IPNet)
		return ok && ip.IP.Equal(there.AsSlice())
	})
}

// TLSConn returns the connection on which a [New] server has received a request; nil without TLS.
func TLSConn(r *http.Request) *tls.Conn {
	conn, _ := r.Context().Value(tlsClientKey{}).(*tls.Conn)
	return conn
}
