package rig

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// DiskIs returns an error unless a disk of a node meets a condition.
func DiskIs(c *harness.Cluster, n *harness.Node, path, what string, is func(fs.DiskStatus) bool) error {
	var list []struct{ Disks []fs.DiskStatus }
	r := c.Dfs(c.Addrs(), "node", "disk", "ls", n.Name, "--json")
	if err := r.Failure(); err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(r.Out), &list); err != nil || len(list) != 1 {
		return fmt.Errorf("dfs node disk ls: %w\n%s", err, r.Out)
	}
	for _, d := range list[0].Disks {
		if d.Path == path && is(d) {
			return nil
		}
	}
	return fmt.Errorf("not true that %s: %s\n%+v", path, what, list[0].Disks)
}

func AwaitDisk(t *testing.T, c *harness.Cluster, n *harness.Node, path, what string, is func(fs.DiskStatus) bool) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error { return DiskIs(c, n, path, what, is) })
}

// Wipe deletes the data directory of a node that has exited, as if its disk had been replaced.
func Wipe(t testing.TB, n *harness.Node) {
	t.Helper()
	if err := os.RemoveAll(n.Data); err != nil {
		t.Fatal(err)
	}
}

// Votes returns an error unless the node is a voter, and the cluster has the given number of
// voters, all of them alive.
func Votes(c *harness.Cluster, n *harness.Node, voters int) error {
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

// Disk describes a node's disk before it is replaced.
type Disk struct {
	directory string // identity of the data directory; empty if the previous version created it
	commit    uint64 // last log entry with blobs that the node may have lost
}

// DiskOf asks the leader about a node's disk. The node must be alive.
func DiskOf(t testing.TB, c *harness.Cluster, n *harness.Node) Disk {
	t.Helper()
	s, err := c.Status(c.Leader())
	if err != nil {
		t.Fatal(err)
	}
	return Disk{directoryOf(s, n), s.Commit}
}

func directoryOf(s *fs.Status, n *harness.Node) string {
	for i := range s.Nodes {
		if s.Nodes[i].ID == fs.NodeID(n.Name) {
			return s.Nodes[i].Directory
		}
	}
	return ""
}

// IsReplaced returns an error unless the node votes with a new data directory.
func IsReplaced(c *harness.Cluster, n *harness.Node, before Disk) error {
	s, err := c.Status(c.Leader())
	if err != nil {
		return err
	}
	if now := directoryOf(s, n); now == before.directory {
		return fmt.Errorf("the leader still has the old directory of %s: %q", n.Name, now)
	}
	return Votes(c, n, len(c.Nodes))
}

// IsWhole waits until a node with a replaced disk votes again, and has all replicas that it had
// before.
func IsWhole(t testing.TB, c *harness.Cluster, n *harness.Node, before Disk) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error { return IsReplaced(c, n, before) })
	must.Eventually(t, 3*time.Minute, func() error {
		s, err := c.Status(n)
		if err == nil && s.Upkeep.Whole < before.commit {
			err = fmt.Errorf("%s had all its replicas as of log entry %d, want %d; %d are missing", n.Name,
				s.Upkeep.Whole, before.commit, s.Upkeep.Missing)
		}
		return err
	})
}

// DiskUse returns the disk usage according to du, including value logs.
func DiskUse(t *testing.T, dir string) int64 {
	t.Helper()
	// Files may disappear while du runs. It then prints an error and returns another exit code,
	// which does not matter.
	r := harness.Command{Argv: []string{"du", "-s", "-B1", dir}, Timeout: time.Minute}.Exec()
	n, err := strconv.ParseInt(strings.Split(r.Out, "\t")[0], 10, 64)
	if err != nil {
		t.Fatalf("du: %v: %v", err, r.Failure())
	}
	return n
}
