package consensus

import (
	"context"
	"sync"
	"time"

	"dfs/fs/retry"
)

// delays measures how late this process's timers fire, and how late heartbeats and their replies
// arrive. On a busy machine that is up to some seconds, and a silent node is not dead. So Raft's
// time-outs grow with the worst recent delay. See DESIGN.md, "Busy machines".
type delays struct {
	heartbeat time.Duration // Timings.Heartbeat

	mu    sync.Mutex
	worst [2]time.Duration // in the current period, and in the one before
	began time.Time        // of the current period
}

const (
	delayPeriod  = 30 * time.Second // a delay counts for one to two periods
	delayFactor  = 4                // a time-out is at least this many times the worst delay
	timeoutMax   = 5                // times Timings.Heartbeat: the limit, so that a dead leader is replaced
	timeoutSteps = 4                // per Timings.Heartbeat: time-outs grow in steps, so that they change rarely
)

func newDelays(heartbeat time.Duration) *delays {
	return &delays{heartbeat: heartbeat, began: time.Now()}
}

// add records a delay. One that is longer than every time-out is ignored: a process was stopped, or a
// machine suspended, and that says nothing about the next message.
func (d *delays) add(late time.Duration) {
	if late > timeoutMax*d.heartbeat {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checkPeriod()
	d.worst[0] = max(d.worst[0], late)
}

// checkPeriod begins a new period if the current one has ended. The caller holds mu.
func (d *delays) checkPeriod() {
	switch past := time.Since(d.began); {
	case past >= 2*delayPeriod:
		d.worst, d.began = [2]time.Duration{}, time.Now()
	case past >= delayPeriod:
		d.worst, d.began = [2]time.Duration{0, d.worst[0]}, time.Now()
	}
}

// extra returns the time to add to Raft's configured time-outs. It is 0 unless delays come near to
// them.
func (d *delays) extra() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checkPeriod()
	step := d.heartbeat / timeoutSteps
	least := (delayFactor*max(d.worst[0], d.worst[1]) + step - 1) / step * step
	return min(max(least-d.heartbeat, 0), (timeoutMax-1)*d.heartbeat)
}

// silence returns how long another node may be silent and still count as alive.
func (d *delays) silence() time.Duration { return 2*d.heartbeat + d.extra() }

// sleep waits for a pause, or until ctx ends. It records how late the timer fires.
func (d *delays) sleep(ctx context.Context, pause time.Duration) {
	if began := time.Now(); retry.Sleep(ctx, pause) == nil {
		d.add(time.Since(began) - pause)
	}
}
