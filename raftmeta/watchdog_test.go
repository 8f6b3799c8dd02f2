package raftmeta

import (
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
)

func TestHungDisk_StopsTheNode(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.Timings.DiskHang = 300 * time.Millisecond })
		s := c.session()
		old := c.leader()
		release := make(chan struct{})
		c.onStep(old.cfg.ID, "log.write", func() error { <-release; return nil })
		defer close(release)
		done := make(chan error, 1)
		tx := s.tx(s.create("a"))
		go func() {
			_, err := old.Commit(c.ctx(), tx)
			done <- err
		}()
		awaitDiskFailure(t, old)
		if err := <-done; !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("the commit that hung: %v", err)
		}
		c.setCut(old.cfg.ID, true) // what the end of the process would do
		if r := c.retry(tx); r.Err != fs.CodeOK {
			t.Errorf("the commit, sent again: %v", r.Err)
		}
	})
}

// The node reads its tables from time to time.
func TestHungDisk_StopsTheNodeAlthoughOnlyReadsHang(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.Timings.DiskHang, cfg.scrubPause = 300*time.Millisecond, 10*time.Millisecond })
		c.session()
		c.stop("n1") // which writes the first table
		release := make(chan struct{})
		defer close(release)
		c.onStep("n1", "state.read", func() error { <-release; return nil })
		awaitDiskFailure(t, c.start("n1"))
	})
}

func awaitDiskFailure(t *testing.T, n *Node) {
	t.Helper()
	select {
	case err := <-n.Failed():
		if !strings.Contains(err.Error(), "disk") {
			t.Errorf("stopped with %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("a leader with a hung disk goes on leading")
	}
}

func TestDiskWatch_DoesNotCountTheTimeInWhichTheProcessWasStopped(t *testing.T) {
	w := diskWatch{longest: 2 * time.Second}
	for _, step := range []struct{ passed, pending, want time.Duration }{
		{time.Second, 0, 0},
		{time.Second, 500 * time.Millisecond, 500 * time.Millisecond},
		{time.Hour, time.Hour, 2500 * time.Millisecond}, // stopped for an hour during a write
		{time.Second, time.Hour + time.Second, 3500 * time.Millisecond},
		{time.Second, 100 * time.Millisecond, 100 * time.Millisecond}, // the next write
	} {
		if got := w.observe(step.passed, step.pending); got != step.want {
			t.Errorf("after %v more, with an operation that is %v old: hung for %v, want %v", step.passed,
				step.pending, got, step.want)
		}
	}
}
