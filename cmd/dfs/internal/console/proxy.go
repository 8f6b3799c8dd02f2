package console

import (
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/identity"
	pages "dfs/cmd/dfsnode/console"
	"dfs/fs/access"
	"dfs/fs/rest"
	"dfs/raftmeta/metarpc"
)

// proxy passes the requests of one operator's browser to a node.
type proxy struct {
	admin  *admin.Options
	nodes  []string // HTTP addresses
	secret string
	// One of these may be nil, if the machine lacks that certificate.
	manages, usesFiles http.RoundTripper

	failures atomic.Uint64 // so far; each one selects the next node
}

func (p *proxy) node(failures uint64) *url.URL {
	addr := p.nodes[failures%uint64(len(p.nodes))]
	if u, err := url.Parse(addr); err == nil && strings.Contains(addr, "://") {
		return u
	}
	if p.admin.TLS.Wanted() {
		return &url.URL{Scheme: "https", Host: addr}
	}
	return &url.URL{Scheme: "http", Host: addr}
}

// findNode selects the first node that answers.
func (p *proxy) findNode(ctx context.Context) (err error) {
	for range p.nodes {
		failure := p.admin.Timed(ctx, func(ctx context.Context) error {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.node(p.failures.Load()).JoinPath("livez").String(), nil)
			if err != nil {
				return err
			}
			reply, err := cmp.Or(p.manages, p.usesFiles).RoundTrip(r)
			if err != nil {
				return err
			}
			return reply.Body.Close()
		})
		if failure == nil {
			return nil
		}
		p.failures.Add(1)
		err = errors.Join(err, failure)
	}
	return fmt.Errorf("no node answers at its HTTP port: %w", err)
}

// isPage reports whether a request is for a file of the console, which contains no data.
func isPage(r *http.Request) bool {
	name := r.URL.Path
	isAsset := strings.HasPrefix(name, "/console/") && slices.Contains([]string{".js", ".css", ".svg"}, path.Ext(name))
	return r.Method == http.MethodGet && name == path.Clean(name) && r.URL.RawPath == "" && (name == "/" || isAsset)
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	hasSecret := subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+p.secret)) == 1
	switch {
	case !access.HasLocalHost(r):
		refuse(w, http.StatusForbidden, "wrong_host", "open the console with the link that the command has printed")
	case isPage(r):
		p.forward(w, r)
	case !hasSecret:
		refuse(w, http.StatusUnauthorized, "unauthorized", `open the link that "dfs console" has printed`)
	case access.SameOrigin(r) != nil:
		refuse(w, http.StatusForbidden, "cross_origin", "a browser sent this request for a page of another origin")
	case r.Method == http.MethodPost && r.URL.Path == "/console/machine/add" && p.admin.TLS.Wanted():
		p.invite(w, r)
	default:
		p.forward(w, r)
	}
}

// polledFirst begins each refresh of the page. The node needs no leader to answer it.
const polledFirst = "/console/account.json"

func (p *proxy) forward(w http.ResponseWriter, r *http.Request) {
	transport, failures := cmp.Or(p.manages, p.usesFiles), p.failures.Load()
	if _, isFile := rest.CutPrefix(r.URL.Path); isFile {
		transport = cmp.Or(p.usesFiles, p.manages)
	}
	browser := r.Context()
	if r.URL.Path == polledFirst { // a node that is silent must not freeze the page
		ctx, cancel := context.WithTimeout(browser, p.admin.Timeout)
		defer cancel()
		r = r.WithContext(ctx)
	}
	(&httputil.ReverseProxy{
		Transport: transport, FlushInterval: -1, ModifyResponse: p.addFiles,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(p.node(failures))
			// The first is our secret. The others are about this server, which has checked them.
			for _, name := range []string{"Authorization", "Cookie", "Origin", "Sec-Fetch-Site"} {
				r.Out.Header.Del(name)
			}
			// The secret has proved who the sender is, whichever way the request has come.
			maps.DeleteFunc(r.Out.Header, func(name string, _ []string) bool { return access.IsProxyHeader(name) })
			if r.Out.URL.Scheme == "http" {
				r.Out.Host = r.In.Host // a node refuses names of the public DNS; see access.HasLocalHost
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			if browser.Err() == nil {
				p.failures.CompareAndSwap(failures, failures+1)
			}
			refuse(w, http.StatusBadGateway, "unavailable", err.Error())
		},
	}).ServeHTTP(w, r)
}

// addFiles tells the page that it may show files. The node has seen only the admin certificate, which
// does not allow that, but the proxy also has one for files.
func (p *proxy) addFiles(reply *http.Response) error {
	if reply.Request.URL.Path != polledFirst || reply.StatusCode != http.StatusOK || p.usesFiles == nil {
		return nil
	}
	defer reply.Body.Close() // errors do not matter after reading
	var account pages.Account
	if err := json.NewDecoder(reply.Body).Decode(&account); err != nil {
		return err
	}
	account.Files = true
	body, err := json.Marshal(account)
	reply.Body, reply.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	reply.Header.Del("Content-Length")
	return err
}

// invite makes a join token here. A node may not do that for an operator: with a token for a node, one that
// has no issuer's key could get it.
func (p *proxy) invite(w http.ResponseWriter, r *http.Request) {
	var request pages.MachineRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&request); err != nil {
		refuse(w, http.StatusBadRequest, "invalid", err.Error())
		return
	}
	err := p.admin.ConnectAs(r.Context(), func(ctx context.Context, c *metarpc.Client, self *pki.Credentials) error {
		t, err := identity.Invite(ctx, c, self, identity.Invitation{Role: request.Role, Uses: 1, Life: time.Hour})
		if err == nil {
			send(w, http.StatusOK, map[string]string{"Command": t.Command,
				"Advice": "Install dfs on the new machine, and run this there as root, within an hour. Keep it secret."})
		}
		return err
	})
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, "unavailable", err.Error())
	}
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	send(w, status, map[string]string{"code": code, "message": message})
}

func send(w http.ResponseWriter, status int, fields map[string]string) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(fields) // fails only if the client has disconnected
}
