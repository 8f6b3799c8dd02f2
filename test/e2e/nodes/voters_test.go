package nodes

import (
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestFiveNodes_WorkOnAfterTwoAreKilledAtOnce(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 5)
	m := c.Mount()
	sums := rig.WriteFiles(m, 5)
	must.Eventually(t, time.Minute, func() error { return rig.Votes(c, c.Nodes[0], 5) })
	leader := c.Leader()
	other := c.After(leader)
	leader.Kill()
	other.Kill()
	m.Sh(time.Minute, "mkdir after && echo more > after/f && sync after/f after && rm -r after")
	leader.Restart()
	other.Restart()
	c.WaitFormed(5)
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("after fsync the files were\n%snow they are\n%s", sums, got)
	}
}
