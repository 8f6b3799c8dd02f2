// Package remote reads and changes files through the HTTP port of a node.
package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/rest"
)

// Prefix marks arguments that are paths in the cluster.
const Prefix = config.PathPrefix

// Client is a client for files over HTTP on one node.
type Client struct {
	HTTP    *http.Client
	Base    string // scheme and host
	Token   string
	Timeout time.Duration // of requests without file content

	hasTLS      bool
	credentials *pki.Credentials // nil: the client shows no certificate
	header      http.Header      // for each request
}

// With returns a client whose requests have more header fields. It shares the connections of c, and
// is not closed.
func (c *Client) With(header http.Header) *Client {
	with := *c
	with.header = header
	return &with
}

// Open returns a client as the flags describe it. The caller closes the client.
func Open(ctx context.Context, a *admin.Options, flags *pflag.FlagSet, f *config.Files) (*Client, error) {
	if err := f.Validate(); err != nil {
		return nil, err
	}
	addrs, err := HTTPAddrs(a, flags, f)
	if err != nil {
		return nil, err
	}
	c := &Client{Timeout: a.Timeout, hasTLS: a.TLS.Wanted()}
	if err := c.logIn(ctx, a, f.TokenFile != ""); err != nil {
		return nil, err
	}
	if err := c.open(ctx, addrs, f.TokenFile); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// logIn chooses the certificate: that of a mount, which it renews if that is due, or else that of an account.
// With an account's secret, the authority's certificate is enough.
func (c *Client) logIn(ctx context.Context, a *admin.Options, hasSecret bool) (err error) {
	if err = a.CheckFileAccess(); err == nil {
		c.credentials, err = a.OpenCredentials(ctx, pki.RoleMount)
	}
	if err != nil {
		if account, failure := a.TLS.Open(pki.RoleAccount, nil); failure == nil {
			c.credentials, err = account, nil
		} else if a.Lacks(pki.RoleMount) && !a.Lacks(pki.RoleAccount) {
			err = failure
		}
	}
	switch {
	case err == nil:
		c.HTTP = cluster.HTTPClient(a.Insecure, c.credentials)
	case hasSecret:
		c.HTTP, err = cluster.AnonymousHTTPClient(a.TLS.AuthorityFile())
	case a.Lacks(pki.RoleMount):
		err = fmt.Errorf("%w. To use an account instead, give its secret with --token-file", err)
	}
	if err == nil {
		c.HTTP = a.GuardHTTP(c.HTTP)
	}
	return err
}

// HTTPAddrs returns the HTTP addresses of the nodes to ask: that of --http, or else those that
// belong to --addr.
func HTTPAddrs(a *admin.Options, flags *pflag.FlagSet, f *config.Files) ([]string, error) {
	if strings.Contains(f.HTTP, "://") {
		return []string{strings.TrimSuffix(f.HTTP, "/")}, nil
	}
	if flags.Changed("http") || !flags.Changed("addr") {
		addrs, err := cluster.ParseAddrs(f.HTTP, cluster.PortHTTP)
		if err != nil || len(addrs) != 1 {
			return nil, admin.UsageError("--http %q: want HOST:PORT", f.HTTP)
		}
		return addrs, nil
	}
	nodes, err := cluster.ParseAddrs(a.Addr, cluster.PortRPC)
	if err != nil {
		return nil, admin.UsageError("--addr: %v", err)
	}
	var addrs []string
	for _, node := range nodes {
		if host, port, _ := net.SplitHostPort(node); port == strconv.Itoa(cluster.PortRPC) {
			addrs = append(addrs, net.JoinHostPort(host, strconv.Itoa(cluster.PortHTTP)))
		}
	}
	if len(addrs) == 0 {
		return nil, admin.UsageError("this command uses a node's HTTP port, "+
			"and --addr %s does not have the default port that would tell it: give --http HOST:PORT", a.Addr)
	}
	return addrs, nil
}

// open sets the client's token, and its URL to the first address that responds, or else the last.
func (c *Client) open(ctx context.Context, addrs []string, tokenFile string) (err error) {
	scheme := "http://"
	if c.hasTLS {
		scheme = "https://"
	}
	for i, addr := range addrs {
		if c.Base = addr; !strings.Contains(addr, "://") {
			c.Base = scheme + addr
		}
		if i == len(addrs)-1 {
			break
		}
		_, err := c.Command(ctx, http.MethodGet, "/livez", "")
		if _, replied := errors.AsType[*Error](err); err == nil || replied {
			break
		}
	}
	if tokenFile != "" {
		if c.Token, err = config.ReadSecret(tokenFile); err != nil {
			return admin.UsageError("--token-file: %v", err)
		}
	}
	return nil
}

// Close ends the client's connections.
func (c *Client) Close() error {
	c.HTTP.CloseIdleConnections()
	if c.credentials == nil {
		return nil
	}
	return c.credentials.Close()
}

// Error is an error response of the node.
type Error struct {
	Status  int    `json:"-"`
	Code    string `json:"code"`
	Message string `json:"message"`
	Path    string
}

func (e *Error) Error() string {
	if e.Code == "" {
		return fmt.Sprintf("%s%s: HTTP status %d", Prefix, e.Path, e.Status)
	}
	return fmt.Sprintf("%s%s: %s (%s)", Prefix, e.Path, e.Message, e.Code)
}

// HasCode reports whether err is an error response with this code.
func HasCode(err error, code string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// Href returns the URL path for a path in the cluster.
func Href(path string) string {
	parts := strings.Split(path, "/")
	for i := range parts {
		parts[i] = url.PathEscape(parts[i])
	}
	return rest.PrefixOf(parts) + strings.Join(parts, "/")
}

// Call sends a request to the URL path href; query may be empty. It returns error responses as a
// *Error. The caller closes the body of the response.
func (c *Client) Call(ctx context.Context, method, href, query string, body io.Reader, size int64) (*http.Response, error) {
	target := c.Base + href
	if query != "" {
		target += "?" + query
	}
	req, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return nil, err
	}
	if body != nil {
		if req.ContentLength = size; size == 0 {
			req.Body = http.NoBody
		}
		if size < 0 || size > fs.InlineMax {
			req.Header.Set("Expect", "100-continue") // do not send content that the node refuses
		}
	}
	maps.Copy(req.Header, c.header)
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	} else if req.URL.Scheme == "http" {
		req.Host = "localhost" // without an account, a node refuses names of the public DNS; see access.HasLocalHost
	}
	resp, err := c.HTTP.Do(req)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" && !errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w (use --http to ask another node)", err)
	}
	if _, isFile := rest.CutPrefix(href); isFile && errors.Is(err, context.DeadlineExceeded) {
		return nil, c.explainTimeout(ctx, err)
	}
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer resp.Body.Close() // errors do not matter after reading
	path, _ := rest.CutPrefix(href)
	e := &Error{Status: resp.StatusCode, Path: path}
	text, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err == nil && len(text) > 0 {
		_ = json.Unmarshal(text, e) // if it is not JSON, the error only has the HTTP status
	}
	return nil, e
}

