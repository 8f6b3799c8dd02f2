package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/grpc"

	"dfs/cluster/pki"
	"dfs/cmd/internal/httpport"
	"dfs/cmd/internal/metrics"
	"dfs/fs"
	"dfs/fs/rest"
	"dfs/raftmeta/metarpc"
)

const statusTimeout = 3 * time.Second

// openHTTP starts the HTTP servers for files and status, and for metrics. They already answer while
// the other parts of the node start.
func (n *Node) openHTTP(ctx context.Context) error {
	status := http.NewServeMux()
	status.Handle("GET /livez", forMachines(func(w http.ResponseWriter, _ *http.Request) { writeText(w, http.StatusOK, "ok\n") }))
	status.Handle("GET /readyz", forMachines(n.serveReady))
	patient, err := n.newClient(filesConnect) // like requests for files, it waits for a new leader
	if err != nil {
		return err
	}
	files, err := n.restFront(patient)
	if err != nil {
		return err
	}
	status.Handle("GET /v1/status", n.statusHandler(files))
	if n.addrs.http != "" {
		client, err := n.newClient(statusTimeout)
		if err != nil {
			return err
		}
		n.console = n.newConsole(files, client)
		n.console.Register(status)
	}
	front := httpport.Config{Addr: n.addrs.http, Flag: "--http", Handler: files.Before(status)}
	if n.tls != nil {
		front.Public = n.tls.ServerForAll("http/1.1") // accounts need no certificate
	}
	// There is no Timeout, because the handler limits slow clients itself.
	if err := n.servePort(ctx, "HTTP", front); err != nil {
		return err
	}
	return n.servePort(ctx, "metrics", httpport.Config{
		Addr: n.addrs.metrics, Flag: "--metrics", Timeout: metrics.ServeMax, Handler: forMachines(n.metricsHandler().ServeHTTP),
	})
}

// servePort starts a server, unless its address is empty.
func (n *Node) servePort(ctx context.Context, name string, cfg httpport.Config) error {
	if cfg.Addr == "" {
		return nil
	}
	cfg.Insecure, cfg.Logger = n.cfg.Insecure, n.log
	if cfg.Public == nil {
		cfg.TLS = n.tls
	}
	cfg.Handler = n.refuseRevoked(cfg.Handler)
	cfg.Failed = func(err error) { n.fail(fmt.Errorf("serve %s: %w", name, err)) }
	s, err := httpport.Serve(ctx, cfg)
	if err != nil {
		return err
	}
	n.onClose(name+" server", s.Close)
	return nil
}

// newClient returns a client for the cluster, which asks this node first. Each call takes at most
// timeout.
func (n *Node) newClient(timeout time.Duration) (*metarpc.Client, error) {
	client, err := metarpc.NewClient(metarpc.Config{
		Peers:     []string{n.transport.Addr()},
		Dial:      func(addr string) (grpc.ClientConnInterface, error) { return n.transport.DialGRPC(addr) },
		OpTimeout: timeout,
		Logger:    n.log,
	})
	if err == nil {
		n.onClose("client of the HTTP port", client.Close)
	}
	return client, err
}

// refuseRevoked refuses requests with a revoked or expired certificate, and cuts off those that are
// running when it is revoked.
func (n *Node) refuseRevoked(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		done, err := n.transport.AdmitHTTP(r)
		if err != nil {
			w.Header().Set("Connection", "close") // the client may have a new certificate for the next one
			forbid(w, err.Error())
			return
		}
		defer done()
		next.ServeHTTP(w, r)
	})
}

// forMachines returns a handler that, with TLS, needs the certificate of a machine or an operator.
// Accounts may not see the state of the cluster in this way.
func forMachines(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil {
			if peer, err := pki.PeerOf(*r.TLS); err != nil || peer.Role == pki.RoleAccount {
				forbid(w, "this needs a certificate with the role node, mount or admin")
				return
			}
		}
		next(w, r)
	})
}

// opened reports whether Open has opened the metadata, so that it can be read.
func (n *Node) opened() bool { return n.ringNow.Load() != nil }

var errStarting = fmt.Errorf("the node is starting: %w", fs.ErrUnavailable)

// currentStatus returns the node's status, or ErrUnavailable while the node is starting.
func (n *Node) currentStatus(ctx context.Context) (*fs.Status, error) {
	if !n.opened() {
		return nil, errStarting
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return n.Admin().Status(ctx)
}

func (n *Node) serveReady(w http.ResponseWriter, r *http.Request) {
	if err := n.ready(r.Context()); err != nil {
		writeText(w, http.StatusServiceUnavailable, err.Error()+"\n")
		return
	}
	writeText(w, http.StatusOK, "ok\n")
}

// statusHandler serves the node's status. Without TLS, the sender of the request must be allowed to see
// the state of the cluster, as in the web console: a proxy may pass on requests of strangers.
func (n *Node) statusHandler(files *rest.Server) http.Handler {
	withTLS, plain := forMachines(n.serveStatus), forCluster(files, http.HandlerFunc(n.serveStatus))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil {
			withTLS.ServeHTTP(w, r)
			return
		}
		plain.ServeHTTP(w, r)
	})
}

// serveStatus returns the same status as the RPC Status would return to the same certificate.
func (n *Node) serveStatus(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	if r.TLS != nil {
		peer, err := pki.PeerOf(*r.TLS)
		if err != nil {
			forbid(w, "the certificate has no role")
			return
		}
		ctx = fs.WithCaller(ctx, fs.Caller{Owner: peer.Owner()})
	}
	s, err := n.currentStatus(ctx)
	if err != nil {
		writeText(w, http.StatusServiceUnavailable, err.Error()+"\n")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(s) // fails only if the client has disconnected
}

func writeText(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write([]byte(text)) // fails only if the client has disconnected
}
