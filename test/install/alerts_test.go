package install

import (
	"testing"

	"dfs/test/harness"
)

func TestAlerts_FireOnlyWhenTheyShould(t *testing.T) {
	harness.NeedProgram(t, "promtool")
	harness.Run(t, "promtool", "test", "rules", "testdata/alerts.yml")
}
