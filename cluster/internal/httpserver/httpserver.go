// Package httpserver opens a node's HTTP ports. It limits connections and headers, and tells which user of this
// machine has sent a plaintext request. The handlers are elsewhere, and must limit the bodies.
package httpserver

import (
	"context"
	"crypto/tls"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
)

// Listen opens a port for HTTP: files, status pages and metrics. With credentials the port uses
// TLS, and clients must show a certificate of any role. Without, the plaintext policy applies. The
// number of connections is limited, in all and per address; refused ones are logged to log, which
// may be nil. The errors are those of endpoint.ListenTCP and name flag as the one to change.
func Listen(ctx context.Context, addr string, insecure bool, credentials *pki.Credentials, flag string,
	log *slog.Logger) (net.Listener, error) {
	ln, err := endpoint.ListenTCP(ctx, addr, insecure || credentials != nil, flag)
	if err != nil {
		return nil, err
	}
	ln = &limitedListener{Listener: ln, log: endpoint.Logger(log), logLimit: rate.NewLimiter(1, 20), byAddr: make(map[string]int)}
	if credentials == nil {
		return ln, nil
	}
	return tls.NewListener(ln, credentials.Server("http/1.1")), nil
}

// Limits of an HTTP port.
const (
	httpConnsMax   = 1024
	httpPeerMax    = 512 // per address
	httpHeadersMax = 64 << 10
	httpHeaderTime = 5 * time.Second // includes the TLS handshake
	httpIdleTime   = time.Minute
)

// New returns a server for a port opened by [Listen]. It limits the size and time of a
// request's headers. The handler has to limit the body.
func New(h http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler: h, ReadHeaderTimeout: httpHeaderTime, IdleTimeout: httpIdleTime, MaxHeaderBytes: httpHeadersMax,
		ErrorLog: ErrorLog(log), ConnContext: withClient,
	}
}

// limitedListener closes new connections while too many are open.
type limitedListener struct {
	net.Listener
	log      *slog.Logger
	logLimit *rate.Limiter // of log lines

	mu     sync.Mutex
	total  int
	byAddr map[string]int // open connections per address
}

func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if err := endpoint.CheckDescriptor(conn); err != nil {
			if l.logLimit.Allow() {
				l.log.Warn("HTTP connection refused", "peer", conn.RemoteAddr(), "err", err)
			}
			endpoint.Drop(conn)
			continue
		}
		host := endpoint.HostOf(conn.RemoteAddr())
		if l.add(host) {
			return &limitedConn{Conn: conn, uncount: sync.OnceFunc(func() { l.remove(host) })}, nil
		}
		// Too many connections are open.
		if l.logLimit.Allow() {
			l.log.Warn("HTTP connection refused: too many connections are open",
				"peer", conn.RemoteAddr(), "max", httpConnsMax, "max_from_address", httpPeerMax)
		}
		endpoint.Drop(conn)
	}
}

func (l *limitedListener) add(host string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= httpConnsMax || l.byAddr[host] >= httpPeerMax {
		return false
	}
	l.total++
	l.byAddr[host]++
	return true
}

func (l *limitedListener) remove(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.byAddr[host]--; l.byAddr[host] == 0 {
		delete(l.byAddr, host)
	}
}

// limitedConn is a connection that a limitedListener counts until it is closed.
type limitedConn struct {
	net.Conn
	uncount func()
}

func (c *limitedConn) Close() error {
	c.uncount()
	return c.Conn.Close()
}

// ErrorLog returns an http.Server's ErrorLog. It writes at most one line a second on average, so
// that clients cannot fill the disk.
func ErrorLog(l *slog.Logger) *log.Logger {
	return log.New(&httpWriter{log: endpoint.Logger(l), logLimit: rate.NewLimiter(1, 20)}, "", 0)
}

type httpWriter struct {
	log      *slog.Logger
	logLimit *rate.Limiter
}

func (w *httpWriter) Write(line []byte) (int, error) {
	if w.logLimit.Allow() {
		w.log.Warn(strings.TrimPrefix(strings.TrimSpace(string(line)), "http: "), "component", "http")
	}
	return len(line), nil
}
