package raftmeta

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// A leader sends entries to its followers while it still writes them to its own disk. Raft then
// counts the leader as one of the majority too early. So the effect must stay invisible until the
// leader has synced the entries: if it lost power before, another leader could be elected without
// them.
func TestLeaderWithSlowDisk_SendsEntriesButNobodyAppliesThemBeforeItHasSynced(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.converge()
		l := c.leader()
		before, _ := l.progress.Now()
		release := make(chan struct{})
		c.onStep(l.cfg.ID, "log.write", func() error { <-release; return nil })
		done := make(chan error, 1)
		go func() {
			r, err := l.Commit(t.Context(), s.tx(s.create("x")))
			if err == nil && r.Err != fs.CodeOK {
				err = fs.FromCode(r.Err)
			}
			done <- err
		}()
		must.Happen(c.t, waitMax, "Raft takes the entry for committed, because a follower has synced it", func() bool {
			return l.raft.Load().CommitIndex() > before
		})
		time.Sleep(20 * fast.Commit) // the leader tells its followers the commit index every fast.Commit
		for _, id := range c.ids() {
			if now, _ := c.node(id).progress.Now(); now != before {
				t.Errorf("%s has applied entry %d, which the leader has not synced", id, now)
			}
		}
		if len(done) > 0 {
			t.Error("the transaction was answered before the leader had synced it")
		}
		close(release)
		if err := <-done; err != nil {
			t.Error(err)
		}
		c.converge()
	})
}
