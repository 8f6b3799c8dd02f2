// Package selfcheck tries a part of a node again and again, and sums up the results for the judgement of
// health. So a fault has a name even on an idle node, or if only the next start would meet it.
package selfcheck

import (
	"context"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

const (
	// A good try is repeated after pause, and a failed or slow one after pauseInDoubt until the series
	// agrees. So three tries of up to five seconds name a fault within 30 s.
	pause, pauseInDoubt = 10 * time.Second, time.Second
	// slowAfter is below each limit of package diagnosis.
	slowAfter = 200 * time.Millisecond
)

type result struct {
	took time.Duration
	err  error
}

func (r result) isGood() bool { return r.err == nil && r.took < slowAfter }

// Series holds the last results of a probe. Its zero value has only good ones.
type Series struct{ last [3]result }

// Add records a result, and returns the pause before the next try.
func (s *Series) Add(took time.Duration, err error) time.Duration {
	s.last = [3]result{{took, err}, s.last[0], s.last[1]}
	if !s.last[0].isGood() && (s.last[1].isGood() || s.last[2].isGood()) {
		return pauseInDoubt
	}
	return pause
}

// Took returns the median of the times.
func (s *Series) Took() time.Duration {
	a, b, c := s.last[0].took, s.last[1].took, s.last[2].took
	return max(min(a, b), min(max(a, b), c))
}

// Try tries a part once, and says how long the part has taken. It may hang with the part.
type Try func(context.Context) (time.Duration, error)

// Timed returns a Try that measures all of try.
func Timed(try func(context.Context) error) Try {
	return func(ctx context.Context) (time.Duration, error) {
		began := time.Now()
		err := try(ctx)
		return time.Since(began), err
	}
}

// Check probes one part.
type Check struct {
	Part fs.ProbedPart
	Try  Try

	mu     sync.Mutex
	series Series
	began  time.Time // of the present try; zero between two
}

// Run returns when ctx and the present try have ended.
func (c *Check) Run(ctx context.Context) {
	for retry.Sleep(ctx, c.once(ctx)) == nil {
	}
}

func (c *Check) once(ctx context.Context) time.Duration {
	c.mu.Lock()
	c.began = time.Now()
	c.mu.Unlock()
	took, err := c.Try(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.began = time.Time{}
	return c.series.Add(took, err)
}

// Result never waits for the part. Any goroutine may call it.
func (c *Check) Result() fs.Probe {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, last := fs.Probe{Part: c.Part, Took: c.series.Took()}, &c.series.last
	if last[0].err != nil && last[1].err != nil && last[2].err != nil {
		p.Error = last[0].err.Error()
	}
	if !c.began.IsZero() {
		p.Waiting = time.Since(c.began)
	}
	return p
}
