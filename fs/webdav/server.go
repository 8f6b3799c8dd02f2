// Package webdav serves the files of a cluster with WebDAV (RFC 4918), for file managers, rclone and
// the like. Downloads and properties come from golang.org/x/net/webdav. This package gives
// it the files, with the permissions of the user, and corrects its replies where they would mislead
// clients. It makes changes itself, so that a request that fails changes nothing. Locks are kept in
// memory: they are known to this server only, and end with it.
package webdav

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"dfs/fs/access"
	"dfs/fs/vfs"
)

const (
	idleTimeout = time.Minute // default of Config.Idle
	xmlMax      = 1 << 20     // bytes of a request's body that is not a file
	lockMax     = time.Hour   // until a lock must be refreshed
)

// Config configures a Server.
type Config struct {
	FS     *vfs.FS
	Login  access.Login  // finds out who sends a request
	Idle   time.Duration // disconnect a client that makes no progress for so long; 0: 1 minute
	Logger *slog.Logger  // nil: no log
}

// Server is an http.Handler for WebDAV. The http.Server must be a cluster.HTTPServer.
type Server struct {
	cfg   Config
	locks *lockTable
}

// New returns a Server.
func New(cfg Config) *Server {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Idle = cmp.Or(cfg.Idle, idleTimeout)
	return &Server{cfg: cfg, locks: newLockTable()}
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	// A file that a browser shows must not act as a page of this origin, with the user's password.
	h.Set("Content-Security-Policy", "sandbox")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	a := &response{ResponseWriter: w, idle: s.cfg.Idle, deadlines: http.NewResponseController(w)}
	r.Body = &body{ReadCloser: r.Body, response: a}
	if r.Method != http.MethodPut {
		r.Body = http.MaxBytesReader(w, r.Body, xmlMax)
	}
	defer func() { // also if the reply is aborted
		a.load.End(a.status)
		// else the client has disconnected
		if a.err != nil && (isFailure(a.status) || a.status < http.StatusBadRequest) && r.Context().Err() == nil {
			s.cfg.Logger.Warn("a WebDAV request failed", "method", r.Method, "path", r.URL.Path, "status", a.status, "err", a.err)
		}
	}()
	q, err := s.admit(a, r)
	if err == nil {
		err = q.serve()
	}
	if locked, ok := errors.AsType[*lockedError](err); ok {
		q.sendLocked(locked)
	} else if err != nil {
		a.fail(err)
	}
}

// admit finds out who sends a request.
func (s *Server) admit(a *response, r *http.Request) (*request, error) {
	if err := access.SameOrigin(r); err != nil {
		return nil, &refusal{http.StatusForbidden, "a browser sent this request for a page of another origin"}
	}
	account, err := s.cfg.Login.Account(r)
	if err == nil {
		a.load, err = s.cfg.FS.Gate().Begin(r.Context(), account.Consumer())
	}
	if err == nil {
		err = access.ConfirmSession(r.Context(), s.cfg.FS)
	}
	var tree *access.Tree
	if err == nil {
		tree, err = account.Tree(r.Context(), s.cfg.FS)
	}
	switch {
	case errors.Is(err, access.ErrNoLogin) || errors.Is(err, access.ErrWrongLogin):
		a.Header().Set("Www-Authenticate", `Basic realm="dfs", charset="UTF-8"`)
		return nil, &refusal{http.StatusUnauthorized, err.Error()}
	case statusOf(err) == http.StatusServiceUnavailable:
		return nil, err
	case err != nil:
		s.cfg.Logger.Warn("a WebDAV request was refused", "method", r.Method, "err", err)
		return nil, &refusal{http.StatusForbidden, err.Error()}
	}
	q := &request{tree: tree, locks: s.locks, by: principal{account.Name, account.Directory, account.User.UID}, response: a,
		r: r.WithContext(account.Acting(r.Context())), log: s.cfg.Logger}
	q.path, err = parse(r.URL.Path)
	return q, err
}
