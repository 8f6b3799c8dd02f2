package bulk

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"dfs/fs"
	"dfs/fs/retry"
)

// stepsPerSecond makes a step, which is also the burst, a tenth of a second's worth.
const stepsPerSecond = 10

// Rate limits the bytes that concurrent copies transfer. They pass one at a time. Otherwise all would
// wait together, and then begin at once.
type Rate struct {
	mu      sync.Mutex
	limiter *rate.Limiter
}

// NewRate returns a Rate. 0 is no limit.
func NewRate(bytesPerSecond uint64) *Rate {
	if bytesPerSecond == 0 {
		return &Rate{limiter: rate.NewLimiter(rate.Inf, fs.BlobMax)}
	}
	step := min(max(bytesPerSecond/stepsPerSecond, 1), fs.BlobMax)
	return &Rate{limiter: rate.NewLimiter(rate.Limit(bytesPerSecond), int(step))}
}

// Wait returns when so many bytes may be transferred. It calls passed, which may be nil, after each step.
func (r *Rate) Wait(ctx context.Context, bytes uint32, passed func(bytes uint64) error) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for left := int(bytes); left > 0 && err == nil; left -= r.limiter.Burst() {
		step := min(left, r.limiter.Burst())
		if delay := r.limiter.ReserveN(time.Now(), step).Delay(); delay > 0 {
			err = retry.Sleep(ctx, delay)
		}
		if err == nil && passed != nil {
			err = passed(uint64(step))
		}
	}
	return err
}
