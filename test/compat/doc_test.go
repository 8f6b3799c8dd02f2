// Package compat tests the two promises of compatibility against each of harness.Releases, which it
// builds from the git history. "make compat" runs it.
//
//  1. Programs keep working: commands, flags, options, routes, JSON fields, metrics and exported Go names.
//  2. Stored data opens, whole, and old and new programs work together during an upgrade.
package compat

import (
	"os"
	"testing"

	"dfs/test/harness"
	"dfs/test/tier"
	"dfs/test/torture"
)

func TestMain(m *testing.M) {
	if env := os.Getenv(torture.WorkerEnv); env != "" {
		os.Exit(torture.WorkerMain(env))
	}
	tier.Compat.Package()
	os.Exit(harness.Main(m))
}

// forEachRelease runs a parallel subtest for each of some releases.
func forEachRelease(t *testing.T, releases []*harness.Release, test func(*testing.T, *harness.Release)) {
	t.Parallel()
	for _, r := range releases {
		t.Run(r.Commit, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}