// Command sends a request without content and returns the header of the response.
func (c *Client) Command(ctx context.Context, method, href, query string) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	resp, err := c.Call(ctx, method, href, query, nil, 0)
	if err != nil {
		return nil, err
	}
	return resp.Header, resp.Body.Close()
}

// List calls fn for each entry of a directory.
func (c *Client) List(ctx context.Context, href string, fn func(rest.Entry) error) error {
	for query := "list"; ; {
		page, err := c.page(ctx, href, query)
		if err != nil {
			return err
		}
		for _, e := range page.Entries {
			e.Name = exactName(&e)
			if err := fn(e); err != nil {
				return err
			}
		}
		if page.Cursor == "" {
			return nil
		}
		query = "list&cursor=" + url.QueryEscape(page.Cursor)
	}
}

func (c *Client) page(ctx context.Context, href, query string) (*rest.Listing, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	resp, err := c.Call(ctx, http.MethodGet, href, query, nil, 0)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() // errors do not matter after reading
	page := &rest.Listing{}
	if err := json.NewDecoder(resp.Body).Decode(page); err != nil {
		return nil, fmt.Errorf("the node returned an invalid directory listing: %w", err)
	}
	return page, nil
}

// IsDir reports whether a path in the cluster exists and is a directory.
func (c *Client) IsDir(ctx context.Context, path string) (bool, error) {
	_, err := c.Command(ctx, http.MethodGet, Href(path), "list&limit=1")
	switch {
	case err == nil:
		return true, nil
	case HasCode(err, "not_found") || HasCode(err, "not_a_directory"):
		return false, nil
	}
	return false, err
}
