// Package mounts tests a mount's own life: its start, signals, upgrades in place, and crashes of its worker.
package mounts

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
