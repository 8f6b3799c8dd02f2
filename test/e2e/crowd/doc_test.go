// Package crowd tests a cluster that many share: who loads it, who has changed what, and limits.
package crowd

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
