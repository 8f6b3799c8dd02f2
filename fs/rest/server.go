package rest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/internal/load"
	"dfs/fs/vfs"
)

// Prefix is the prefix of all URL paths of files and directories.
const Prefix = "/v1/fs"

// PastPrefix leads to the same files as Prefix, but each directory also has fs.SnapshotDir there. So a
// proxy that publishes a path below Prefix does not publish its past.
const PastPrefix = "/v1/past"

// Defaults and bounds.
const (
	idleTimeout  = time.Minute // default of Config.Idle
	transfersMax = 256         // concurrent transfers of bodies, each with a buffer; others wait
	bufferSize   = 256 << 10   // bytes
)

// User is the user whose permissions apply to a request.
type User = access.User

// Config configures a Server.
type Config struct {
	// FS returns the file system. It is called for each request, and opens a session if there is
	// none. Its errors are reported as 503, unless they wrap another sentinel.
	FS       func(ctx context.Context) (*vfs.FS, error)
	Login    access.Login    // finds out who sends a request
	Usage    fs.UsageCounter // counts the space of trees; nil: ?usage is not supported
	Tokens   *Tokens         // further bearer tokens, which give the rights of root; may be nil
	MaxBytes int64           // of one PUT; 0: no limit
	Idle     time.Duration   // disconnect a client that makes no progress for so long; 0: 1 minute
	Observe  func(Done)      // called after each request; must not block. nil: not called
	Logger   *slog.Logger    // nil: no log
}

// Done describes a request that has finished, for metrics.
type Done struct {
	Operation     string // the method in lower case, or the selector such as list; "none": refused earlier
	Code          string // of the error; "aborted": the reply was cut off; empty: success or 304
	Took          time.Duration
	Read, Written uint64 // bytes of file content
}

// Server is the HTTP gateway. It keeps no state between requests.
type Server struct {
	cfg       Config
	transfers chan struct{} // the transfer slots: one element for each body
}

// New returns a Server.
func New(cfg Config) *Server {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Tokens != nil {
		cfg.Login.Required = true
	}
	cfg.Idle = cmp.Or(cfg.Idle, idleTimeout)
	return &Server{cfg: cfg, transfers: make(chan struct{}, transfersMax)}
}

