package webdav

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/webdav"

	"dfs/fs"
	"dfs/fs/access"
)

type request struct {
	tree     *access.Tree
	locks    *locks
	response *response
	r        *http.Request
	log      *slog.Logger

	path           access.Path      // of the URL
	pre            access.Condition // of the file at path
	destination    string           // the decoded path of COPY and MOVE
	destinationPre access.Condition // of the file there

	// The directory of a PROPFIND.
	entries []os.FileInfo
	listed  map[string]*fs.Attr // the directory and its entries, by their clean paths
}

// serve checks the headers and the locks, and executes the request. If it returns an error, the
// reply has not begun.
func (q *request) serve() error {
	if err := q.checkHeaders(); err != nil {
		return err
	}
	tokens, err := q.checkConditions()
	if err != nil {
		return err
	}
	switch q.r.Method {
	case http.MethodPut:
		return q.change(q.put, tokens)
	case http.MethodDelete:
		return q.change(q.delete, tokens)
	case "MKCOL":
		return q.change(q.mkcol, tokens)
	case "COPY", "MOVE":
		return q.change(q.transfer, tokens)
	case "PROPPATCH":
		return q.change(q.proppatch, tokens)
	case "PROPFIND":
		return q.propfind()
	case "LOCK":
		return q.lock()
	}
	q.library(q.locks)
	return nil
}

// reads reports whether the request changes nothing.
func (q *request) reads() bool {
	m := q.r.Method
	return m == http.MethodGet || m == http.MethodHead || m == http.MethodOptions || m == "PROPFIND"
}

// checkHeaders refuses a request of which a part would be ignored.
func (q *request) checkHeaders() (err error) {
	if q.reads() {
		return nil
	}
	switch q.r.Method {
	case http.MethodPost: // the library would send the file, and ignore the body
		if q.r.ContentLength != 0 {
			return &refusal{http.StatusMethodNotAllowed, "upload files with PUT"}
		}
		q.r.Method = http.MethodGet
		return nil
	case "COPY", "MOVE":
		if q.destination, err = q.localPath(q.r.Header.Get("Destination")); err != nil {
			return err
		}
		if path.Clean(q.destination) == path.Clean(q.r.URL.Path) { // before it is locked twice
			return access.ErrOverlap
		}
	}
	return access.CheckChangeHeaders(q.r.Header)
}

// change runs a method that changes files while it holds their locks. The method returns the status
// for success, or 0 if it has responded.
func (q *request) change(run func() (int, error), tokens []string) error {
	source := q.r.URL.Path
	if q.r.Method == "COPY" {
		source = ""
	}
	release, err := q.locks.hold(source, q.destination, tokens)
	if err != nil {
		return err
	}
	defer release()
	status, err := run()
	if errors.Is(err, access.ErrLeftover) {
		q.log.Warn("a WebDAV request has left files behind", "method", q.r.Method, "path", q.r.URL.Path, "err", err)
		err = nil
	}
	if err == nil && status != 0 {
		q.response.WriteHeader(status)
	}
	return err
}

// library lets golang.org/x/net/webdav handle the request.
func (q *request) library(locks webdav.LockSystem) {
	(&webdav.Handler{FileSystem: q, LockSystem: locks}).ServeHTTP(q.response, q.r)
}

func (q *request) proppatch() (int, error) {
	q.r.Header.Del("If")
	q.library(held{q.locks})
	return 0, nil
}

func (q *request) propfind() error {
	if q.isDeep() { // the whole tree could take hours
		q.response.Header().Set("Content-Type", "application/xml; charset=utf-8")
		q.response.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(q.response, `<?xml version="1.0" encoding="UTF-8"?>`+
			`<D:error xmlns:D="DAV:"><D:propfind-finite-depth/></D:error>`) // the client may have disconnected
		return nil
	}
	if q.r.Header.Get("Depth") == "1" {
		if err := q.list(); err != nil {
			return err
		}
	}
	q.library(q.locks)
	return nil
}

// lock takes or refreshes a lock, for lockMax at most.
func (q *request) lock() error {
	if err := q.mayLock(); err != nil {
		return err
	}
	first, _, _ := strings.Cut(q.r.Header.Get("Timeout"), ",")
	seconds, err := strconv.ParseUint(strings.TrimPrefix(strings.TrimSpace(first), "Second-"), 10, 32)
	if err != nil || seconds > uint64(lockMax/time.Second) {
		seconds = uint64(lockMax / time.Second)
	}
	q.r.Header.Set("Timeout", "Second-"+strconv.FormatUint(seconds, 10))
	q.library(q.locks)
	return nil
}
