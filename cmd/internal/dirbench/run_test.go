package dirbench

import (
	"os"
	"testing"
	"time"
)

func TestRun_ReportsEveryWorkloadAndLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	groups, seen := map[string]int{}, map[string]bool{}
	err := Run(t.Context(), Options{Dir: dir, Files: 20, FileBytes: 2 << 20, Duration: 10 * time.Millisecond}, func(r Result) {
		groups[r.Group]++
		if r.Rate <= 0 || r.Unit == "" || seen[r.Name] {
			t.Errorf("result %+v", r)
		}
		seen[r.Name] = true
	})
	if err != nil {
		t.Fatal(err)
	}
	needs := map[string]string{"git": "git", "sql": "sqlite3", "build": "go"}
	for _, g := range Groups {
		if groups[g] == 0 && (needs[g] == "" || isInstalled(needs[g])) {
			t.Errorf("no result of %s", g)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestRun_OnlyTheChosenGroup(t *testing.T) {
	err := Run(t.Context(), Options{Dir: t.TempDir(), Groups: []string{"tree"}, Files: 10}, func(r Result) {
		if r.Group != "tree" {
			t.Errorf("result %+v", r)
		}
	})
	if err != nil {
		t.Error(err)
	}
}
