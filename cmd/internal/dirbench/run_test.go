package dirbench

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestRun_ReportsEveryWorkloadAndLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	groups, seen := map[string]int{}, map[string]bool{}
	// On a busy machine, the time can be over before a thread has started.
	err := Run(t.Context(), Options{Dir: dir, Files: 20, FileBytes: 2 << 20, Duration: time.Nanosecond}, func(r Result) {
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

func TestRun_DropsCachesRightBeforeColdReads(t *testing.T) {
	var steps []string
	o := Options{Dir: t.TempDir(), Groups: []string{"tree"}, Files: 1, DropCaches: func() { steps = append(steps, "drop") }}
	if err := Run(t.Context(), o, func(r Result) { steps = append(steps, r.Name) }); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(steps, "; "); !strings.Contains(got, "list; drop; read, cold; read, warm") {
		t.Errorf("steps: %s", got)
	}
}

func TestRun_NoticesFilesThatWereDamagedAfterWriting(t *testing.T) {
	for _, c := range []struct{ group, after, files string }{
		{"tree", "unpack", "*/tree/*/*/file0.txt"},
		{"files", "write 4 KiB", "*/1/0/0"},
		{"large", "write in order, fsync", "*/large"},
	} {
		o := Options{Dir: t.TempDir(), Groups: []string{c.group}, Files: 1, FileBytes: chunk}
		err := Run(t.Context(), o, func(r Result) {
			paths, _ := filepath.Glob(filepath.Join(o.Dir, c.files))
			if r.Name == c.after && len(paths) == 1 {
				if err := os.WriteFile(paths[0], make([]byte, chunk), 0o644); err != nil {
					t.Error(err)
				}
			}
		})
		if !errors.Is(err, errWrong) {
			t.Errorf("%s: got %v", c.group, err)
		}
	}
}
