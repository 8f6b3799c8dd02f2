// Package nodes tests elections, commits and membership while nodes die, move, lose their disks and return.
package nodes

import (
	"os"
	"testing"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
	"dfs/test/tier"
)

func TestMain(m *testing.M) {
	agent.ServeIfRequested()
	tier.E2E.Package()
	os.Exit(harness.Main(m))
}
