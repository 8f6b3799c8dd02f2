// Package commands tests the command dfs, bad input, the demo, and the commands that the manual prints.
package commands

import (
	"os"
	"testing"

	"dfs/test/harness"
	"dfs/test/tier"
)

func TestMain(m *testing.M) {
	tier.E2E.Package()
	os.Exit(harness.Main(m))
}
