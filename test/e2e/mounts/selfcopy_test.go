package mounts

import (
	"testing"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
)

func TestCopyOfAFileOntoItself_ThroughTwoMountsKeepsItsContent(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	a, b := c.Mount(), c.Mount()
	harness.Shell(t, agent.WaitMax, t.TempDir(), "A="+a.Dir+" B="+b.Dir+`
		seq 100000 >want; cp want $A/f
		if cp $A/f $B/f; then exit 1; fi; cmp want $A/f
		if cp $B/f $A/f; then exit 1; fi; cmp want $B/f
		cp -f $A/f $B/f; cmp want $A/f

		echo other >$A/g; cp $A/g $B/f; cmp $A/g $A/f
		flock $A/f sh -c "echo locked >$B/f"; test $(cat $A/f) = locked
		exec 3<$A/f; cat <&3 >/dev/null; echo new >$B/f; test $(cat $A/f) = new`)
}
