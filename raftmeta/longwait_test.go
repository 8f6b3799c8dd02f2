package raftmeta

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

func TestLargeCommits_OnlyOneWaitsLongForAFlush(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := shortSessions(t, 1, time.Minute, func(cfg *Config) { cfg.Timings.Operation = time.Minute })
		holder, a, b, leader := c.mount(), c.mount(), c.mount(), c.leader()
		file := a.create("f")
		c.must(leader, a.tx(file))
		holder.hold(fs.LeaseExclusive, file.Ino)
		write := &fs.Write{Ino: file.Ino, Time: 1, Extents: []fs.Extent{{Len: 600 << 10, Data: make([]byte, 600<<10)}}}
		first, second := make(chan error, 1), b.tx(write)
		go func() {
			_, err := leader.Commit(c.ctx(), a.tx(write))
			first <- err
		}()
		recall, began := holder.recalled(file.Ino), time.Now()
		if _, err := leader.Commit(c.ctx(), second); !errors.Is(err, fs.ErrUnavailable) || time.Since(began) > 2*time.Second {
			t.Errorf("the second commit: %v after %v", err, time.Since(began))
		}
		holder.beat(holder.ack(recall))
		must.Do(<-first)
		c.must(leader, second)
	})
}
