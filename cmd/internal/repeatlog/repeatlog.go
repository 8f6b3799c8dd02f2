// Package repeatlog keeps a failure that lasts from filling the log. Loops that retry, ours and those
// of libraries, log each attempt. The handler passes the first line on, and later a reminder with the
// number of lines that it has left out.
//
// It leaves out only warnings with an error, and lines of libraries, which have the attribute
// "component". Errors, such as a lost write, and events, such as a deletion or a node that is back,
// always pass.
//
// Caveat: lines that differ only in numbers count as the same. At level debug nothing is left out.
package repeatlog

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"strings"
	"sync"
	"time"

	"dfs/fs"
)

const (
	overAfter     = 2 * time.Minute // without a repetition; the next line is news again
	firstReminder = 10 * time.Minute
	nextReminder  = time.Hour
	failuresMax   = 4096 // that are remembered; the lines of further ones all pass
)

// New returns a handler that passes records on to next, without repetitions.
func New(next slog.Handler) slog.Handler {
	if next.Enabled(context.Background(), slog.LevelDebug) {
		return next
	}
	return &handler{Handler: next, failures: &failures{byKey: map[string]*failure{}}}
}

type handler struct {
	slog.Handler
	attrs    []slog.Attr // from WithAttrs
	failures *failures
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{h.Handler.WithAttrs(attrs), append(h.attrs[:len(h.attrs):len(h.attrs)], attrs...), h.failures}
}

func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{h.Handler.WithGroup(name), h.attrs, h.failures}
}

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	key, ok := h.keyOf(&r)
	if !ok {
		return h.Handler.Handle(ctx, r)
	}
	pass, repeated := h.failures.note(key, time.Now())
	if !pass {
		return nil
	}
	if repeated > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("repeated", repeated))
	}
	return h.Handler.Handle(ctx, r)
}

// numbers matches the words of a text that contain a digit: ports, times, counts and ids.
var numbers = regexp.MustCompile(`[\w.]*\d[\w.µ]*`)

// keyOf returns what a line has in common with its repetitions. ok is false if the line must pass.
func (h *handler) keyOf(r *slog.Record) (key string, ok bool) {
	if r.Level >= slog.LevelError {
		return "", false
	}
	parts, blob, unreachable := []string{numbers.ReplaceAllString(r.Message, "")}, "", false
	add := func(a slog.Attr) bool {
		v := a.Value.Resolve()
		switch addr, isAddr := v.Any().(*net.TCPAddr); {
		case a.Key == "err" || a.Key == "error":
			err, _ := v.Any().(error)
			ok, unreachable = ok || r.Level >= slog.LevelWarn, errors.Is(err, fs.ErrUnavailable)
			if !unreachable { // otherwise the text lists what was tried, in any order
				parts = append(parts, numbers.ReplaceAllString(v.String(), ""))
			}
		case a.Key == "component":
			ok = true
		case a.Key == "blob":
			blob = v.String()
		case isAddr: // each connection has another port
			parts = append(parts, addr.IP.String())
		case v.Kind() == slog.KindString || v.Kind() == slog.KindAny:
			parts = append(parts, v.String())
		}
		return true
	}
	for _, a := range h.attrs {
		add(a)
	}
	r.Attrs(add)
	if !unreachable { // a node that is down fails for each of its blobs
		parts = append(parts, blob)
	}
	return strings.Join(parts, "\x00"), ok
}

// failure is a line that may be repeated.
type failure struct {
	last, remindAt time.Time
	repeated       int // since the last line that has passed
}

type failures struct {
	mu      sync.Mutex
	byKey   map[string]*failure
	sweptAt time.Time
}

// note counts a line. It reports whether the line passes, and how many were left out before it.
func (t *failures) note(key string, now time.Time) (pass bool, repeated int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isOver := func(_ string, f *failure) bool { return now.Sub(f.last) > overAfter }
	if now.Sub(t.sweptAt) > overAfter {
		maps.DeleteFunc(t.byKey, isOver)
		t.sweptAt = now
	}
	f := t.byKey[key]
	if f == nil || isOver(key, f) {
		if f != nil || len(t.byKey) < failuresMax {
			t.byKey[key] = &failure{last: now, remindAt: now.Add(firstReminder)}
		}
		return true, 0
	}
	if f.last = now; now.Before(f.remindAt) {
		f.repeated++
		return false, 0
	}
	repeated, f.repeated, f.remindAt = f.repeated, 0, now.Add(nextReminder)
	return true, repeated
}
