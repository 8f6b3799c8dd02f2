package nodes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func killNodes(c *harness.Cluster) {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// waitAddresses waits until the cluster has recorded the present addresses of all nodes.
func waitAddresses(t *testing.T, c *harness.Cluster) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error {
		s, err := c.Status()
		if err != nil {
			return err
		}
		if !s.Quorum {
			return errors.New("no quorum")
		}
		for _, n := range s.Nodes {
			if want := c.Node(string(n.ID)).RPC; n.Addr != want {
				return fmt.Errorf("%s is recorded at %s, and listens at %s", n.ID, n.Addr, want)
			}
		}
		return nil
	})
}

func TestNewAddresses_TheNodesFindEachOther(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--no-read-lease")
	m := c.Mount()
	sums := rig.WriteFiles(m, 3)
	m.Unmount()
	for _, change := range []func(){
		func() {
			for _, n := range c.Nodes {
				n.Move()
			}
		},
		func() { // each gets the address of another one
			c.Nodes[0].SwapAddresses(c.Nodes[1])
			c.Nodes[1].SwapAddresses(c.Nodes[2])
		},
	} {
		killNodes(c)
		change()
		for _, n := range c.Nodes {
			n.Restart()
		}
		waitAddresses(t, c)
		m := c.Mount()
		if got := m.Sh(time.Minute, "echo more > after; sync after; sha256sum f*"); got != sums {
			t.Errorf("the files were\n%snow they are\n%s", sums, got)
		}
		m.Unmount()
	}
}

func TestClone_IsRefusedWhileItsOriginalRuns(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	storing := c.Add()
	storing.Flags = []string{"--metadata", "no"}
	storing.Start()
	c.WaitFormed(4)
	waitMetadata(t, c, storing, false)
	for _, n := range []*harness.Node{c.Follower(), storing} {
		n.Stop(time.Minute)
		clone := n.Clone()
		n.Restart()
		c.WaitFormed(4)
		clone.Restart()
		if code := clone.Wait(time.Minute); code != 1 || !clone.Logged("has a copy of its data directory") {
			t.Fatalf("the clone of %s has ended with code %d:\n%s", n.Name, code, clone.Tail(10))
		}
		if err := rig.Dfs(c, c.Addrs(), 1, []string{"NODE " + n.Name + " WAS CLONED", clone.RPC}, "doctor"); err != nil {
			t.Error(err)
		}
		waitAddresses(t, c)
		if !n.Alive() {
			t.Fatalf("the original has ended:\n%s", n.Tail(10))
		}
	}
}

// A snapshot of a virtual machine's disk is rolled back while the only other node with the last
// files is down.
func TestDroppedChanges_DoctorTellsAndTheOperatorGetsThemBack(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	n2.Stop(time.Minute)
	old := n2.Clone()
	n2.Restart()
	c.WaitFormed(3)
	n3.Kill()
	m := c.Mount()
	sums := rig.WriteFiles(m, 3)
	m.Unmount()
	n1.Kill()
	n2.Kill()
	// Without its origin, the node cannot tell that the directory is a copy.
	if err := errors.Join(os.RemoveAll(n2.Data), os.Rename(old.Data, n2.Data),
		os.Truncate(filepath.Join(n2.Data, "meta", "wal", "mark"), 12)); err != nil {
		t.Fatal(err)
	}
	for range 4 { // each time the term rises, until it is higher than that of n1
		n2.Restart()
		n3.Restart()
		must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, n2.RPC, 0, nil, "snapshot", "ls") })
		n2.Kill()
		n3.Kill()
	}
	n2.Restart()
	n3.Restart()
	must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, n2.RPC, 0, nil, "snapshot", "ls") })

	n1.Restart()
	if code := n1.Wait(time.Minute); code != 1 || !n1.Logged("keep its data directory") {
		t.Fatalf("n1 has ended with code %d:\n%s", code, n1.Tail(10))
	}
	n2.Kill()
	n3.Kill()
	n2.Restart()
	n3.Restart()
	must.Eventually(t, time.Minute, func() error {
		return rig.Dfs(c, n2.RPC, 1, []string{"SYNCED CHANGES WERE DROPPED: node n1"}, "doctor")
	})

	r := harness.Command{Argv: []string{harness.Program(t, "dfsnode"), "--dir", n1.Data, "--sole-voter"}}.Exec()
	if err := r.Failure(); err != nil || !strings.Contains(r.Out, "Missing: all changes since 2") {
		t.Fatalf("%v: %s", err, r.Out)
	}
	n1.Restart()
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, n1, 3) })
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files were\n%snow they are\n%s", sums, got)
	}
}

// Each node's log then names the addresses of the other cluster's nodes, which have the same names.
func TestTwoClusters_StayApartWhenTheyExchangeTheirAddresses(t *testing.T) {
	harness.Parallel(t)
	clusters := []*harness.Cluster{harness.StartCluster(t, 3), harness.StartCluster(t, 3)}
	var sums []string
	for _, c := range clusters {
		m := c.Mount()
		sums = append(sums, rig.WriteFiles(m, 3))
		m.Unmount()
		killNodes(c)
	}
	for i, n := range clusters[0].Nodes {
		n.SwapAddresses(clusters[1].Nodes[i])
	}
	for _, c := range clusters {
		for _, n := range c.Nodes {
			n.Restart()
		}
	}
	for i, c := range clusters {
		waitAddresses(t, c)
		if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums[i] {
			t.Errorf("the files were\n%snow they are\n%s", sums[i], got)
		}
		must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, c.Addrs(), 0, []string{"no problems"}, "fsck") })
	}
}

// The nodes of both clusters have the same name, and their blobs the same ids.
func TestBlobsOfAnotherCluster_AreNeitherUsedNorDeleted(t *testing.T) {
	harness.Parallel(t)
	own, other := harness.StartCluster(t, 1, "--garbage-grace", "0s"), harness.StartCluster(t, 1)
	n, foreign := own.Nodes[0], other.Nodes[0]
	m := other.Mount()
	sums := rig.WriteFiles(m, 3)
	m.Unmount()
	foreign.Stop(time.Minute)
	rename := func(from, to string) {
		t.Helper()
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}

	n.Stop(time.Minute)
	n.Flags = []string{"--store", foreign.Data}
	n.Restart()
	rig.AwaitDisk(t, own, n, foreign.Data, "is refused", func(d fs.DiskStatus) bool {
		return d.State == fs.DiskFailed && strings.Contains(d.Error, "cluster")
	})
	n.Stop(time.Minute)
	n.Flags = nil

	blobs, foreignBlobs := filepath.Join(n.Data, "blobs"), filepath.Join(foreign.Data, "blobs")
	rename(blobs, blobs+".own")
	rename(foreignBlobs, blobs)
	n.Restart()
	if code := n.Wait(time.Minute); code != 1 || !n.Logged("belongs to cluster") {
		t.Errorf("with the blobs of another cluster the node has ended with code %d:\n%s", code, n.Tail(5))
	}

	rename(filepath.Join(n.Data, "meta"), filepath.Join(n.Data, "meta.own"))
	n.Restart()
	must.Eventually(t, time.Minute, func() error {
		if !n.Logged("it forms no new cluster") {
			return errors.New("without metadata the node does not wait for the cluster of its blobs")
		}
		return rig.Dfs(own, n.RPC, 1, []string{"belongs to no cluster"}, "doctor")
	})
	n.Stop(time.Minute)

	rename(blobs, foreignBlobs)
	foreign.Restart()
	if got := other.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files were\n%snow they are\n%s", sums, got)
	}
}
