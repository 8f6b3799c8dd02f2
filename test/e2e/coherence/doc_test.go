// Package coherence tests that several mounts behave like one machine: caches, locks, mappings and inotify.
package coherence

import (
	"os"
	"testing"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
	"dfs/test/tier"
	"dfs/test/torture"
)

func TestMain(m *testing.M) {
	if env := os.Getenv(torture.WorkerEnv); env != "" {
		os.Exit(torture.WorkerMain(env))
	}
	if os.Getenv(staleEnv) != "" {
		os.Exit(staleMain(os.Args[1:]))
	}
	agent.ServeIfRequested()
	tier.Core.Package()
	os.Exit(harness.Main(m))
}
