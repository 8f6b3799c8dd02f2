package inprocess

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// The leader records the removal of a node, and dies before it has removed the node from Raft's
// configuration. Both nodes are still needed for a quorum. So the removed node must keep running
// until it is out of the configuration.
func TestLeaderLostDuringARemoval_RemovedNodeRunsUntilItIsOutOfRaft(t *testing.T) {
	t.Parallel()
	l := harness.StartLocal(t, 2)
	c := l.Client("c")
	mustPut(t, c, "f", content(1, fileSize))
	leader := l.Leader()
	removed := l.Nodes[0]
	if removed == leader {
		removed = l.Nodes[1]
	}
	for _, x := range l.Nodes {
		x.Faults.On("remove.server.before", func() error { return errors.New("injected fault") })
	}
	if err := leader.Remove(removed, true); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if removed.Ended() {
			t.Fatal("the removed node has stopped, although its vote is still needed")
		}
	}
	leader.Crash()
	removed.Faults.Clear()
	leader.Restart()
	must.Eventually(t, time.Minute, func() error {
		s, err := leader.Status()
		switch {
		case err != nil:
			return err
		case !s.Quorum || s.Leader != fs.NodeID(leader.Name):
			return errors.New("the remaining node is not the leader yet")
		case !removed.Ended():
			return errors.New("the removed node is still running")
		}
		return nil
	})
	mustPut(t, c, "f", content(2, fileSize))
}
