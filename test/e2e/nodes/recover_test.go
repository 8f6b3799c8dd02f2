package nodes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// TestRecover_TheClusterContinuesWithTheNodesThatAreLeft kills three of five nodes, recovers the
// cluster from the other two, and then starts the three again, with their old data. Together they have a
// majority of the old cluster, and must not continue it.
func TestRecover_TheClusterContinuesWithTheNodesThatAreLeft(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 5, "--replicas", "5")
	m := c.Mount()
	sums := rig.WriteFiles(m, 5)
	leader := c.Leader()
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, leader, 5) })
	c.WaitSettled(time.Minute)
	followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *harness.Node) bool { return n == leader })
	lost, addrs := append(followers[2:], leader), followers[0].RPC+","+followers[1].RPC
	for _, n := range lost {
		n.Kill()
	}

	must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, addrs, 0, []string{"NO QUORUM"}, "status") })
	if err := rig.Dfs(c, addrs, 0, []string{"2 of 5 voters answer", "can continue from node n", "Nothing was changed"},
		"recover"); err != nil {
		t.Error(err)
	}
	if err := rig.Dfs(c, addrs, 0, []string{"The cluster works again"}, "recover", "--accept-loss"); err != nil {
		t.Fatal(err)
	}
	m.Sh(time.Minute, "echo more > after && sync after")
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files were\n%snow they are\n%s", sums, got)
	}
	if err := rig.Dfs(c, addrs, 0, []string{"nothing to recover"}, "recover", "--accept-loss"); err != nil {
		t.Error(err)
	}

	for _, n := range lost {
		n.Restart()
	}
	// These nodes have no metadata yet when they answer first.
	must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, lost[0].RPC, 0, []string{"no problems"}, "fsck") })
	c.WaitFormed(5)
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, c.Leader(), 5) })
	if got := c.Mount().Sh(time.Minute, "cat after; sha256sum f*"); got != "more\n"+sums {
		t.Errorf("after the others have returned: %s", got)
	}
	m.Sh(time.Minute, "echo again > again && sync again")
}

// TestRecover_CanBeUndone uses the commands of docs/disaster-recovery.md.
func TestRecover_CanBeUndone(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	rig.WriteFiles(m, 5)
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, c.Leader(), 3) })
	c.WaitSettled(time.Minute)
	minority, majority := c.Nodes[0], c.Nodes[1:]
	minority.Kill()
	sums := m.Sh(time.Minute, "head -c 1M /dev/urandom >flater; sync flater; sha256sum f*")
	m.Unmount()
	for _, n := range majority {
		n.Kill()
	}

	minority.Restart()
	must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, minority.RPC, 0, []string{"NO QUORUM"}, "status") })
	must.Succeed(t, rig.Dfs(c, minority.RPC, 0, []string{"The cluster works again"}, "recover", "--accept-loss"))
	for _, n := range majority {
		n.Restart()
	}
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, c.Leader(), 3) })

	for _, n := range c.Nodes {
		n.Stop(time.Minute)
	}
	harness.Shell(t, time.Minute, minority.Data, "mv meta meta.undone")
	for _, n := range majority {
		harness.Shell(t, time.Minute, n.Data, "mv meta meta.undone && mv meta.undone/before-* meta")
	}
	for _, n := range c.Nodes {
		n.Restart()
	}
	must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, majority[0].RPC, 0, []string{"no problems"}, "fsck") })
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, c.Leader(), 3) })
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files were\n%snow they are\n%s", sums, got)
	}
}

// TestRecover_StorageNodesGoOnAndKeepTheirBlobs loses two of the three nodes with metadata, with their disks,
// and the third one does not know the last file. The nodes without metadata have copies of it, and keep them
// until the operator has deleted what they have set aside.
func TestRecover_StorageNodesGoOnAndKeepTheirBlobs(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--min-replicas", "3", "--garbage-grace", "1s", "--sweep-interval", "1s")
	survivor, lost := c.Nodes[0], c.Nodes[1:3]
	for range 2 {
		n := c.Add()
		n.Flags = []string{"--metadata", "no"}
		n.Start()
	}
	storing := c.Nodes[3:]
	c.WaitFormed(5)
	for _, n := range storing {
		waitMetadata(t, c, n, false)
	}
	m := c.Mount()
	sums := rig.WriteFiles(m, 5)
	c.WaitSettled(time.Minute)
	survivor.Kill()
	m.Sh(time.Minute, "head -c 40M /dev/urandom > missed; sync missed .")
	m.Unmount()
	// For the survivor the mount is only away, so staged copies would stay without being counted.
	must.Eventually(t, time.Minute, c.NothingStaged)
	for _, n := range lost {
		n.Kill()
		rig.Wipe(t, n)
	}

	survivor.Restart()
	addrs := survivor.RPC + "," + storing[0].RPC
	must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, survivor.RPC, 0, []string{"NO QUORUM", "voter"}, "status") })
	if err := rig.Dfs(c, addrs, 0, []string{"1 of 3 voters answer", "The cluster works again"}, "recover",
		"--accept-loss"); err != nil {
		t.Fatal(err)
	}
	all := c.Nodes
	c.Nodes = storing[1:] // the mount knows only this node
	after := c.Mount()
	c.Nodes = all
	if got := after.Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files were\n%snow they are\n%s", sums, got)
	}
	after.Sh(time.Minute, "echo more > after && sync after")

	unlisted := func(want bool) {
		t.Helper()
		must.Eventually(t, time.Minute, func() error {
			for _, n := range storing {
				s, err := c.Status(n)
				if err != nil {
					return err
				}
				if s.Upkeep.Whole == 0 || s.Upkeep.Unknown > 0 != want {
					return fmt.Errorf("%s has %d blobs that the metadata does not list, after an inspection of all up to entry %d", n.Name, s.Upkeep.Unknown, s.Upkeep.Whole)
				}
			}
			return nil
		})
	}
	unlisted(true)
	for _, n := range storing {
		n.Stop(time.Minute)
		n.Restart()
	}
	unlisted(true)
	for _, n := range storing {
		n.Stop(time.Minute)
		old, err := filepath.Glob(filepath.Join(n.Data, "meta", "before-*"))
		if err != nil || len(old) != 1 {
			t.Fatalf("%s has set aside %v, %v", n.Name, old, err)
		}
		if err := os.RemoveAll(old[0]); err != nil {
			t.Fatal(err)
		}
		n.Restart()
	}
	unlisted(false)
	if got := c.Mount().Sh(time.Minute, "cat after; sha256sum f*"); got != "more\n"+sums {
		t.Errorf("at the end the files are\n%s", got)
	}
}
