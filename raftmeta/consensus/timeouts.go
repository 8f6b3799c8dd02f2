package consensus

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft is a running hashicorp/raft.
type Raft struct {
	*raft.Raft
	shutdown  func() raft.Future
	reloading sync.Mutex // held while the configuration is changed
}

// NewRaft returns the Raft for a library's one.
func NewRaft(r *raft.Raft) *Raft { return &Raft{Raft: r, shutdown: sync.OnceValue(r.Shutdown)} }

// Shutdown begins to stop Raft. It may be called repeatedly, and returns the same future each time.
func (r *Raft) Shutdown() raft.Future { return r.shutdown() }

// Reload changes a part of the configuration of the running Raft.
func (r *Raft) Reload(change func(*raft.ReloadableConfig)) error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	rc := r.ReloadableConfig()
	change(&rc)
	if err := r.ReloadConfig(rc); err != nil {
		return fmt.Errorf("change Raft's configuration: %w", err)
	}
	return nil
}

// setTimeouts adds extra to the time-out after which a follower gives up its leader, and to that of
// an election round. On the leader of the present term, HeartbeatTimeout stays as configured: Raft
// derives from it how often it sends heartbeats, and how soon it stands again after stepping down.
func (r *Raft) setTimeouts(t *Timings, extra time.Duration, led bool) error {
	return r.Reload(func(rc *raft.ReloadableConfig) {
		rc.HeartbeatTimeout, rc.ElectionTimeout = t.Heartbeat+extra, t.Election+extra
		if led {
			rc.HeartbeatTimeout = t.Heartbeat
		}
	})
}

// checkLeader makes a follower check now whether it has heard from its leader within the time-out.
// Raft does this whenever the time-out becomes shorter. So the time-out is increased by a
// nanosecond and decreased again.
func (r *Raft) checkLeader() error {
	for _, by := range []time.Duration{+time.Nanosecond, -time.Nanosecond} {
		if err := r.Reload(func(rc *raft.ReloadableConfig) {
			rc.HeartbeatTimeout += by
			rc.ElectionTimeout += by // must not be less than HeartbeatTimeout
		}); err != nil {
			return err
		}
	}
	return nil
}

// checkSpread is the part of the time-out (1/checkSpread) within which the followers of a leader
// check at random whether it is silent. So two of them rarely check at the same moment.
const checkSpread = 4

// watchLeader adapts Raft's time-outs to the measured delays, and makes a follower check whether its
// leader is silent as soon as the time-out has passed. It returns when the Adapter's context ends.
// See DESIGN.md, "Elections".
func (a *Adapter) watchLeader() {
	var extra time.Duration
	var ledTerm uint64 // the last term in which this node has led
	spread := rand.Float64() / checkSpread
	for a.ctx.Err() == nil {
		r, pause := a.cfg.Raft(), a.cfg.Timings.Heartbeat/2
		if now := a.delays.extra(); now != extra {
			a.logTimeouts(extra, now)
			extra = now
		}
		term, role := r.CurrentTerm(), r.State()
		if role == raft.Leader {
			ledTerm = term
		}
		if err := r.setTimeouts(&a.cfg.Timings, extra, term == ledTerm); err != nil {
			a.cfg.Logger.Warn("cannot change Raft's time-outs", "err", err)
		}
		if leader, _ := r.LeaderWithID(); leader != "" && role == raft.Follower {
			timeout := time.Duration(float64(a.cfg.Timings.Heartbeat+extra) * (1 + spread))
			if left := timeout - time.Since(a.heardLeader(r)); left > 0 {
				pause = min(pause, left)
			} else if err := r.checkLeader(); err != nil {
				a.cfg.Logger.Warn("cannot make Raft check whether its leader is silent", "err", err)
			}
		} else {
			spread = rand.Float64() / checkSpread
		}
		a.delays.sleep(a.ctx, pause)
	}
}

// logTimeouts logs that the time-outs begin to differ from the configured ones, or end to do so.
func (a *Adapter) logTimeouts(before, now time.Duration) {
	configured := a.cfg.Timings.Heartbeat
	switch {
	case before == 0:
		a.cfg.Logger.Warn("heartbeats or timers are late, because this machine or another node's is busy: "+
			"a silent leader is replaced later than usual", "after", (configured + now).String(),
			"usually", configured.String())
	case now == 0:
		a.cfg.Logger.Info("heartbeats and timers are on time again: a silent leader is replaced as soon as usual",
			"after", configured.String())
	}
}

// heardLeader returns when this node last heard from its leader. This includes its last promise,
// because the node cannot vote before that has ended.
func (a *Adapter) heardLeader(r *Raft) time.Time {
	last := r.LastContact()
	if p := a.voter.promised.Load(); p != nil && p.at.After(last) {
		return p.at
	}
	return last
}

// Await waits for a future of Raft, or until ctx ends. When Raft is shut down, it never completes
// some of its futures. The goroutine that waits for such a future remains until the process ends.
func Await(ctx context.Context, future raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- future.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		select {
		case err := <-done:
			return err
		default:
			return context.Cause(ctx)
		}
	}
}
