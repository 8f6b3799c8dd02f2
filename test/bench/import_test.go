package bench

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"dfs/test/harness"
)

var importDirs = flag.Int("import.dirs", 1000, "directories of 1,000 files for BenchmarkImport")

// BenchmarkImport copies files of 100 bytes into three nodes, with rsync and each tool of docs/importing.md.
func BenchmarkImport(b *testing.B) {
	harness.NeedProgram(b, "rsync", "rclone")
	source := b.TempDir()
	harness.Shell(b, time.Hour, source, fmt.Sprintf(
		"for i in $(seq %d); do mkdir $i; head -c 100000 /dev/urandom | split -a 3 -b 100 - $i/; done", *importDirs))
	for _, tool := range []struct{ name, script string }{
		{"rsync", "rsync -aHAXS --numeric-ids $from/ to/"},
		{"import", "$dfs import $from to"},
		{"rclone", "rclone copy --config '' --metadata --transfers 16 $from to"},
		{"dfs", "$dfs cp -r --http $http $from dfs:/to"},
	} {
		b.Run(tool.name, func(b *testing.B) {
			c := harness.StartCluster(b, 3)
			m := c.Mount()
			variables := fmt.Sprintf("export DFS_ADDR=%s; from=%s dfs=%s http=%s; ", c.Addrs(), source, harness.Program(b, "dfs"),
				c.Nodes[0].URL(""))
			for b.Loop() {
				m.Sh(2*time.Hour, variables+"test ! -e to; "+tool.script+"; $dfs sync .")
			}
			b.ReportMetric(float64(*importDirs)*1000/b.Elapsed().Seconds(), "files/s")
			m.Sh(time.Hour, fmt.Sprintf("diff -r %s/1 to/1; test $(find to -type f | wc -l) = %d000", source, *importDirs))
		})
	}
}

// BenchmarkDistantSource copies 3,000 files of 10 kB from a source that takes 2 ms for each call. Each round
// runs both tools, each with a source that the kernel has not cached.
func BenchmarkDistantSource(b *testing.B) {
	harness.NeedProgram(b, "rsync")
	source, c := b.TempDir(), harness.StartCluster(b, 3)
	harness.Shell(b, time.Minute, source, `for i in $(seq 60); do mkdir $i; head -c 500000 /dev/urandom | split -b 10000 - $i/; done
		find . -exec touch -d 2001-02-03 {} +`)
	m, round := c.Mount(), 0
	timed := func(command string) time.Duration {
		round++
		script := fmt.Sprintf("export DFS_ADDR=%s; from=%s to=%d dfs=%s; %s", c.Addrs(), loopback(b, source, 2*time.Millisecond),
			round, harness.Program(b, "dfs"), command)
		began := time.Now()
		m.Sh(time.Hour, script)
		took := time.Since(began)
		m.Sh(time.Hour, fmt.Sprintf("diff -r %s %d", source, round))
		return took
	}
	var rsync, own time.Duration
	for b.Loop() {
		rsync += timed("rsync -aHAXS --numeric-ids $from/ $to/; $dfs sync .")
		own += timed("$dfs import $from dfs:/$to")
	}
	b.ReportMetric(rsync.Seconds()/own.Seconds(), "rsync/import")
}
