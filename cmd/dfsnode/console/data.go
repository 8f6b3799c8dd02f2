package console

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"dfs/fs"
)

// data returns a handler that sends what get returns, as JSON.
func data[T any](get func(context.Context) (T, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v, err := get(r.Context())
		reply(w, v, err)
	})
}

// reply sends v as JSON, or else the error.
func reply[T any](w http.ResponseWriter, v T, err error) {
	if err != nil {
		refuse(w, err)
		return
	}
	send(w, http.StatusOK, v)
}

func send[T any](w http.ResponseWriter, status int, v T) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
}

// refusals maps errors to replies, with the codes of package rest. The first row that matches counts.
var refusals = []struct {
	err    error
	status int
	code   string
}{
	{fs.ErrUnavailable, http.StatusServiceUnavailable, "unavailable"},
	{fs.ErrPermission, http.StatusForbidden, "forbidden"},
	{fs.ErrInvalid, http.StatusBadRequest, "invalid"},
	{fs.ErrNameTooLong, http.StatusBadRequest, "name_too_long"},
	{fs.ErrNotExist, http.StatusNotFound, "not_found"},
	{fs.ErrExist, http.StatusConflict, "already_exists"},
	{fs.ErrNotDir, http.StatusConflict, "not_a_directory"},
	{fs.ErrBusy, http.StatusConflict, "busy"},
	{fs.ErrNotSupported, http.StatusNotImplemented, "not_supported"},
}

// refuse sends an error. Unlike package rest it sends the whole message, as the dfs command prints it.
func refuse(w http.ResponseWriter, err error) {
	status, code := http.StatusServiceUnavailable, "unavailable"
	for _, row := range refusals {
		if errors.Is(err, row.err) {
			status, code = row.status, row.code
			break
		}
	}
	send(w, status, map[string]string{"code": code, "message": err.Error()})
}

// examineMax bounds how long the browser waits for cached data.
const examineMax = 3 * time.Second

// cache calls read at most once per period, however many browsers ask.
type cache[T any] struct {
	period time.Duration
	read   func(context.Context) (T, error)

	lock   chan struct{} // guards the fields below
	at     time.Time
	value  T // shared by all callers, who must not change it
	failed error
}

func newCache[T any](period time.Duration, read func(context.Context) (T, error)) *cache[T] {
	return &cache[T]{period: period, read: read, lock: make(chan struct{}, 1)}
}

func (c *cache[T]) get(context.Context) (T, error) {
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	if c.at.IsZero() || time.Since(c.at) >= c.period {
		// Other browsers wait for the same reply, so it does not depend on this request.
		ctx, cancel := context.WithTimeout(context.Background(), examineMax)
		defer cancel()
		c.value, c.failed = c.read(ctx)
		c.at = time.Now()
	}
	return c.value, c.failed
}

// put replaces the value by a newer one.
func (c *cache[T]) put(v T) {
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	c.value, c.failed, c.at = v, nil, time.Now()
}
