package nodes

import (
	"os"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// Three nodes; n3 is off while files are written. n1 and n2 are killed, and n2's disk is lost. If
// n2 still had its vote, it would elect n3, which lacks the files.
func TestVoterWithALostDisk_ErasesNothing(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	m := c.Mount()
	n3.Kill()
	sums := rig.WriteFiles(m, 5)
	before := rig.DiskOf(t, c, n2)
	n1.Kill()
	n2.Kill()
	rig.Wipe(t, n2)
	n2.Start()
	n3.Restart()
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		for _, n := range []*harness.Node{n2, n3} {
			if s, err := c.Status(n); err == nil && s.Quorum {
				t.Fatalf("%s sees a quorum with the leader %s, although the only node with all data is down", n.Name, s.Leader)
			}
		}
	}
	n1.Restart()
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("after fsync the files were\n%snow they are\n%s", sums, got)
	}
	rig.IsWhole(t, c, n2, before) // n2 has its replicas again, so each of the other nodes may fail
	n1.Kill()
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("after n1 was killed, the files are\n%s", got)
	}
}

// Two processes get the same name. The one that is a member keeps running. The other one exits and
// says why.
func TestSecondNodeWithATakenName_IsTold(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	second := c.Add()
	second.Name = c.Follower().Name
	second.Start()
	if code := second.Wait(time.Minute); code == 0 {
		t.Error("the second process exits with code 0")
	}
	if !second.Logged("is alive at") || !second.Logged("another --name") {
		t.Errorf("the log does not say what to do:\n%s", second.Tail(5))
	}
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, second, 3) }) // a busy node may be a suspect
}

// The old disk was not broken: its node is started again after a new data directory has replaced
// it.
func TestReplacedDirectoryThatComesBack_IsTold(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	n := c.Follower()
	before := rig.DiskOf(t, c, n)
	n.Kill()
	kept := n.Data + ".kept"
	if err := os.Rename(n.Data, kept); err != nil {
		t.Fatal(err)
	}
	n.Start()
	must.Eventually(t, time.Minute, func() error { return rig.IsReplaced(c, n, before) })
	old := c.Add()
	old.Name, old.Data = n.Name, kept
	old.Start()
	old.Wait(time.Minute)
	if !old.Logged("is alive at") || !old.Logged("keep this directory") {
		t.Errorf("the log of the old node does not say what to do:\n%s", old.Tail(5))
	}
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, n, 3) }) // a busy node may be a suspect
}

// In Raft's configuration, nodes of the oldest release have ids without a directory. Replacing
// their disks must work, too.
func TestUpgradedCluster_ReplacesADisk(t *testing.T) {
	harness.Parallel(t)
	c := harness.Releases[0].StartCluster(t, 3, nil)
	c.UpgradeCold()
	sums := rig.WriteFiles(c.Mount(), 3)
	n := c.Follower()
	before := rig.DiskOf(t, c, n)
	n.Kill()
	rig.Wipe(t, n)
	n.Start()
	rig.IsWhole(t, c, n, before)
	c.Leader().Kill()
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("after fsync the files were\n%snow they are\n%s", sums, got)
	}
}
