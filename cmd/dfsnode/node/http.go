package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/dfsnode/console"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/httpport"
	"dfs/cmd/internal/metrics"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/rest"
	"dfs/raftmeta/metarpc"
)

const statusTimeout = 3 * time.Second

// httpPorts serves the HTTP port, with files, status and web console, and the metrics port.
type httpPorts struct {
	n       *Node
	console *console.Console // nil without --http
}

// open starts the HTTP servers for files and status, and for metrics. They already respond while
// the other parts of the node start.
func (h *httpPorts) open(ctx context.Context) error {
	n := h.n
	status := http.NewServeMux()
	status.Handle("GET /livez", forMachines(func(w http.ResponseWriter, _ *http.Request) { metrics.Health(w, nil) }))
	status.Handle("GET /readyz", forMachines(h.serveReady))
	filesClient, err := h.newClient(filesConnect) // like requests for files, it waits for a new leader
	if err != nil {
		return err
	}
	files, err := h.newREST(filesClient)
	if err != nil {
		return err
	}
	status.Handle("GET /v1/status", h.statusHandler(files))
	if n.addrs.http != "" {
		client, err := h.newClient(statusTimeout)
		if err != nil {
			return err
		}
		h.console = h.newConsole(files, client, filesClient)
		h.console.Register(status)
	}
	port := httpport.Config{Addr: n.addrs.http, Flag: "--http", Handler: files.Before(status)}
	if n.certs.tls != nil {
		port.Public = n.certs.tls.ServerForAll("http/1.1") // accounts need no certificate
	}
	// There is no Timeout, because the handler limits slow clients itself.
	if err := h.servePort(ctx, "HTTP", port); err != nil {
		return err
	}
	scrape := metrics.Handler(n.metrics.Registry(n.deps.Version, n.metricsState), n.ready)
	return h.servePort(ctx, "metrics", httpport.Config{
		Addr: n.addrs.metrics, Flag: "--metrics", Timeout: metrics.ServeMax, Handler: forMachines(scrape.ServeHTTP),
	})
}

// servePort starts a server, unless its address is empty.
func (h *httpPorts) servePort(ctx context.Context, name string, cfg httpport.Config) error {
	if cfg.Addr == "" {
		return nil
	}
	cfg.Insecure, cfg.Logger = h.n.cfg.Insecure, h.n.log
	if cfg.Public == nil {
		cfg.TLS = h.n.certs.tls
	}
	cfg.Handler = h.refuseRevoked(cfg.Handler)
	cfg.Failed = func(err error) { h.n.fail(fmt.Errorf("serve %s: %w", name, err)) }
	s, err := httpport.Serve(ctx, cfg)
	if err != nil {
		return err
	}
	h.n.onClose(name+" server", s.Close)
	return nil
}

// newClient returns a client for the cluster, which asks this node first. Each call takes at most
// timeout.
func (h *httpPorts) newClient(timeout time.Duration) (*metarpc.Client, error) {
	client, err := h.n.peers.Client(metarpc.Config{Peers: []string{h.n.transport.Addr()}, OpTimeout: timeout})
	if err == nil {
		h.n.onClose("client of the HTTP port", client.Close)
	}
	return client, err
}

// refuseRevoked refuses requests with a revoked or expired certificate, and cuts off those that are
// running when it is revoked.
func (h *httpPorts) refuseRevoked(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		done, err := h.n.transport.AdmitHTTP(r)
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

func (h *httpPorts) serveReady(w http.ResponseWriter, r *http.Request) {
	metrics.Health(w, h.n.ready(r.Context()))
}

// statusHandler serves the node's status. Without TLS, the sender of the request must be allowed to see
// the state of the cluster, as in the web console: a proxy may pass on requests of strangers.
func (h *httpPorts) statusHandler(files *rest.Server) http.Handler {
	withTLS, plain := forMachines(h.serveStatus), h.forCluster(files, http.HandlerFunc(h.serveStatus))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil {
			withTLS.ServeHTTP(w, r)
			return
		}
		plain.ServeHTTP(w, r)
	})
}

// serveStatus returns the same status as the RPC Status would return to the same certificate.
// Only operators get it with private paths.
func (h *httpPorts) serveStatus(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	isOperator := console.IsOperator(ctx)
	if r.TLS != nil {
		peer, err := pki.PeerOf(*r.TLS)
		if err != nil {
			forbid(w, "the certificate has no role")
			return
		}
		ctx = fs.WithCaller(ctx, fs.Caller{Owner: peer.Owner()})
		isOperator = peer.Role == pki.RoleAdmin
	}
	s, err := h.n.currentStatus(ctx)
	if err != nil {
		metrics.Health(w, err)
		return
	}
	if access.IsForwarded(r) || !isOperator {
		s = diagnosis.StatusWithoutPaths(s)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(s) // fails only if the client has disconnected
}

func (h *httpPorts) newREST(client *metarpc.Client) (*rest.Server, error) {
	cfg, err := h.n.cfg.REST.Front()
	if err != nil {
		return nil, err
	}
	owner := cfg.Login.Owner
	cfg.Login.Local = func(r *http.Request) (rest.User, error) { return access.LocalUser(r, owner) }
	cfg.Login.Accounts = access.NewAccounts(client.AccountSecrets)
	cfg.Usage = client
	cfg.FS, cfg.Observe, cfg.Logger = h.n.files.get, h.n.metrics.REST.Observe, h.n.log
	return rest.New(cfg), nil
}

func forbid(w http.ResponseWriter, why string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusForbidden)
	_, _ = fmt.Fprintf(w, `{"code":"forbidden","message":%q}`+"\n", why) // fails only if the client has disconnected
}
