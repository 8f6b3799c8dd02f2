package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/test/harness"
)

const (
	stormDirs  = 100
	stormFiles = 50 // files in each directory
	stormRuns  = 5
)

// storms are commands that read the metadata of all files in a tree.
var storms = []struct{ name, script string }{
	{"git status", "git status --porcelain"},
	{"find", "find . -path ./.git -prune -o -type f -size +1000k -print"},
	{"ls -lR", "ls -lR d* > /dev/null"},
	{"stat", "stat -c %s d*/* > /dev/null"},
}

func BenchmarkMetadataStorm(b *testing.B) {
	harness.NeedProgram(b, "git", "find", "mountpoint")
	c := harness.StartCluster(b, 3)
	ours, theirs := c.Mount().Dir, loopback(b, b.TempDir(), 0)
	local := b.TempDir()
	harness.Shell(b, time.Minute, local, fmt.Sprintf(`git init -q . && for d in $(seq %d); do mkdir d$d; for f in $(seq %d); do echo $d $f > d$d/f$f; done; done
		git add . && git -c user.name=a -c user.email=a@b commit -qm x && git gc -q`, stormDirs, stormFiles))
	for _, dir := range []string{ours, theirs} {
		harness.Shell(b, 10*time.Minute, local, "cp -r . "+dir)
	}
	for _, s := range storms {
		b.Run(s.name, func(b *testing.B) {
			var took [2]time.Duration
			for b.Loop() {
				took = medians(b, s.script, ours, theirs)
			}
			b.ReportMetric(0, "ns/op") // removes this metric from the output
			b.ReportMetric(took[0].Seconds()*1e3, "ms")
			b.ReportMetric(took[1].Seconds()*1e3, "loopback-ms")
			b.ReportMetric(took[0].Seconds()/took[1].Seconds(), "ratio")
		})
	}
}

// medians runs a script in two directories in turn, and returns the median duration for each. The
// first run only fills the caches.
func medians(b *testing.B, script string, dirs ...string) (middle [2]time.Duration) {
	b.Helper()
	var took [2][]time.Duration
	for run := range stormRuns + 1 {
		for i, dir := range dirs {
			began := time.Now()
			harness.Shell(b, 5*time.Minute, dir, script)
			if run > 0 { // the first run is not counted
				took[i] = append(took[i], time.Since(began))
			}
		}
	}
	for i := range took {
		slices.Sort(took[i])
		middle[i] = took[i][stormRuns/2]
	}
	return middle
}
