// Package compat tests the two promises of compatibility with releases that it builds from the git
// history. "make compat" runs it.
//
//  1. What the manual of the newest release shows keeps working: commands, options, routes, JSON fields,
//     metrics, and the upgrade of a running cluster. These tests call withNewestRelease.
//  2. The stored data of every release opens, whole. These tests call forEachRelease. They stop all
//     programs of an older release before they start today's nodes and mounts.
package compat

import (
	"cmp"
	"os"
	"slices"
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

// chosen returns those of some releases that the variable COMPAT_RELEASES names: "newest", "older" for
// all others, or "all".
func chosen(t *testing.T, releases []*harness.Release) []*harness.Release {
	which := cmp.Or(os.Getenv("COMPAT_RELEASES"), "all")
	if !slices.Contains([]string{"all", "newest", "older"}, which) {
		t.Fatalf("RELEASES is %q; use all, newest or older", which)
	}
	return slices.DeleteFunc(slices.Clone(releases), func(r *harness.Release) bool {
		return which != "all" && (r == harness.NewestRelease) != (which == "newest")
	})
}

// releasesFrom returns the releases that have a feature level.
func releasesFrom(level uint64) []*harness.Release {
	return slices.DeleteFunc(slices.Clone(harness.Releases), func(r *harness.Release) bool { return r.Level < level })
}

// withNewestRelease runs a test with the newest release, if that is chosen.
func withNewestRelease(t *testing.T, test func(*testing.T, *harness.Release)) {
	forEachRelease(t, []*harness.Release{harness.NewestRelease}, test)
}

// forEachRelease runs a parallel subtest for each chosen one of some releases.
func forEachRelease(t *testing.T, releases []*harness.Release, test func(*testing.T, *harness.Release)) {
	t.Parallel()
	for _, r := range chosen(t, releases) {
		t.Run(r.Commit, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}
