// Package console is the web console of a node: pages that show the cluster and its files, and let
// operators manage it. They are at "/" of the port that also serves files.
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
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"time"

	"dfs/cmd/internal/diagnosis"
	dfs "dfs/fs"
	"dfs/raftmeta/metarpc"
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
	// Space returns fs.DocumentSpace. It may be nil.
	Space func() (dfs.Document, error)
	// Cluster makes the calls of operators, with the context of their request.
	Cluster *metarpc.Client
	// Protect returns a handler that refuses requests of callers who may not see the cluster, and those
	// that a browser sends for a page of another origin. It marks those of operators with WithOperator.
	Protect func(http.Handler) http.Handler
	// Account replies to every user with an Account. It refuses those who are not logged in.
	Account http.Handler
	Logger  *slog.Logger
}

// Account says who uses the console, and what this user may do.
type Account struct {
	Name      string
	Directory string // the only directory that the user sees; empty: all
	ReadOnly  bool
	Files     bool // may use files
	Cluster   bool // may see the state of the cluster
	Operator  bool // may manage the cluster
}

// Console serves the pages and their data.
type Console struct {
	cfg       Config
	history   history
	overview  *cache[overviews]
	snapshots *cache[snapshotList]
}

// New returns a Console. Record keeps its history up to date.
func New(cfg Config) *Console {
	c := &Console{cfg: cfg}
	c.overview = newCache(time.Second, c.examine)
	c.snapshots = newCache(10*time.Second, func(ctx context.Context) (l snapshotList, err error) {
		l.Snapshots, l.Schedule, err = cfg.Snapshots(ctx)
		return l, err
	})
	return c
}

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
	mux.Handle("GET /console/overview.json", c.cfg.Protect(data(c.overviewFor)))
	mux.Handle("GET /console/history.json", c.cfg.Protect(data(c.lastHour)))
	mux.Handle("GET /console/growth.json", c.cfg.Protect(data(c.yearOfSpace)))
	mux.Handle("GET /console/snapshots.json", c.cfg.Protect(data(c.snapshots.get)))
	for pattern, h := range c.operatorRoutes() {
		mux.Handle(pattern, c.cfg.Protect(c.forOperators(h)))
	}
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
