package nodemetrics

import (
	"maps"
	"testing"

	"dfs/cmd/internal/diagnosis"
)

func TestFindingsAboutDirectories_ShareASeriesWithoutAPath(t *testing.T) {
	got := severities([]diagnosis.Finding{
		{Name: "policy-code", Subject: "/users/ann", Severity: diagnosis.Warning, Accepted: true},
		{Name: "policy-code", Subject: "/users/bob", Severity: diagnosis.Warning},
		{Name: "policy-code", Subject: "/users/eve", Severity: diagnosis.Warning, Accepted: true},
		{Name: "node-down", Subject: "b", Severity: diagnosis.Warning, Accepted: true},
	})
	if want := map[[2]string]string{{"policy-code", ""}: "warning", {"node-down", "b"}: "accepted"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
