package load

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"dfs/fs"
)

// burstsPerSecond makes the burst of a limiter a tenth of a second's worth.
const burstsPerSecond = 10

// Throttle enforces the rate limits of one session. Its zero value has none.
type Throttle struct{ rules atomic.Pointer[rules] }

// rules are the limits between two changes.
type rules struct {
	limits   []fs.RateLimit
	limiters map[string]limiters // by account; "" is the whole session
	replaced chan struct{}       // closed when there are newer rules
}

// limiters has nil where there is no limit.
type limiters struct{ calls, bytes *rate.Limiter }

func newLimiter(perSecond uint64) *rate.Limiter {
	if perSecond == 0 {
		return nil
	}
	return rate.NewLimiter(rate.Limit(perSecond), int(min(max(perSecond/burstsPerSecond, 1), math.MaxInt32)))
}

// SetLimits replaces the limits, also for the calls that wait. Only one goroutine at a time calls it.
func (t *Throttle) SetLimits(limits []fs.RateLimit) {
	if slices.Equal(limits, t.Limits()) {
		return
	}
	next := &rules{limits, map[string]limiters{}, make(chan struct{})}
	for _, l := range limits {
		next.limiters[l.Account] = limiters{newLimiter(l.Calls), newLimiter(l.Bytes)}
	}
	if old := t.rules.Swap(next); old != nil {
		close(old.replaced)
	}
}

// Limits returns the limits that are in force. The caller must not change them.
func (t *Throttle) Limits() []fs.RateLimit {
	if r := t.rules.Load(); r != nil {
		return r.limits
	}
	return nil
}

// isLimited reports whether an account has a limit of its own.
func (t *Throttle) isLimited(account string) bool {
	r := t.rules.Load()
	return r != nil && account != "" && r.limiters[account] != limiters{}
}

// Wait returns when the limits of an account, and those of the session, allow a use. account may be
// empty. The only error is that of ctx.
func (t *Throttle) Wait(ctx context.Context, account string, u Use) error {
	for {
		r := t.rules.Load()
		if r == nil || (account == "" || r.admit(ctx, account, u)) && r.admit(ctx, "", u) {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// admit returns false if ctx ends first, or if the rules are replaced.
func (r *rules) admit(ctx context.Context, account string, u Use) bool {
	l := r.limiters[account]
	return r.take(ctx, l.calls, u.Calls) && r.take(ctx, l.bytes, u.Read+u.Written)
}

// take waits for one burst at a time, so that a small call need not wait for all of a large one.
func (r *rules) take(ctx context.Context, l *rate.Limiter, n uint64) bool {
	for l != nil && n > 0 {
		part := min(n, uint64(l.Burst()))
		reserved := l.ReserveN(time.Now(), int(part))
		if delay := reserved.Delay(); delay > 0 {
			select {
			case <-time.After(delay):
			case <-r.replaced:
				return false
			case <-ctx.Done():
				reserved.Cancel()
				return false
			}
		}
		n -= part
	}
	return true
}
