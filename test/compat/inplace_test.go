package compat

import (
	"fmt"
	"os"
	"testing"

	"dfs/raftmeta/state"
	"dfs/test/harness"
)

// The supervisor of the release stays, and serves today's workers.
func TestOldMount_IsUpgradedInPlace(t *testing.T) {
	withNewestRelease(t, func(t *testing.T, r *harness.Release) {
		c := &cluster{Cluster: r.StartCluster(t, 1, nil), t: t, work: t.TempDir()}
		m, other := c.MountBy(r.Program(t, "dfsmount"), nil), c.Mount()
		written := c.whileWriting(m, func() {
			m.Sh(stepTime, fmt.Sprintf(`exec 3>open 4>locked; flock 4; echo before >&3
				%s --replace "$PWD" 3>&- 4>&-
				echo after >&3; sync open
				test "$(flock -n -E 7 %s true || echo $?)" = 7`, harness.Program(t, "dfsmount"), other.Path("locked")))
			c.Nodes[0].Upgrade()
			c.WaitFormed(1)
			c.awaitLevel(state.NewestLevel)
		})
		m.Sh(stepTime, "seq 30000 >unsynced")
		m.KillWorker()
		if program, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", m.WorkerPID())); program != harness.Program(t, "dfsmount") {
			t.Errorf("the worker after a crash is %q: %v", program, err)
		}
		for _, m := range []*harness.Mount{m, other} {
			m.Sh(stepTime, written+`; printf 'before\nafter\n' | cmp - open; seq 30000 | cmp - unsynced`)
		}
		m.Unmount()
	})
}
