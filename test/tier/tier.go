// Package tier sorts the tests into tiers, so that the default run is short.
//
// A test names its tier in its first line, as in tier.Slow.Test(t). A package names the tier of its
// other tests in TestMain, with [Tier.Package]. All remaining tests are Short.
//
// A plain "go test" runs only the Short tests. Any other test runs when -run selects it. The command
// test/run does that for a whole tier.
package tier

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// Tier is the name of a tier.
type Tier string

const (
	// Short tests use fixed seeds, and real deadlines only to detect a hang.
	Short Tier = "short"
	// Slow tests are unit tests that take seconds: large inputs, exhaustive searches, real time-outs.
	Slow Tier = "slow"
	// Core tests run clusters and mounts in real time, and check the main promises. CI runs them.
	Core Tier = "core"
	// E2E tests are the other tests with clusters and mounts in real time.
	E2E Tier = "e2e"
	// Timing tests put an upper bound on real time. They run one at a time.
	Timing Tier = "timing"
	// Compat tests build earlier releases from the git history.
	Compat Tier = "compat"
	// Install tests install dfs, or put other projects' servers and test suites on top of it.
	Install Tier = "install"
	// Soak tests take too long for "make check-full".
	Soak Tier = "soak"
)

// All lists the tiers.
var All = []Tier{Short, Slow, Core, E2E, Timing, Compat, Install, Soak}

// Test puts a test into the tier. It must be the test's first statement.
func (tier Tier) Test(t *testing.T) {
	t.Helper()
	if !tier.isWanted() {
		t.Skip(tier.hint())
	}
}

// Package puts the tests of a package into the tier. TestMain calls it; it exits if they are not to run.
func (tier Tier) Package() {
	flag.Parse()
	if !tier.isWanted() {
		fmt.Println(tier.hint())
		os.Exit(0)
	}
}

// Target returns the target of the Makefile that runs the tier.
func (tier Tier) Target() string {
	switch tier {
	case Short:
		return "test"
	case Compat:
		return "compat"
	}
	return "test-" + string(tier)
}

func (tier Tier) hint() string {
	return fmt.Sprintf("in the tier %s: run make %s, or select it with -run", tier, tier.Target())
}

func (tier Tier) isWanted() bool {
	isGiven := func(name string) bool { return flag.Lookup(name).Value.String() != "" }
	return tier == Short || isGiven("test.run") || isGiven("test.list")
}
