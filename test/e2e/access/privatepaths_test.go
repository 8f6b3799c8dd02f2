package access

import (
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestPrivatePath_IsShownOnlyToOperators(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "curl")
	c := harness.StartCluster(t, 1)
	m, node := c.Mount(), c.Nodes[0]
	m.Sh(time.Minute, "mkdir -p -m 700 users/divorce; sync users/divorce")
	rig.Operate(t, c, 0, "policy", "set", "/users/divorce", "--replicas", "5")
	login := "nobody:" + rig.AddAccount(t, c, "add", "nobody")
	must.Eventually(t, time.Minute, func() error { // the history has it last
		return rig.Want(harness.Run(t, "curl", "-fsS", node.URL("/v1/status")), "divorce", m.Dir)
	})
	must.Succeed(t, rig.Want(harness.Run(t, "curl", "-fsS", node.URL("/console/overview.json")), "THE POLICY OF /users/divorce"))
	for want, args := range map[string][]string{
		`"Findings"`:                {"-u", login, node.URL("/console/overview.json")},
		`"Sessions"`:                {"-u", login, node.URL("/v1/status")},
		`finding="policy-replicas"`: {node.MetricsURL("/metrics")},
	} {
		got := harness.Run(t, append([]string{"curl", "-fsS"}, args...)...)
		if !strings.Contains(got, want) || strings.Contains(got, "divorce") || strings.Contains(got, m.Dir) {
			t.Errorf("%s: %s", args, got)
		}
	}
}
