package webdav

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/internal/load"
)

// response corrects the status of the library's replies. golang.org/x/net/webdav reports most
// errors of the filesystem as 404 or 405, so a client would not retry a request that failed because
// a node is restarting, for example.
type response struct {
	http.ResponseWriter
	idle      time.Duration
	deadlines *http.ResponseController
	load      *load.Request // nil until the sender is known

	err     error // the last error of the filesystem, other than that a file does not exist
	status  int   // 0: not sent yet
	replace bool  // the body belongs to another status, and is not sent
	late    bool  // see withLateStatus
	held    int   // the status that waits for the first bytes of the body
}

// refusal is an error with a status of its own.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

// statuses are the statuses of errors. If an error wraps several, the first row counts.
var statuses = []struct {
	status int
	errs   []error
}{
	{http.StatusServiceUnavailable, []error{
		fs.ErrFenced, fs.ErrStale, fs.ErrAborted, fs.ErrClosed, fs.ErrTimeout, fs.ErrNotLeader, fs.ErrUnavailable,
		context.Canceled,
	}},
	{http.StatusPreconditionFailed, []error{access.ErrPrecondition}},
	{http.StatusMethodNotAllowed, []error{fs.ErrIsDir, fs.ErrExist}},
	{http.StatusInsufficientStorage, []error{fs.ErrNoSpace, fs.ErrQuota, fs.ErrXattrTooBig}},
	{http.StatusForbidden, []error{fs.ErrReadOnly, fs.ErrAccess, fs.ErrPermission, access.ErrReserved, access.ErrOverlap}},
	{http.StatusConflict, []error{
		access.ErrNoParent, fs.ErrNotDir, fs.ErrNotEmpty, fs.ErrConflict, fs.ErrBusy, fs.ErrLoop, access.ErrNotFile,
		access.ErrSymlinks,
	}},
	{http.StatusNotFound, []error{fs.ErrNotExist}},
	{http.StatusBadRequest, []error{fs.ErrNameTooLong, fs.ErrInvalid, access.ErrBody}},
	{http.StatusRequestEntityTooLarge, []error{fs.ErrFileTooBig, fs.ErrTooManyExtents}},
	{http.StatusBadGateway, []error{errOtherServer, fs.ErrCrossDevice}}, // RFC 4918, section 9.9.4
}

// statusOf returns the status for an error, or 0 for nil.
func statusOf(err error) int {
	if err == nil {
		return 0
	}
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status
	}
	for _, row := range statuses {
		if slices.ContainsFunc(row.errs, func(e error) bool { return errors.Is(err, e) }) {
			return row.status
		}
	}
	return http.StatusInternalServerError
}

// fail responds with an error. The details of the server's own failures are only in the log.
func (a *response) fail(err error) {
	a.err = err
	status, text := statusOf(err), err.Error()
	if isFailure(status) {
		text = http.StatusText(status)
	}
	http.Error(a, text, status)
}

// isFailure reports whether a status says that the server or the cluster has failed.
func isFailure(status int) bool {
	return status == http.StatusInternalServerError || status == http.StatusServiceUnavailable ||
		status == http.StatusInsufficientStorage
}

// withLateStatus calls send, and holds back its status of success until the first bytes of the body.
// The library sets the status before it reads the file. If that read fails, withLateStatus returns the
// error, and the reply has not begun.
func (a *response) withLateStatus(send func()) error {
	before := a.Header().Clone()
	a.late = true
	send()
	held, err := a.held, a.err
	a.late, a.held = false, 0
	if held == 0 || a.status != 0 {
		return nil
	}
	if err == nil { // there is no body
		a.WriteHeader(held)
		return nil
	}
	a.err = nil
	clear(a.Header())
	maps.Copy(a.Header(), before)
	return err
}

func (a *response) WriteHeader(status int) {
	if a.late && status < http.StatusMultipleChoices {
		a.held = status
		return
	}
	if right := statusOf(a.err); status >= http.StatusBadRequest && right != 0 {
		a.replace = right != status
		status = right
	}
	if status == http.StatusServiceUnavailable {
		a.Header().Set("Retry-After", "1")
	}
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

func (a *response) Write(p []byte) (int, error) {
	if a.status == 0 {
		a.late = false
		a.WriteHeader(cmp.Or(a.held, http.StatusOK))
	}
	if a.replace {
		return len(p), nil
	}
	if a.status == http.StatusMultiStatus && a.err != nil {
		// The library would end the XML properly, and the client would take a part of the listing
		// for all of it. This breaks the connection.
		panic(http.ErrAbortHandler)
	}
	// Without deadlines, a dead client would keep its connection and its open file.
	_ = a.deadlines.SetWriteDeadline(time.Now().Add(a.idle))
	return a.ResponseWriter.Write(p)
}

// body is a request's body that waits for a slow client, but not longer than idle for each read.
type body struct {
	io.ReadCloser
	response *response
}

func (b *body) Read(p []byte) (int, error) {
	_ = b.response.deadlines.SetReadDeadline(time.Now().Add(b.response.idle)) // as in response.Write
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF {
		_ = b.response.deadlines.SetReadDeadline(time.Time{}) // the request may take longer than the deadline
	}
	return n, err
}
