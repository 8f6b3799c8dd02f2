// Package httpport serves HTTP on one port of a process, in its own goroutine, until Close. The
// port requires mutual TLS, unless Config.Public is set; plaintext is allowed on loopback, and
// elsewhere only with --insecure.
// Clients that send a request's header too slowly, or stay idle between requests, are disconnected;
// Config.Timeout limits the rest of a request.
package httpport

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
)

type Config struct {
	Addr     string           // host:port
	Flag     string           // the flag that sets Addr, for error messages
	Insecure bool             // allows plaintext beyond loopback
	TLS      *pki.Credentials // nil: plaintext
	// Public is for clients without a certificate of the cluster, which log in by other means. It
	// excludes TLS.
	Public *tls.Config
	// Admit may refuse the address (IP:port) that was bound. nil accepts every address.
	Admit   func(bound string) error
	Handler http.Handler
	Timeout time.Duration // for a request and its response; 0: the handler limits slow clients itself
	Failed  func(error)   // called once if the server stops without Close
	Logger  *slog.Logger
}

type Server struct {
	http    *http.Server
	addr    string
	stopped chan struct{}
}

// Serve opens the port and starts the server.
func Serve(ctx context.Context, cfg Config) (*Server, error) {
	ln, err := cluster.ListenHTTP(ctx, cfg.Addr, cfg.Insecure || cfg.Public != nil, cfg.TLS, cfg.Flag, cfg.Logger)
	if err != nil {
		return nil, err
	}
	if cfg.Public != nil {
		ln = tls.NewListener(ln, cfg.Public)
	}
	if cfg.Admit != nil {
		if err := cfg.Admit(ln.Addr().String()); err != nil {
			return nil, errors.Join(err, ln.Close())
		}
	}
	s := &Server{addr: ln.Addr().String(), stopped: make(chan struct{}), http: cluster.HTTPServer(cfg.Handler, cfg.Logger)}
	s.http.ReadTimeout, s.http.WriteTimeout = cfg.Timeout, cfg.Timeout
	go func() {
		defer close(s.stopped)
		if err := s.http.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			cfg.Failed(err)
		}
	}()
	return s, nil
}

// Addr returns the host:port that the server listens on.
func (s *Server) Addr() string { return s.addr }

// Close closes all connections and waits for the server's goroutine.
func (s *Server) Close() error {
	err := s.http.Close()
	<-s.stopped
	return err
}
