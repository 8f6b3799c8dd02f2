// Package console is the web console of a node: pages for people who would rather look than read. They are
// at "/" of the port that also serves files.
//
// The pages are embedded files (static/). The browser draws them: it gets the state of the cluster as JSON
// from this package, and files from package rest. There is no build step, and the pages load nothing from
// other machines.
//
// Everybody who can reach the port gets the pages. They contain no data: for data the browser sends other
// requests, which have to pass the same checks as requests for files (Config.Protect).
package console

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"time"

	"dfs/cmd/internal/diagnosis"
	dfs "dfs/fs"
)

//go:embed static
var static embed.FS

// Config connects the console to a node.
type Config struct {
	Node dfs.NodeID // that serves the console
	// Examine examines the cluster. Its Status is never nil.
	Examine func(context.Context) (*diagnosis.Examination, error)
	// Leader returns the leader's status, or that of another node if there is no leader.
	Leader func(context.Context) (*dfs.Status, error)
	// Snapshots lists the snapshots with their sizes, oldest first.
	Snapshots func(context.Context) ([]dfs.Snapshot, dfs.SnapshotSchedule, error)
	// Protect returns a handler that refuses requests of callers who may not see the cluster.
	Protect func(http.Handler) http.Handler
	// Account replies to every user with an Account. It refuses those who are not logged in.
	Account http.Handler
	Logger  *slog.Logger
}

// Account says who uses the console, and what he may do.
type Account struct {
	Name      string
	Directory string // the only directory that he sees; empty: all
	ReadOnly  bool
	Files     bool // he may use files
	Cluster   bool // he may see the state of the cluster
}

// Console serves the pages and their data.
type Console struct {
	cfg     Config
	history history
}

// New returns a Console. Record keeps its history up to date.
func New(cfg Config) *Console { return &Console{cfg: cfg} }

// policy is the Content-Security-Policy of all pages. They may use only what this server sends, and no
// script can turn text, such as the name of a file, into HTML (trusted types).
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Register adds the console's paths to mux: "/", and all below "/console/".
func (c *Console) Register(mux *http.ServeMux) {
	mux.Handle("GET /{$}", page("static/index.html"))
	names, err := fs.Glob(static, "static/*.*")
	if err != nil {
		panic(err) // the pattern is malformed
	}
	libraries, err := fs.Glob(static, "static/lib/*.*")
	if err != nil {
		panic(err) // see above
	}
	for _, name := range append(names, libraries...) {
		mux.Handle("GET /console/"+strings.TrimPrefix(name, "static/"), page(name))
	}
	mux.Handle("GET /console/account.json", c.cfg.Account)
	mux.Handle("GET /console/overview.json", c.data(time.Second, c.overview))
	mux.Handle("GET /console/history.json", c.data(time.Second, c.lastHour))
	mux.Handle("GET /console/snapshots.json", c.data(10*time.Second, c.snapshots))
}

// types are the media types of the embedded files. Those of package mime depend on the machine.
var types = map[string]string{".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8",
	".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml", ".txt": "text/plain; charset=utf-8"}

func page(name string) http.Handler {
	body, err := static.ReadFile(name)
	if err != nil {
		panic(err) // the names come from the embedded files
	}
	tag := fmt.Sprintf(`"%x"`, sha256.Sum256(body))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", types[path.Ext(name)])
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache") // the browser asks each time whether the file has changed
		h.Set("Etag", tag)
		http.ServeContent(w, r, name, time.Time{}, strings.NewReader(string(body)))
	})
}

// examineMax bounds how long the browser waits for data.
const examineMax = 3 * time.Second

// data returns a handler that sends what get returns, as JSON. However many browsers ask, get is called at
// most once per period.
func (c *Console) data(period time.Duration, get func(context.Context) (any, error)) http.Handler {
	var at time.Time
	var body []byte
	var failed error
	lock := make(chan struct{}, 1) // guards the variables above
	current := func() ([]byte, error) {
		lock <- struct{}{}
		defer func() { <-lock }()
		if !at.IsZero() && time.Since(at) < period {
			return body, failed
		}
		// Other browsers wait for the same reply, so it does not depend on this request.
		ctx, cancel := context.WithTimeout(context.Background(), examineMax)
		defer cancel()
		v, err := get(ctx)
		if err == nil {
			body, err = json.Marshal(v)
		}
		at, failed = time.Now(), err
		return body, failed
	}
	return c.cfg.Protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		h := w.Header()
		h.Set("Content-Type", "application/json")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		b, err := current()
		if err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			b, _ = json.Marshal(map[string]string{"code": "unavailable", "message": err.Error()}) // never fails
		}
		_, _ = w.Write(b) // fails only if the client has disconnected
	}))
}

// overview is what the first page shows.
type overview struct {
	Node     dfs.NodeID  // that replies
	Status   *dfs.Status // of the node that knows most about the cluster
	Findings []diagnosis.Finding
	Nodes    []nodeView
}

// nodeView is what only a node itself knows.
type nodeView struct {
	ID       dfs.NodeID
	Error    string // why it did not reply; then the rest is zero
	Activity dfs.Activity
	Upkeep   dfs.Upkeep
	Disks    []dfs.DiskStatus
}

func (c *Console) overview(ctx context.Context) (any, error) {
	x, err := c.cfg.Examine(ctx)
	if err != nil {
		return nil, err
	}
	o := &overview{Node: c.cfg.Node, Status: x.Status, Findings: x.Findings()}
	for i := range x.Nodes {
		n, v := &x.Nodes[i], nodeView{ID: x.Nodes[i].ID}
		if n.Err != nil {
			v.Error = n.Err.Error()
		} else {
			v.Activity, v.Upkeep, v.Disks = n.Status.Activity, n.Status.Upkeep, n.Status.Disks
		}
		o.Nodes = append(o.Nodes, v)
	}
	return o, nil
}

func (c *Console) snapshots(ctx context.Context) (any, error) {
	list, schedule, err := c.cfg.Snapshots(ctx)
	return struct {
		Snapshots []dfs.Snapshot
		Schedule  dfs.SnapshotSchedule
	}{list, schedule}, err
}

func (c *Console) lastHour(context.Context) (any, error) { return c.history.last(), nil }
