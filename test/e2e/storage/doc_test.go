// Package storage tests the care of file data: disks, space, quotas, the trash, policies and repair.
package storage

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
