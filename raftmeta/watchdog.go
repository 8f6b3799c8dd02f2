package raftmeta

import (
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// watchDisk stops the node if the disk hangs. Raft goes on leading then, because its heartbeats do
// not use the disk. This goroutine must not use the disk either: it would hang as well.
func (n *Node) watchDisk() {
	period := max(n.cfg.Timings.DiskHang/10, 10*time.Millisecond)
	w, last := diskWatch{longest: 2 * period}, time.Now()
	retry.Every(n.ctx, period, func() {
		now := time.Now()
		pending := max(n.store.Log.PendingWrite(), n.store.State.PendingRead())
		if d := w.observe(now.Sub(last), pending); d > n.cfg.Timings.DiskHang {
			n.fail(fmt.Errorf("the disk has not completed a write to the log, or a read of the state, for %v: %w",
				d.Round(time.Second), fs.ErrTimeout))
		}
		last = now
	})
}

// diskWatch measures for how long the disk has not completed an operation. It does not count the
// time in which this process was stopped itself (SIGSTOP, a suspended virtual machine): the disk may
// have completed the operation long ago.
type diskWatch struct {
	longest time.Duration // the most that counts between two observations
	hung    time.Duration
}

// observe is called regularly, with the time since the last call and the age of the oldest
// operation that is not complete. It returns for how long that operation has hung.
func (w *diskWatch) observe(passed, pending time.Duration) time.Duration {
	w.hung = min(pending, w.hung+min(passed, w.longest))
	return w.hung
}
