package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

func killNodes(c *harness.Cluster) {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// waitAddresses waits until the cluster has recorded the present addresses of all nodes.
func waitAddresses(t *testing.T, c *harness.Cluster) {
	t.Helper()
	harness.Eventually(t, time.Minute, func() error {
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
	t.Parallel()
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	sums := writeFiles(m, 3)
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
	t.Parallel()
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
		if err := dfs(c, c.Addrs(), 1, []string{"NODE " + n.Name + " WAS CLONED", clone.RPC}, "doctor"); err != nil {
			t.Error(err)
		}
		waitAddresses(t, c)
		if !n.Alive() {
			t.Fatalf("the original has ended:\n%s", n.Tail(10))
		}
	}
}

// A snapshot of a virtual machine's disk is rolled back while the only other node with the last files is
// down.
func TestDroppedChanges_DoctorTellsAndTheOperatorGetsThemBack(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	n2.Stop(time.Minute)
	old := n2.Clone()
	n2.Restart()
	c.WaitFormed(3)
	n3.Kill()
	m := c.Mount()
	sums := writeFiles(m, 3)
	m.Unmount()
	n1.Kill()
	n2.Kill()
	// Without its origin, the node cannot tell that the directory is a copy.
	if err := errors.Join(os.RemoveAll(n2.Data), os.Rename(old.Data, n2.Data), os.Truncate(filepath.Join(n2.Data, "meta", "wal", "mark"), 12)); err != nil {
		t.Fatal(err)
	}
	for range 4 { // each time the term rises, until it is higher than that of n1
		n2.Restart()
		n3.Restart()
		harness.Eventually(t, time.Minute, func() error { return dfs(c, n2.RPC, 0, nil, "snapshot", "ls") })
		n2.Kill()
		n3.Kill()
	}
	n2.Restart()
	n3.Restart()
	harness.Eventually(t, time.Minute, func() error { return dfs(c, n2.RPC, 0, nil, "snapshot", "ls") })

	n1.Restart()
	if code := n1.Wait(time.Minute); code != 1 || !n1.Logged("keep its data directory") {
		t.Fatalf("n1 has ended with code %d:\n%s", code, n1.Tail(10))
	}
	n2.Kill()
	n3.Kill()
	n2.Restart()
	n3.Restart()
	harness.Eventually(t, time.Minute, func() error { return dfs(c, n2.RPC, 1, []string{"SYNCED CHANGES WERE DROPPED: node n1"}, "doctor") })

	r := harness.Command{Argv: []string{harness.Program(t, "dfsnode"), "--dir", n1.Data, "--sole-voter"}}.Exec()
	if err := r.Failure(); err != nil || !strings.Contains(r.Out, "Missing: all changes since 2") {
		t.Fatalf("%v: %s", err, r.Out)
	}
	n1.Restart()
	harness.Eventually(t, time.Minute, func() error { return votes(c, n1, 3) })
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files were\n%snow they are\n%s", sums, got)
	}
}
