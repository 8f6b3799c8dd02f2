package compat

import (
	"syscall"
	"testing"

	"dfs/test/harness"
)

// The files that 0.1.0 saves are plain copies, without an index for "dfs rescue".
func TestSavedFiles_AreAppliedAfterAnUpgrade(t *testing.T) {
	forEachRelease(t, harness.Releases[3:], func(t *testing.T, r *harness.Release) {
		c := &cluster{Cluster: r.StartCluster(t, 1, nil, "--session-timeout", "2s"), t: t, work: t.TempDir()}
		dfsmount := r.Program(t, "dfsmount")
		m, other := c.MountBy(dfsmount, nil, "--flush-age=1m", "--rescue-dir", c.work+"/saved"), c.MountBy(dfsmount, nil)
		m.Sh(stepTime, "mkdir work contested; sync work contested .; seq 50000 >work/thesis; mkdir contested/mine")
		m.Signal(syscall.SIGSTOP)
		other.Sh(stepTime, "mkdir contested/theirs; sync contested") // this ends the stopped mount's session
		m.Signal(syscall.SIGCONT)
		m.Sh(stepTime, "until grep -q 'saved in' .dfs/status; do sleep 0.05; done")
		m.Crash()
		other.Unmount()

		c.upgradeCold()
		// The copy is named thesis.rescued-TIME if the release has not saved enough to replace files safely.
		c.sh(c.Mount(), harness.Program(t, "dfs"), `test -z "$(ls work)"; $DFS rescue apply $WORK/saved --mount "$PWD"
			seq 50000 | cmp - work/thesis*`)
	})
}
