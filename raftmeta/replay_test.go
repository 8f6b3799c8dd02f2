package raftmeta

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// After a crash, a node has an old state, and repeats the rest of its log.
func TestStatus_IsCatchingUpUntilTheLogIsReplayed(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s, id := c.session(), c.follower().cfg.ID
		stateDir, old := filepath.Join(c.node(id).cfg.Dir, "state"), filepath.Join(t.TempDir(), "state")
		c.converge()
		c.stop(id)
		must.Succeed(t, os.CopyFS(old, os.DirFS(stateDir)))
		c.start(id)
		c.must(c.leader(), s.tx(s.create("a")))
		c.converge()
		leader := c.leader().raft.Load()
		must.Succeed(t, leader.Barrier(0).Error())
		must.Happen(t, waitMax, "the log ends with an entry that is no command", func() bool {
			return c.node(id).raft.Load().CommitIndex() == leader.CommitIndex()
		})
		c.stop(id)
		must.Succeed(t, os.RemoveAll(stateDir), os.CopyFS(stateDir, os.DirFS(old)))

		proceed := make(chan struct{})
		c.onStep(id, "apply.before", func() error { <-proceed; return nil })
		n := c.start(id)
		must.Happen(t, waitMax, "the node learns what is committed", func() bool {
			status := must.Get(n.Status(c.ctx()))
			return status.Quorum && status.Commit > status.Applied
		})
		if status := must.Get(n.Status(c.ctx())); !status.CatchingUp() || status.Changed == 0 {
			t.Errorf("during the replay: %+v", status)
		}
		close(proceed)
		must.Happen(t, waitMax, "the node has caught up", func() bool { return !must.Get(n.Status(c.ctx())).CatchingUp() })
	})
}
