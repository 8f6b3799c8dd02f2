package kind

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/test/must"
)

var update = flag.Bool("update", false, "write the reference page")

const (
	page = "../../../../docs/reference/findings.md"
	head = `# Findings

[Health](../health.md) explains findings, severities and subjects. Each finding prints its own remedy. This page is made
from the code.

| Name | Severity | Subject | Means |
|---|---|---|---|
`
)

func TestReference_OfFindingsIsCurrentAndLosesNoName(t *testing.T) {
	old := string(must.Get(os.ReadFile(page)))
	for _, listed := range regexp.MustCompile("(?m)^\\| `(.*?)`").FindAllStringSubmatch(old, -1) {
		if Named(listed[1]) == nil {
			t.Fatalf("the finding %s is gone, and scripts may rely on it", listed[1])
		}
	}
	text := head
	for _, k := range slices.SortedFunc(slices.Values(table), func(a, b *Kind) int { return strings.Compare(a.Name, b.Name) }) {
		severity := string(k.Severity)
		if k.Worst != k.Severity {
			severity += ", later " + string(k.Worst)
		}
		text += fmt.Sprintf("| `%s` | %s | %s | %s |\n", k.Name, severity, k.Subject, k.Meaning)
	}
	if *update {
		must.Succeed(t, os.WriteFile(page, []byte(text), 0o644))
	} else if text != old {
		t.Error("the page is out of date: run this test with -update")
	}
}

// The history cuts longer names.
func TestNames_AreUniqueAndShort(t *testing.T) {
	for _, k := range table {
		if Named(k.Name) != k || len(k.Name) > 24 {
			t.Error(k.Name)
		}
	}
}
