// Package sessions tests mounts that are stopped, cut off, slow or killed, and what that costs the others.
package sessions

import (
	"os"
	"testing"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
	"dfs/test/tier"
)

func TestMain(m *testing.M) {
	agent.ServeIfRequested()
	tier.Core.Package()
	os.Exit(harness.Main(m))
}
