// Package access tests certificates, join tokens, and the rights of local and squashed users.
package access

import (
	"os"
	"testing"

	"dfs/test/harness"
	"dfs/test/tier"
)

func TestMain(m *testing.M) {
	if os.Getenv(sessionsEnv) != "" {
		os.Exit(sessionsMain(os.Args[1], os.Args[2], os.Args[3]))
	}
	tier.E2E.Package()
	os.Exit(harness.Main(m))
}
