// Package compat tests the two promises of compatibility against each of harness.Releases, which it
// builds from the git history. "make compat" runs it.
//
//  1. Programs keep working: commands, flags, options, routes, JSON fields, metrics and exported Go names.
//  2. Stored data opens, whole, and old and new programs work together during an upgrade.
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
		return which != "all" && (r == newest) != (which == "newest")
	})
}

var newest = harness.Releases[len(harness.Releases)-1]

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
