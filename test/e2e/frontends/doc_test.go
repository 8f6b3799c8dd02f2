// Package frontends tests REST, WebDAV, S3, the web console and the CSI driver.
package frontends

import (
	"os"
	"testing"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
	"dfs/test/tier"
)

func TestMain(m *testing.M) {
	agent.ServeIfRequested()
	tier.E2E.Package()
	os.Exit(harness.Main(m))
}
