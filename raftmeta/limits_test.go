package raftmeta

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
)

func TestLogThatCannotBeRead_StopsTheNodeWithoutTheAdviceToDeleteIt(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.logCacheBytes = -1 })
		s := c.session()
		f := c.follower()
		c.onStep(f.cfg.ID, "log.read", func() error { return syscall.ENOMEM })
		c.must(c.leader(), s.tx(s.create("a")))
		if err := c.stopped(f); !errors.Is(err, syscall.ENOMEM) || errors.Is(err, fs.ErrCorrupt) ||
			strings.Contains(err.Error(), "delete") {
			t.Errorf("stopped with %v", err)
		}
	})
}
