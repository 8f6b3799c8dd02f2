package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
)

// wipe deletes the data directory of a node that has exited, as if its disk had been replaced.
func wipe(t testing.TB, n *harness.Node) {
	t.Helper()
	if err := os.RemoveAll(n.Data); err != nil {
		t.Fatal(err)
	}
}

// writeFiles writes files to a mount, fsyncs them and their directory, and returns their checksums.
func writeFiles(m *harness.Mount, files int) string {
	return m.Sh(time.Minute, fmt.Sprintf(`for i in $(seq %d); do head -c 100000 /dev/urandom >f$i; sync f$i; done; sync .; sha256sum f*`, files))
}

// votes returns an error unless the node is a voter, and the cluster has the given number of
// voters, all of them alive.
func votes(c *harness.Cluster, n *harness.Node, voters int) error {
	s, err := c.Status(c.Leader())
	if err != nil {
		return err
	}
	if all, alive := s.Electorate(); all != voters || alive != voters {
		return fmt.Errorf("%d of %d voters are alive, want %d", alive, all, voters)
	}
	for i := range s.Nodes {
		if s.Nodes[i].ID == fs.NodeID(n.Name) && s.Nodes[i].Voter {
			return nil
		}
	}
	return fmt.Errorf("%s is not a voter", n.Name)
}

// Three nodes; n3 is off while files are written. n1 and n2 are killed, and n2's disk is lost. If
// n2 still had its vote, it would elect n3, which lacks the files.
func TestVoterWithALostDisk_ErasesNothing(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	m := c.Mount()
	n3.Kill()
	sums := writeFiles(m, 5)
	before := diskOf(t, c, n2)
	n1.Kill()
	n2.Kill()
	wipe(t, n2)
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
	whole(t, c, n2, before) // n2 has its replicas again, so each of the other nodes may fail
	n1.Kill()
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("after n1 was killed, the files are\n%s", got)
	}
}

// disk describes a node's disk before it is replaced.
type disk struct {
	directory string // identity of the data directory; empty if the previous version created it
	commit    uint64 // last log entry with blobs that the node may have lost
}

// diskOf asks the leader about a node's disk. The node must be alive.
func diskOf(t testing.TB, c *harness.Cluster, n *harness.Node) disk {
	t.Helper()
	s, err := c.Status(c.Leader())
	if err != nil {
		t.Fatal(err)
	}
	return disk{directoryOf(s, n), s.Commit}
}

func directoryOf(s *fs.Status, n *harness.Node) string {
	for i := range s.Nodes {
		if s.Nodes[i].ID == fs.NodeID(n.Name) {
			return s.Nodes[i].Directory
		}
	}
	return ""
}

// replaced returns an error unless the node votes with a new data directory.
func replaced(c *harness.Cluster, n *harness.Node, before disk) error {
	s, err := c.Status(c.Leader())
	if err != nil {
		return err
	}
	if now := directoryOf(s, n); now == before.directory {
		return fmt.Errorf("the leader still has the old directory of %s: %q", n.Name, now)
	}
	return votes(c, n, len(c.Nodes))
}

// whole waits until a node with a replaced disk votes again, and has all replicas that it had
// before.
func whole(t testing.TB, c *harness.Cluster, n *harness.Node, before disk) {
	t.Helper()
	harness.Eventually(t, time.Minute, func() error { return replaced(c, n, before) })
	harness.Eventually(t, 3*time.Minute, func() error {
		s, err := c.Status(n)
		if err == nil && s.Upkeep.Whole < before.commit {
			err = fmt.Errorf("%s had all its replicas as of log entry %d, want %d; %d are missing", n.Name,
				s.Upkeep.Whole, before.commit, s.Upkeep.Missing)
		}
		return err
	})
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
	harness.Eventually(t, time.Minute, func() error { return votes(c, second, 3) }) // a busy node may be a suspect
}

// The old disk was not broken: its node is started again after a new data directory has replaced
// it.
func TestReplacedDirectoryThatComesBack_IsTold(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	n := c.Follower()
	before := diskOf(t, c, n)
	n.Kill()
	kept := n.Data + ".kept"
	if err := os.Rename(n.Data, kept); err != nil {
		t.Fatal(err)
	}
	n.Start()
	harness.Eventually(t, time.Minute, func() error { return replaced(c, n, before) })
	old := c.Add()
	old.Name, old.Data = n.Name, kept
	old.Start()
	old.Wait(time.Minute)
	if !old.Logged("is alive at") || !old.Logged("keep this directory") {
		t.Errorf("the log of the old node does not say what to do:\n%s", old.Tail(5))
	}
	harness.Eventually(t, time.Minute, func() error { return votes(c, n, 3) }) // a busy node may be a suspect
}

// In Raft's configuration, nodes of the previous version have ids without a directory. Replacing
// their disks must work, too.
func TestUpgradedCluster_ReplacesADisk(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartPreviousCluster(t, 3)
	for _, n := range c.Nodes {
		n.Upgrade()
		c.WaitFormed(3)
	}
	sums := writeFiles(c.Mount(), 3)
	n := c.Follower()
	before := diskOf(t, c, n)
	n.Kill()
	wipe(t, n)
	n.Start()
	whole(t, c, n, before)
	c.Leader().Kill()
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("after fsync the files were\n%snow they are\n%s", sums, got)
	}
}