// Before returns a handler that serves the requests of this package and passes all others to next.
// It must come before any ServeMux: a ServeMux would clean the paths by its own rules.
func (s *Server) Before(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			// Before net/http sends an error, it reads some more of the request body. A client that
			// does not send the body must not block that.
			// Without deadlines, a dead client keeps its transfer slot.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(s.cfg.Idle))
		}
		path := r.URL.EscapedPath()
		switch within, isFile := CutPrefix(path); {
		case isFile:
			s.serve(w, r, within)
		case path == openAPIPath:
			serveOpenAPI(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

type call struct {
	s    *Server
	fs   access.Files
	tree *access.Tree // the files as the sender of the request sees them
	w    *writer
	r    *http.Request
	ctx  context.Context
	path access.Path
	pre  access.Preconditions
	done Done
	load *load.Request // nil until the sender is known
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, rawPath string) {
	id := requestID(r)
	// The values if run panics.
	c := &call{s: s, w: &writer{ResponseWriter: w}, r: r, ctx: fs.WithRequestID(r.Context(), id),
		done: Done{Operation: "none", Code: "internal"}}
	w.Header().Set("X-Request-Id", id)
	// Browsers must not show a file as a page of this origin.
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin") // other pages must not include it
	if s.cfg.Observe != nil {
		began := time.Now()
		defer func() {
			c.done.Took = time.Since(began)
			s.cfg.Observe(c.done)
		}()
	}
	status := http.StatusInternalServerError
	defer func() { c.load.End(status) }()
	err := c.run(rawPath)
	if err == nil {
		c.done.Code, status = "", http.StatusOK
		return
	}
	e := errorOf(err)
	status = e.Status
	if c.done.Code = e.Code; e.Status == http.StatusNotModified {
		c.done.Code = ""
	}
	level := e.level()
	if c.ctx.Err() != nil {
		level = slog.LevelDebug // the client has disconnected, which explains the error
	}
	if s.cfg.Logger.Enabled(c.ctx, level) {
		s.cfg.Logger.Log(c.ctx, level, "a REST request failed", "method", r.Method, "request_id", id,
			"status", e.Status, "code", e.Code, "err", err)
	}
	if c.w.begun {
		c.done.Code = "aborted"
		// Breaks the connection: the client sees that the body is incomplete.
		panic(http.ErrAbortHandler)
	}
	e.write(c.w, r, id)
}

// run checks the request and executes it.
func (c *call) run(rawPath string) (err error) {
	account, err := c.s.account(c.r)
	if err != nil {
		return err
	}
	if account.NoFiles {
		return newError(http.StatusForbidden, "forbidden",
			"access to files needs an account, or a certificate with the role mount")
	}
	route, err := findRoute(c.r)
	if err != nil {
		return err
	}
	c.done.Operation = route.operation()
	if c.r.ContentLength != 0 && !route.hasBody() {
		return newError(http.StatusBadRequest, "invalid", "this request must not have a body")
	}
	if c.path, err = cleanEscaped(rawPath); err != nil {
		return err
	}
	if c.pre, err = access.ParsePreconditions(c.r.Header); err != nil {
		return err
	}
	if route.method != http.MethodGet && route.method != http.MethodHead {
		if err := access.CheckChangeHeaders(c.r.Header); err != nil {
			return err
		}
	}
	if c.r.Header.Get("If") != "" {
		return newError(http.StatusBadRequest, "invalid", "the header If belongs to WebDAV: use If-Match")
	}
	if c.fs.FS, err = c.s.cfg.FS(c.ctx); err != nil {
		return fmt.Errorf("open a session with the cluster: %w", err)
	}
	if c.load, err = c.fs.Gate().Begin(c.ctx, account.Consumer()); err != nil {
		return err
	}
	if err := access.ConfirmSession(c.ctx, c.fs.FS); err != nil {
		return err
	}
	c.ctx = account.Acting(c.ctx)
	if c.tree, err = account.Tree(c.ctx, c.fs.FS); err != nil {
		return err
	}
	// A read-only account is for publishing.
	c.tree.ShowsPast = strings.HasPrefix(c.r.URL.Path, PastPrefix) && !account.ReadOnly
	return route.serve(c)
}

// Protect returns a handler for other data on the same port. It passes the sender of each request to
// serve, whose error it reports like those of requests for files.
func (s *Server) Protect(serve func(http.ResponseWriter, *http.Request, *access.Account) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		account, err := s.account(r)
		if err == nil {
			err = serve(w, r, account)
		}
		if err != nil {
			id := requestID(r)
			w.Header().Set("X-Request-Id", id)
			errorOf(err).write(w, r, id)
		}
	})
}

// requestID returns the request id that the client sent, if it is valid, or else a new one.
func requestID(r *http.Request) string {
	id := r.Header.Get("X-Request-Id")
	usable := id != "" && len(id) <= fs.RequestIDMax &&
		strings.IndexFunc(id, func(c rune) bool { return c <= ' ' || c > '~' }) < 0
	if usable {
		return id
	}
	return uuid.NewString()
}

// transfer waits for one of the transfer slots, and returns a buffer. The caller must call done to
// free the slot. An account with a rate limit keeps no slot; package load bounds its requests.
func (c *call) transfer(size int64) (buf []byte, done func(), err error) {
	select {
	case c.s.transfers <- struct{}{}:
	case <-c.ctx.Done():
		return nil, nil, fmt.Errorf("%w: %w", fs.ErrUnavailable, c.ctx.Err())
	}
	done = sync.OnceFunc(func() { <-c.s.transfers })
	if err := c.load.ReleaseIfLimited(done); err != nil {
		return nil, nil, err
	}
	if size < 0 || size > bufferSize {
		size = bufferSize
	}
	return make([]byte, max(size, 1)), done, nil
}

// writer records whether the reply has begun.
type writer struct {
	http.ResponseWriter
	begun bool
}

func (w *writer) WriteHeader(status int) {
	w.begun = true
	w.ResponseWriter.WriteHeader(status)
}

func (w *writer) Write(p []byte) (int, error) {
	w.begun = true
	return w.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController set deadlines.
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }
