package storage

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestLostData_IsToldByAllCommandsAlsoAfterARestart(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 4)
	m := c.Mount()
	m.Sh(time.Minute, "dd if=/dev/urandom of=precious bs=1M count=1 conv=fsync")
	mark := must.Get(os.ReadFile(filepath.Join(m.Dir, "precious")))[100_000:][:24]
	rig.Operate(t, c, 0, "fsck") // waits for all copies
	var e fs.Explanation
	must.Succeed(t, json.Unmarshal([]byte(c.Dfs(c.Addrs(), "explain", "/precious", "--json").Out), &e))
	holder := c.Node(string(slices.Max(e.Blobs[0].Replicas))) // the fourth node may have a copy of an aborted write
	for _, n := range c.Nodes {
		if found := harness.Rot(t, n.Data, mark); !found && n == holder {
			t.Fatalf("node %s does not have the data", n.Name)
		}
	}
	says := func(code int, want string, args ...string) error {
		return rig.Dfs(c, c.Addrs(), code, []string{want}, args...)
	}
	must.Succeed(t, says(1, "no working node has an intact copy", "node", "replace", holder.Name))
	told := "node " + holder.Name + " has 1 missing or damaged replica"
	must.Eventually(t, time.Minute, func() error { return says(1, told, "doctor") })
	must.Eventually(t, time.Minute, func() error { _, err := os.Stat(filepath.Join(holder.Data, "DAMAGED")); return err })
	mustDfs(t, c, "node", "undrain", holder.Name)
	holder.Kill()
	holder.Start()
	c.WaitFormed(4)
	must.Succeed(t, says(1, told, "doctor"), says(0, "1 could not be", "scrub"), says(1, `"/precious"`, "fsck"))
}

func TestUndrain_CancelsAReplace(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 4)
	c.Mount("--write-policy", "round-robin").Sh(time.Minute, "dd if=/dev/urandom of=f bs=1M count=48 conv=fsync")
	mustDfs(t, c, "repair", "set", "--limit", "1MiB")
	name := c.Nodes[3].Name
	ended := rig.InBackground(func() error { return rig.Dfs(c, c.Addrs(), 1, []string{"cancelled"}, "node", "replace", name) })
	must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, c.Addrs(), 0, []string{"drain"}, "node", "ls") })
	mustDfs(t, c, "node", "undrain", name)
	rig.MustEnd(t, "dfs node replace", ended, time.Minute)
}

// Badger takes a manifest that has lost its end for complete, and would delete the tables that it lacks.
func TestManifestsCutShort_NodeGetsItsDataBackByItself(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m, n := c.Mount(), c.Nodes[2]
	earlier := map[string]int64{}
	for _, name := range []string{"first", "second"} {
		m.Sh(time.Minute, "dd if=/dev/urandom of="+name+" bs=1M count=1 conv=fsync")
		rig.Operate(t, c, 0, "fsck") // waits for all copies
		n.Stop(time.Minute)          // writes a table
		for _, pattern := range []string{"blobs/badger/MANIFEST", "meta/state/db-*/MANIFEST"} {
			path := must.Get(filepath.Glob(filepath.Join(n.Data, pattern)))[0]
			size := must.Get(os.Stat(path)).Size()
			if earlier[pattern] == 0 {
				earlier[pattern] = size
			} else if size <= earlier[pattern] {
				t.Fatalf("%s has not grown", path)
			}
			must.Succeed(t, os.Truncate(path, earlier[pattern]))
		}
		n.Start()
		c.WaitFormed(3)
	}
	rig.Operate(t, c, 0, "fsck")
	if healed := must.Get(c.Status(n)).Upkeep.Healed; healed > 0 {
		t.Errorf("the node had lost %d copies", healed)
	}
	sums := m.Sh(time.Minute, "sha256sum first second")
	c.Nodes[0].Kill() // now the node's metadata is needed
	if again := c.Mount().Sh(time.Minute, "sha256sum first second"); again != sums {
		t.Errorf("the files have the sums %s, and had %s", again, sums)
	}
}
