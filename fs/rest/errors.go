package rest

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"

	"dfs/fs"
	"dfs/fs/access"
)

// apiError is a reply with an error. Programs may depend on its code, which is stable, but not on
// the message.
type apiError struct {
	Status  int    `json:"-"`
	Code    string `json:"code"`
	Message string `json:"message"`
	Request string `json:"request_id"`

	header http.Header // additional headers of the reply
}

func (e *apiError) Error() string { return e.Message }

func newError(status int, code, message string) *apiError {
	return &apiError{Status: status, Code: code, Message: message}
}

// errorTable maps the sentinels of package fs to HTTP replies. If an error wraps several, the first
// row counts. So more specific errors come first.
var errorTable = []struct {
	err    error
	status int
	code   string
}{
	{fs.ErrFenced, 503, "unavailable"}, // the session has ended; the next request opens a new one
	{fs.ErrStale, 503, "unavailable"},  // open files ended with the session
	{fs.ErrAborted, 503, "unavailable"},
	{fs.ErrClosed, 503, "unavailable"},
	{access.ErrPrecondition, 412, "precondition_failed"},
	{access.ErrReserved, 403, "reserved"},
	{access.ErrSymlinks, 409, "symlink_loop"},
	{access.ErrNotFile, 409, "not_a_file"},
	{fs.ErrNoSpace, 507, "no_space"},
	{fs.ErrQuota, 507, "quota"},
	{fs.ErrNotExist, 404, "not_found"},
	{fs.ErrExist, 409, "already_exists"},
	{fs.ErrNotDir, 409, "not_a_directory"},
	{fs.ErrIsDir, 409, "is_a_directory"},
	{fs.ErrNotEmpty, 409, "not_empty"},
	{fs.ErrLoop, 409, "into_itself"},
	{fs.ErrCrossDevice, 409, "cross_device"}, // between two quotas; the client must copy, as mv(1) does
	{fs.ErrTooManyLinks, 409, "too_many_links"},
	{fs.ErrConflict, 409, "busy"},
	{fs.ErrBusy, 409, "busy"},
	{fs.ErrPermission, 403, "forbidden"},
	{fs.ErrAccess, 403, "forbidden"},
	{fs.ErrReadOnly, 403, "read_only"},
	{fs.ErrNameTooLong, 400, "name_too_long"},
	{fs.ErrInvalid, 400, "invalid"},
	{fs.ErrFileTooBig, 413, "too_large"},
	{fs.ErrTooManyExtents, 413, "too_many_extents"},
	{fs.ErrCorrupt, 500, "corrupt"},
	{fs.ErrNotSupported, 501, "not_supported"}, // a node runs an older version
	{fs.ErrTimeout, 503, "unavailable"},
	{fs.ErrNotLeader, 503, "unavailable"},
	{fs.ErrUnavailable, 503, "unavailable"},
	// The client has disconnected, or this process is stopping.
	{context.Canceled, 503, "unavailable"},
}

func errorOf(err error) *apiError {
	if e, ok := errors.AsType[*apiError](err); ok {
		return e
	}
	for _, row := range errorTable {
		if errors.Is(err, row.err) {
			if row.status >= http.StatusInternalServerError {
				// Details are in the log, under the same request id.
				return newError(row.status, row.code, row.err.Error())
			}
			return newError(row.status, row.code, err.Error())
		}
	}
	return newError(http.StatusInternalServerError, "internal", "internal error")
}

// level returns the log level for an error. Errors that the client caused are only logged for
// debugging.
func (e *apiError) level() slog.Level {
	switch e.Status {
	case http.StatusInternalServerError:
		return slog.LevelError
	case http.StatusServiceUnavailable, http.StatusInsufficientStorage:
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

func (e *apiError) write(w http.ResponseWriter, r *http.Request, id string) {
	h := w.Header()
	for _, stale := range []string{"Content-Length", "Content-Range", "Accept-Ranges", "Last-Modified"} {
		h.Del(stale) // set for a successful reply
	}
	maps.Copy(h, e.header)
	if e.Status == http.StatusServiceUnavailable {
		h.Set("Retry-After", "1")
	}
	if e.Status == http.StatusNotModified {
		w.WriteHeader(e.Status)
		return
	}
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	said := *e
	said.Request = id
	body, _ := json.Marshal(said) // strings cannot fail
	w.WriteHeader(e.Status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(append(body, '\n')) // the client may have disconnected
	}
}
