package nodeset

import (
	"slices"
	"sync"
	"time"
)

const samplesMax = 64

// smallMax is the largest size of a small request, in bytes. The duration of a small request
// depends on the delays of disk and network, not on its size.
const smallMax = 64 << 10

// latencies estimates the duration of one kind of request, separately for small and large ones. A
// common p95 would be that of the large requests, and much too long as the hedge delay of a small
// one.
type latencies struct {
	kind         Request
	small, large latency
}

// of returns the estimate for requests of this size.
func (l *latencies) of(bytes int) timing {
	if bytes <= smallMax {
		return timing{l.kind, &l.small}
	}
	return timing{l.kind, &l.large}
}

// timing identifies the estimate to which a request's duration is added.
type timing struct {
	kind Request
	*latency
}

// latency estimates the 95th percentile of the durations of recent requests.
type latency struct {
	mu      sync.Mutex
	samples []time.Duration // ring buffer with at most samplesMax elements
	next    int
}

func (l *latency) observe(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.samples) < samplesMax {
		l.samples = append(l.samples, d)
		return
	}
	l.samples[l.next] = d
	l.next = (l.next + 1) % samplesMax
}

// p95 returns the 95th percentile, or unknown while there are fewer than 8 samples.
func (l *latency) p95(unknown time.Duration) time.Duration {
	l.mu.Lock()
	s := slices.Clone(l.samples)
	l.mu.Unlock()
	if len(s) < 8 {
		return unknown
	}
	slices.Sort(s)
	return s[(len(s)*95+99)/100-1]
}

// longest returns the longest recent duration, or unknown if there is none.
func (l *latency) longest(unknown time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.samples) == 0 {
		return unknown
	}
	return slices.Max(l.samples)
}

func clamp(d, low, high time.Duration) time.Duration { return min(max(d, low), high) }
