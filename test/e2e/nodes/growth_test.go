package nodes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// One node becomes ten, and then five, while files are copied all the time. Only seven of the ten hold
// the metadata, and some of these are among those that leave.
func TestClusterGrowsToTenNodesAndShrinksToFive_WhileFilesAreCopied(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--sweep-interval", "1s", "--garbage-grace", "2s")
	m := c.Mount()
	m.SwitchTrashOff(".") // so that blobs disappear while nodes are drained
	m.Sh(time.Minute, "mkdir src && for i in $(seq 50); do head -c 50K /dev/urandom > src/$i; done && head -c 20M /dev/urandom > src/large && sync src/* src")
	copier := make(chan harness.Result, 1)
	go func() {
		copier <- harness.Command{Dir: m.Dir, Timeout: 10 * time.Minute, Argv: []string{"sh", "-ec",
			"i=0; until [ -e stop ]; do i=$((i+1)); cp -r src copy; sync copy/* copy; diff -r src copy; rm -rf last; mv copy last; done; echo $i copies"}}.Exec()
	}()

	for len(c.Nodes) < 10 {
		c.Add().Start()
	}
	c.WaitFormed(10)
	var s *fs.Status
	must.Eventually(t, 2*time.Minute, func() (err error) {
		if s, err = c.Status(c.Leader()); err != nil {
			return err
		}
		voters, holders, storing := 0, 0, 0
		for i := range s.Nodes {
			n := &s.Nodes[i]
			voters, holders, storing = voters+one(n.Voter), holders+one(n.Metadata), storing+one(n.Storing)
		}
		if voters != 5 || holders != 7 || storing != 10 {
			return fmt.Errorf("%d nodes vote, %d hold the metadata and %d store file data, want 5, 7 and 10",
				voters, holders, storing)
		}
		return nil
	})

	// Two voters, the other way round than they would be chosen, a learner, and two without metadata leave.
	var leaving []string
	for want := range []int{0, 1, 2, 3, 4} {
		for i := len(s.Nodes) - 1; i >= 0; i-- {
			n := &s.Nodes[i]
			kind := one(!n.Voter) + one(!n.Metadata)
			if kind == []int{0, 0, 1, 2, 2}[want] && !slices.Contains(leaving, string(n.ID)) {
				leaving = append(leaving, string(n.ID))
				break
			}
		}
	}
	for _, name := range leaving {
		rig.Operate(t, c, 0, "node", "replace", name, "--timeout", "2m")
		c.Node(name).Wait(time.Minute) // it notices that it was removed
	}
	m.Sh(time.Minute, ": > stop")
	if r := <-copier; r.Failure() != nil {
		t.Errorf("copying failed: %v", r.Failure())
	} else {
		t.Log(r.Out)
	}
	c.WaitSettled(2 * time.Minute)
	if s, err := c.Status(c.Leader()); err != nil || len(s.Nodes)-len(leaving) > 5 {
		t.Errorf("%d nodes are left: %v", len(s.Nodes), err)
	}
	c.Mount().Sh(time.Minute, "diff -r src last")
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}
