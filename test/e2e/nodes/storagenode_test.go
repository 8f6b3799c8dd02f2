package nodes

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// waitMetadata waits until a node holds the metadata, or does not.
func waitMetadata(t *testing.T, c *harness.Cluster, node *harness.Node, want bool) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error {
		s, err := c.Status(c.Leader())
		if err != nil {
			return err
		}
		for i := range s.Nodes {
			if n := &s.Nodes[i]; string(n.ID) == node.Name && n.Metadata == want && n.Storing {
				return nil
			}
		}
		return fmt.Errorf("%s: holding the metadata is not %v yet: %+v", node.Name, want, s.Nodes)
	})
}

// A node without metadata does everything that others do: it is an entrance for mounts, dfs and HTTP, and
// it settles, heals and deletes its blobs.
func TestStorageNode_DoesWhatOthersDo(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--replicas", "4", "--garbage-grace", "1s", "--sweep-interval", "1s")
	node := c.Add()
	node.Flags = []string{"--metadata", "no"}
	node.Start()
	c.WaitFormed(4)
	waitMetadata(t, c, node, false)

	all := c.Nodes
	c.Nodes = []*harness.Node{node} // all below knows only this node
	m := c.Mount()
	m.Sh(time.Minute, "mkdir d; for i in $(seq 20); do head -c 1M /dev/urandom > d/$i; done; sync d/* d; sha256sum d/* > sum; sync sum")
	rig.Operate(t, c, 0, "explain", "/d/1")
	rig.Operate(t, c, 0, "fsck")
	if out := rig.Operate(t, c, 0, "raft", "status"); strings.Contains(out, "NO QUORUM") {
		t.Error("dfs raft status does not ask a node that knows")
	}
	if r := c.Dfs(node.RPC, "status"); !strings.Contains(r.Out, "storage") {
		t.Errorf("dfs status does not say that the node only stores file data:\n%s%s", r.Out, r.Err)
	}
	harness.Run(t, "curl", "-sSf", "-X", "PUT", "-d", "by HTTP", node.URL("/v1/fs/h"))
	if got := m.Sh(time.Minute, "cat h"); got != "by HTTP" {
		t.Errorf("by HTTP the node has written %q", got)
	}
	c.Nodes = all
	c.WaitSettled(time.Minute)

	node.Kill()
	if err := os.RemoveAll(filepath.Join(node.Data, "blobs")); err != nil { // as if its disk had been replaced
		t.Fatal(err)
	}
	node.Restart()
	held := func() (n uint64, err error) {
		r := c.Dfs(node.RPC, "status", "--json")
		s := &fs.Status{}
		if err := r.Failure(); err != nil {
			return 0, err
		}
		err = json.Unmarshal([]byte(r.Out), s)
		return s.Upkeep.Healed, err
	}
	must.Eventually(t, time.Minute, func() error {
		if n, err := held(); err != nil || n == 0 {
			return fmt.Errorf("the node has copied back %d blobs: %w", n, err)
		}
		return nil
	})
	m.SwitchTrashOff(".") // so that the node has to delete blobs
	m.Sh(time.Minute, "sha256sum --quiet -c sum && rm -r d && sync .")
	c.WaitSettled(time.Minute)
	rig.Operate(t, c, 0, "fsck")
}

// A node gets the metadata, votes, and gives it up again. Its file data stays.
func TestNode_GetsTheMetadataAndGivesItUp(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--sweep-interval", "1s")
	for range 2 {
		n := c.Add()
		n.Flags = []string{"--metadata", "no"}
		n.Start()
	}
	c.WaitFormed(5)
	node := c.Nodes[3]
	waitMetadata(t, c, node, false)
	waitMetadata(t, c, c.Nodes[4], false)
	m := c.Mount()
	m.Sh(time.Minute, "head -c 20M /dev/urandom > f; sync f; sha256sum f > sum; sync sum")
	restart := func(wish string, env ...string) {
		node.Flags = []string{"--metadata", wish}
		node.Restart(env...)
	}
	works := func(metadata bool) {
		c.WaitFormed(5)
		waitMetadata(t, c, node, metadata)
		m.Sh(time.Minute, "echo more >> g && sync g")
	}
	node.Stop(time.Minute)
	restart("yes")
	works(true)

	// The node closes its parts to delete the metadata. An operator stops it at just that moment.
	node.Stop(time.Minute)
	restart("no", rig.StopAt("restart.prepare")...)
	waitMetadata(t, c, node, false)
	must.Eventually(t, time.Minute, func() error {
		if !rig.IsStopped(node.PID()) {
			return errors.New("the node has not begun to delete its metadata")
		}
		return nil
	})
	node.Signal(syscall.SIGTERM)
	node.Signal(syscall.SIGCONT)
	if code := node.Wait(time.Minute); code != 0 {
		t.Fatalf("SIGTERM during a restart gives the exit code %d:\n%s", code, node.Tail(5))
	}
	restart("no")
	works(false)

	node.Stop(time.Minute)
	restart("yes")
	works(true)
	c.WaitSettled(time.Minute)
	c.Mount().Sh(time.Minute, "sha256sum --quiet -c sum")
	rig.Operate(t, c, 0, "fsck")
}

func TestNode_SignalWhileItStartsIsNoFailure(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	node, asked := c.Add(), filepath.Join(c.Dir, "asked")
	node.Flags = []string{"--encryption-key-command", "touch " + asked + "; sleep 100"}
	node.Start()
	must.Eventually(t, time.Minute, func() error {
		_, err := os.Stat(asked)
		return err
	})
	node.Stop(time.Minute)
}
