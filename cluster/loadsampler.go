package cluster

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"dfs/cluster/internal/endpoint"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	sampleInterval = time.Second
	// weight of one sample: half of a change is visible after about two seconds
	sampleGain = 0.3
)

// Sampler measures this machine's load once a second.
type Sampler struct {
	dir    string
	log    *slog.Logger
	gauges gauges
	cancel context.CancelFunc
	loop   sync.WaitGroup

	mu      sync.Mutex
	load    fs.Load
	sampled bool
	failed  bool // the last sample failed, which has been logged
}

// gauges are the functions that measure; tests replace them.
type gauges struct {
	// share of busy time since the last call, 0 … 1
	cpu    func(context.Context) (float64, error)
	memory func(context.Context) (float64, error)                      // share in use
	disk   func(context.Context, string) (total, free uint64, _ error) // bytes
}

// StartSampler starts measuring. dir is any directory on the disk whose space matters. The caller
// has to close the Sampler.
func StartSampler(dir string, log *slog.Logger) *Sampler {
	return startSampler(dir, log, systemGauges())
}

func startSampler(dir string, log *slog.Logger, g gauges) *Sampler {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Sampler{dir: dir, log: endpoint.Logger(log), gauges: g, cancel: cancel}
	s.loop.Go(func() { s.run(ctx) })
	return s
}

// Load returns the last measurement without blocking. CPU and Memory are smoothed. The caller fills
// in InFlight, ReadOnly and the space that storage reserves.
func (s *Sampler) Load() fs.Load {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.load
}

// Close stops measuring and waits for the goroutine.
func (s *Sampler) Close() error {
	s.cancel()
	s.loop.Wait()
	return nil
}

func (s *Sampler) run(ctx context.Context) {
	s.sample(ctx)
	retry.Every(ctx, sampleInterval, func() { s.sample(ctx) })
}

// sample takes one measurement. A value that cannot be measured keeps its previous reading.
func (s *Sampler) sample(ctx context.Context) {
	busy, cpuErr := s.gauges.cpu(ctx)
	used, memErr := s.gauges.memory(ctx)
	total, free, diskErr := s.gauges.disk(ctx, s.dir)
	s.mu.Lock()
	defer s.mu.Unlock()
	gain := sampleGain
	if !s.sampled {
		gain, s.sampled = 1, true
	}
	if cpuErr == nil {
		s.load.CPU += gain * (busy - s.load.CPU)
	}
	if memErr == nil {
		s.load.Memory += gain * (used - s.load.Memory)
	}
	if diskErr == nil {
		s.load.DiskTotalBytes, s.load.DiskFreeBytes = total, free
	}
	err := errors.Join(cpuErr, memErr, diskErr)
	if err != nil && !s.failed && ctx.Err() == nil {
		s.log.Warn("cannot measure this machine's load", "err", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	s.failed = err != nil
}
