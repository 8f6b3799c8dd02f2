// Package repeatlog keeps a failure that lasts from filling the log. Loops that retry, ours and those
// of libraries, log each attempt. The handler passes the first line on, and later a reminder with the
// number of lines that it has left out. When the failure is over, the rest of that number comes
// before a later line of any kind.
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
	key, mayRepeat := h.keyOf(&r)
	var err error
	for _, l := range h.failures.note(line{to: h.Handler, record: r.Clone()}, key, mayRepeat, time.Now()) {
		if l.repeated > 0 {
			l.record.AddAttrs(slog.Int("repeated", l.repeated))
		}
		err = errors.Join(err, l.to.Handle(ctx, l.record))
	}
	return err
}

// line is a record, and the handler that writes it.
type line struct {
	to       slog.Handler
	record   slog.Record
	repeated int // how many were left out before it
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
	leftOut        int  // since the last line that has passed
	latest         line // of those
}

type failures struct {
	mu      sync.Mutex
	byKey   map[string]*failure
	sweptAt time.Time
}

// note counts a line, and returns the lines to write: the last ones of failures that are over, and l
// unless it is left out.
func (t *failures) note(l line, key string, mayRepeat bool, now time.Time) (write []line) {
	t.mu.Lock()
	defer t.mu.Unlock()
	endIfOver := func(key string) {
		if f := t.byKey[key]; f != nil && now.Sub(f.last) > overAfter {
			delete(t.byKey, key)
			if f.leftOut > 0 {
				write = append(write, f.latest)
			}
		}
	}
	if now.Sub(t.sweptAt) > overAfter {
		for key := range t.byKey {
			endIfOver(key)
		}
		t.sweptAt = now
	}
	if !mayRepeat {
		return append(write, l)
	}
	endIfOver(key)
	f := t.byKey[key]
	if f == nil {
		if len(t.byKey) < failuresMax {
			t.byKey[key] = &failure{last: now, remindAt: now.Add(firstReminder)}
		}
		return append(write, l)
	}
	f.last, l.repeated = now, f.leftOut
	if now.Before(f.remindAt) {
		f.leftOut, f.latest = f.leftOut+1, l
		return write
	}
	f.leftOut, f.remindAt = 0, now.Add(nextReminder)
	return append(write, l)
}
