package e2e

import (
	"testing"
	"time"

	"dfs/test/harness"
)

func TestFiveNodes_WorkOnAfterTwoAreKilledAtOnce(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 5)
	m := c.Mount()
	sums := writeFiles(m, 5)
	harness.Eventually(t, time.Minute, func() error { return votes(c, c.Nodes[0], 5) })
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
