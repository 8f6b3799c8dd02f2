package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"time"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/internal/httpserver"
	"dfs/cluster/internal/rpc"
	"dfs/cluster/pki"
)

// HTTPClient returns a client for ports opened by [ListenHTTP]. The plaintext policy applies to
// http addresses, and to the user who listens there. An https address must belong to a node: the
// client checks the role in the certificate and not the host name. credentials may be nil; then
// https works as in any client. The client follows no redirects, because nodes send none. It has no
// timeout for the body, because files may be large. Call CloseIdleConnections when the client is no
// longer needed.
func HTTPClient(insecure bool, credentials *pki.Credentials) *http.Client {
	listeners := endpoint.PlaintextPolicy{Insecure: insecure}.ClientListeners()
	client := ServiceHTTPClient(insecure)
	transport := client.Transport.(*http.Transport)
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, responseTimeout)
		defer cancel()
		if err := listeners.Check(ctx, conn.(*net.TCPConn)); err != nil {
			endpoint.Drop(conn)
			return nil, &net.OpError{Op: "dial", Net: network, Addr: conn.RemoteAddr(), Err: err}
		}
		return conn, nil
	}
	if credentials != nil {
		transport.DialTLSContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
			return dialHTTPS(ctx, addr, credentials.Client())
		}
	}
	return client
}

// responseTimeout is how long an HTTP server may take to accept a connection, or to begin a reply.
const responseTimeout = time.Minute

// ServiceHTTPClient is [HTTPClient] for a service that is no part of dfs, and that any user may
// run. It must get no names or content of files.
func ServiceHTTPClient(insecure bool) *http.Client {
	dialer := &net.Dialer{Timeout: rpc.ConnectTimeout, Control: endpoint.PlaintextPolicy{Insecure: insecure}.Control}
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return endpoint.Names.Dial(ctx, dialer, addr)
		},
		ResponseHeaderTimeout: responseTimeout, ExpectContinueTimeout: time.Second,
		MaxIdleConnsPerHost: 4, IdleConnTimeout: time.Minute, DisableCompression: true,
	}
	return &http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// AnonymousHTTPClient is [HTTPClient] with TLS for a user who has no certificate.
// caFile has the authority's certificate.
func AnonymousHTTPClient(caFile string) (*http.Client, error) {
	config, err := pki.AnonymousClient(caFile)
	if err != nil {
		return nil, err
	}
	client := HTTPClient(false, nil)
	client.Transport.(*http.Transport).DialTLSContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return dialHTTPS(ctx, addr, config)
	}
	return client, nil
}

// WithTrust makes an HTTP client refuse nodes whose certificates are revoked, and returns the
// client. For each new connection, trustAt supplies the revocations of the host's cluster. The
// client must come from HTTPClient or AnonymousHTTPClient. Without TLS, WithTrust changes nothing.
func WithTrust(client *http.Client, trustAt func(host string) (pki.Trust, error)) *http.Client {
	transport := client.Transport.(*http.Transport)
	dial := transport.DialTLSContext
	if dial == nil {
		return client
	}
	transport.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(addr) // dial checks it
		trust, err := trustAt(host)
		if err != nil {
			return nil, err
		}
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		node, err := pki.PeerOf(conn.(*tls.Conn).ConnectionState())
		if err == nil && trust.Check(&node) != nil {
			err = rpc.FormerNode(&node)
		}
		if err != nil {
			endpoint.Drop(conn)
			return nil, err
		}
		return conn, nil
	}
	return client
}

func dialHTTPS(ctx context.Context, addr string, config *tls.Config) (net.Conn, error) {
	raw, err := endpoint.Names.Dial(ctx, &net.Dialer{Timeout: rpc.ConnectTimeout}, addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.ConnectTimeout)
	defer cancel()
	conn := tls.Client(raw, config)
	err = conn.HandshakeContext(ctx)
	if err == nil {
		return conn, nil
	}
	endpoint.Drop(raw)
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return nil, rpc.ErrOffersPlain
	}
	return nil, fmt.Errorf("TLS: %w", err)
}

// OffersPlain reports whether err says that the other side does not use TLS.
func OffersPlain(err error) bool { return errors.Is(err, rpc.ErrOffersPlain) }

// IsLoopback reports whether a listener's IP:PORT can be reached from this machine only.
func IsLoopback(bound string) bool { return endpoint.PlaintextPolicy{}.Check(bound) == nil }

// ListenHTTP opens a port for HTTP; see [httpserver.Listen].
func ListenHTTP(ctx context.Context, addr string, insecure bool, credentials *pki.Credentials, flag string,
	log *slog.Logger) (net.Listener, error) {
	return httpserver.Listen(ctx, addr, insecure, credentials, flag, log)
}

// HTTPServer returns a server for a port opened by [ListenHTTP]. The handler has to limit the body.
func HTTPServer(h http.Handler, log *slog.Logger) *http.Server { return httpserver.New(h, log) }

// HTTPLog returns an http.Server's ErrorLog that writes at most one line a second on average.
func HTTPLog(l *slog.Logger) *log.Logger { return httpserver.ErrorLog(l) }

// LocalUser returns the user who sent a plaintext request to an [HTTPServer]; see [httpserver.LocalUser].
func LocalUser(r *http.Request) (uid uint32, local bool, err error) { return httpserver.LocalUser(r) }
