// Package backups tests snapshots, backups, restores and mirrors.
package backups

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
