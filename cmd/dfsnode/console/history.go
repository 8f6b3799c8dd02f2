package console

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

const (
	sampleEvery = 10 * time.Second
	samplesMax  = int(time.Hour / sampleEvery)
)

// history is what all mounts together have done during the last hour, as the leader counts it.
type history struct {
	mu      sync.Mutex
	samples []sample
	before  map[fs.SessionID]fs.Activity // the counters at the last sample
	at      time.Time                    // of the last sample; zero: none yet
}

// sample is the activity of one period. All rates are per second.
type sample struct {
	Time       int64 // Unix time of its end, seconds
	Known      bool  // false: no leader replied, or none had replied before
	Ops        float64
	Read       float64 // bytes
	Written    float64 // bytes
	MeanMillis float64 // mean duration of an operation; 0 if there was none
}

// Record adds a sample every few seconds, until ctx ends.
func (c *Console) Record(ctx context.Context) {
	retry.Every(ctx, sampleEvery, func() {
		ctx, cancel := context.WithTimeout(ctx, examineMax)
		defer cancel()
		s, err := c.cfg.Leader(ctx)
		if err != nil {
			c.cfg.Logger.Debug("the history of the web console has a gap: no status", "err", err)
		}
		c.history.add(time.Now(), s)
	})
}

// add adds the activity since the last sample. s is nil if no node has replied.
func (h *history) add(now time.Time, s *fs.Status) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := sample{Time: now.Unix()}
	counters := map[fs.SessionID]fs.Activity{}
	if s != nil && s.Leader == s.Node && s.Quorum { // other nodes do not know what mounts do
		sum, seconds := fs.Activity{}, now.Sub(h.at).Seconds()
		for i := range s.Sessions {
			m := &s.Sessions[i]
			counters[m.ID] = m.Activity
			// A new leader has no counters of a mount until its next keepalive. Compared with zero, everything
			// that the mount has ever done would count as done now.
			if before := h.before[m.ID]; before != (fs.Activity{}) {
				if d, ok := m.Activity.Since(before); ok {
					sum.Ops, sum.BusyNanos = sum.Ops+d.Ops, sum.BusyNanos+d.BusyNanos
					sum.ReadBytes, sum.WriteBytes = sum.ReadBytes+d.ReadBytes, sum.WriteBytes+d.WriteBytes
				}
			}
		}
		if next.Known = h.before != nil && seconds > 0; next.Known {
			next.Ops = float64(sum.Ops) / seconds
			next.Read, next.Written = float64(sum.ReadBytes)/seconds, float64(sum.WriteBytes)/seconds
			next.MeanMillis = float64(sum.BusyNanos) / float64(max(sum.Ops, 1)) / 1e6
		}
		h.before, h.at = counters, now
	}
	if len(h.samples) == samplesMax {
		h.samples = slices.Delete(h.samples, 0, 1)
	}
	h.samples = append(h.samples, next)
}

func (c *Console) lastHour(context.Context) ([]sample, error) { return c.history.last(), nil }

// last returns the samples of the last hour, oldest first.
func (h *history) last() []sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]sample{}, h.samples...) // not nil: it must be [] in JSON
}
