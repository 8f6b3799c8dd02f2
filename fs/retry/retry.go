// Package retry waits between attempts.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for d. If ctx ends first, it returns the cause.
func Sleep(ctx context.Context, d time.Duration) error { return sleepOr(ctx, d, nil) }

func sleepOr(ctx context.Context, d time.Duration, stop <-chan struct{}) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-stop:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Every waits for a period and calls fn, again and again, until ctx ends.
func Every(ctx context.Context, period time.Duration, fn func()) {
	for Sleep(ctx, period) == nil {
		fn()
	}
}

// TickTogether does nothing.
//
// Deprecated: Ticks are not aligned. Remove the call.
func TickTogether() {}

// NextTick returns period.
//
// Deprecated: Ticks are not aligned. Use the period itself, or a time.Ticker.
func NextTick(period time.Duration) time.Duration { return period }

// Backoff waits longer after each attempt: the delay doubles from Min to Max. The zero delay of a
// new Backoff means that no attempt has failed yet. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration
	delay    time.Duration
}

// Sleep waits for a random time between half the delay and the whole delay. If ctx ends first, it
// returns the cause.
func (b *Backoff) Sleep(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// SleepOr is like Sleep, but also returns when stop is closed. stop may be nil.
func (b *Backoff) SleepOr(ctx context.Context, stop <-chan struct{}) error {
	return sleepOr(ctx, b.Next(), stop)
}

// Next returns the next delay, and doubles the one after it.
func (b *Backoff) Next() time.Duration {
	b.delay = min(max(2*b.delay, b.Min), b.Max)
	return b.delay/2 + rand.N(b.delay/2+1)
}

// Reset is called after an attempt that succeeded. The next delay is Min.
func (b *Backoff) Reset() { b.delay = 0 }
