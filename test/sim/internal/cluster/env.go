// Package cluster runs the product's leader and state machine on a simulated log, network and
// storage node.
//
// A message in flight is a goroutine that sleeps in fake time. So the timers are the only queue, and
// the seed orders all requests, replies, events and proposals by choosing their delays.
package cluster

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"time"
)

// Env has the seed's choices, and records what happens.
type Env struct {
	Seed    uint64
	Trace   io.Writer // nil: there is no transcript
	Digest  uint64
	Reached map[string]int

	// The shares of messages that are slow, that take seconds, and that are dropped or repeated.
	Slow, VerySlow, Lossy float64
	// Late is the share of replies that take much longer than their requests.
	Late float64
	// Distance is added to the time that each message travels, at most.
	Distance time.Duration
	// LogSync is added to the time that each log entry takes, as on a slow disk.
	LogSync time.Duration

	began  time.Time
	dice   map[string]*dice
	delays []*Delay // by their beginnings
}

// NewEnv returns an environment without faults.
func NewEnv(seed uint64, trace io.Writer) *Env {
	return &Env{Seed: seed, Trace: trace, Reached: map[string]int{}, began: time.Now(), dice: map[string]*dice{}}
}

type dice struct {
	*rand.Rand
	source  rand.PCG
	purpose uint64
	at      time.Duration // for which source is seeded
}

// Dice returns the random numbers for one purpose at this instant. They do not depend on earlier
// choices, so a step takes the same course when steps before it are removed from the plan.
func (e *Env) Dice(purpose string) *rand.Rand {
	d := e.dice[purpose]
	if d == nil {
		d = &dice{purpose: mix(e.Seed, purpose), at: -1}
		d.Rand, e.dice[purpose] = rand.New(&d.source), d
	}
	if now := e.Elapsed(); d.at != now {
		d.at = now
		d.source.Seed(d.purpose, uint64(now))
	}
	return d.Rand
}

// mix continues an FNV-1a hash.
func mix(hash uint64, text string) uint64 {
	for i := range len(text) {
		hash = (hash ^ uint64(text[i])) * 0x100000001b3
	}
	return hash
}

// Between returns a duration whose logarithm is evenly distributed.
func Between(d *rand.Rand, least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), d.Float64()))
}

// Latency returns how long a message travels.
func (e *Env) Latency(d *rand.Rand) time.Duration { return e.latencyOn(nil, d) }

func (e *Env) latencyOn(link *Link, d *rand.Rand) time.Duration {
	switch x := d.Float64(); {
	case x < e.VerySlow:
		long := Between(d, 200*time.Millisecond, 4*time.Second)
		e.NoteDelay(link, long)
		return long
	case x < e.Slow:
		return Between(d, time.Millisecond, 100*time.Millisecond)
	}
	return Between(d, 50*time.Microsecond, 500*time.Microsecond+e.Distance)
}

// Elapsed returns the fake time since the start of the run.
func (e *Env) Elapsed() time.Duration { return time.Since(e.began) }

// Notef adds an event to the digest and to the transcript.
func (e *Env) Notef(actor, format string, args ...any) {
	e.Digest = mix(mix(e.Digest+uint64(e.Elapsed()), actor), format)
	if e.Trace != nil {
		fmt.Fprintf(e.Trace, "%10.6f %-3s %s\n", e.Elapsed().Seconds(), actor, fmt.Sprintf(format, args...))
	}
}

// Lazy is a text that is computed only for a transcript.
type Lazy func() string

func (l Lazy) String() string { return l() }

// Logger returns a logger that writes warnings and errors to the transcript.
func (e *Env) Logger(actor string) *slog.Logger {
	return slog.New(logHandler{slog.DiscardHandler, e, actor})
}

type logHandler struct {
	slog.Handler
	env   *Env
	actor string
}

func (logHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }

func (h logHandler) Handle(_ context.Context, r slog.Record) error {
	h.env.Notef(h.actor, "    logs: %s%v", r.Message, Lazy(func() (text string) {
		for a := range r.Attrs {
			text += " " + a.String()
		}
		return text
	}))
	return nil
}
