package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// All remaining followers must notice that their leader is silent before one of them can be elected.
// Raft checks so rarely that every second election would take more than two time-outs.
func TestWatchLeader_FollowersNoticeASilentLeaderInTime(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const heartbeat = 2 * time.Second
		c := newCluster(t, 3, heartbeat)
		for range 4 {
			old := c.leader()
			c.setCut(old, true)
			began := time.Now()
			must.Happen(t, waitMax, "another member leads", func() bool {
				for _, m := range c.members {
					if m != old && m.raft.Load().State() == raft.Leader {
						return true
					}
				}
				return false
			})
			took := time.Since(began)
			t.Logf("elected after %v", took)
			timeout := heartbeat
			for _, m := range c.members { // on a busy machine the members wait longer
				timeout = max(timeout, heartbeat+m.delays.extra())
			}
			if most := timeout + timeout/checkSpread + heartbeat/4; took > most {
				t.Errorf("elected %v after the leader was cut off, later than %v", took, most)
			}
			c.setCut(old, false)
			must.Happen(t, waitMax, "the old leader follows", func() bool {
				_, id := old.raft.Load().LeaderWithID()
				return id != "" && id != old.id
			})
		}
	})
}
