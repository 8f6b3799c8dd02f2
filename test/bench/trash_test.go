package bench

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

var (
	trashFiles  = flag.Int("trash.files", 100_000, "files that BenchmarkTrash removes with dfs rm -r; a multiple of 1000")
	trashWalked = flag.Int("trash.walked", 20_000, "files that it removes with each rm -rf; a multiple of 1000")
)

// BenchmarkTrash compares rm -rf with and without the trash, and measures dfs rm -r of an ordinary user.
func BenchmarkTrash(b *testing.B) {
	const rounds, wait = 3, 30 * time.Minute
	for b.Loop() {
		c := harness.StartCluster(b, 1)
		harness.Run(b, "chmod", "a+x", c.Dir, filepath.Dir(c.Dir))
		m, s := c.Mount("-o", "allow_other"), harness.OpenMetaSession(b, c.Addrs())
		fill := func(name, keep string, files int) {
			top := s.NewIno()
			s.Do(create(fs.RootIno, name, top, fs.TypeDir), &fs.Setxattr{Ino: top, Name: fs.XattrTrash, Value: []byte(keep)})
			for dir := range files / scaleDirFiles {
				s.Do(fullDir(s, top, dir)...)
			}
		}
		timed := func(script string) time.Duration {
			began := time.Now()
			m.Sh(wait, script)
			return time.Since(began)
		}
		awaitReaper := func() {
			must.Eventually(b, wait, func() error {
				status, err := c.Status()
				if err == nil && status.Inodes > 1 {
					err = fmt.Errorf("%d inodes are left", status.Inodes)
				}
				return err
			})
		}
		took, cpu := map[string]time.Duration{}, map[string]time.Duration{}
		for range rounds {
			for _, keep := range []string{fs.TrashOff, "24h"} {
				fill("walked", keep, *trashWalked)
				before := c.Nodes[0].CPU() + m.CPU()
				took[keep] += timed("rm -rf walked; sync .")
				awaitReaper()
				cpu[keep] += c.Nodes[0].CPU() + m.CPU() - before
			}
		}
		b.ReportMetric(float64(rounds**trashWalked)/took["24h"].Seconds(), "rm-rf-files/s")
		b.ReportMetric(took["24h"].Seconds()/took[fs.TrashOff].Seconds(), "rm-rf-time-ratio")
		b.ReportMetric(cpu["24h"].Seconds()/cpu[fs.TrashOff].Seconds(), "rm-rf-cpu-ratio")

		fill("tree", "24h", *trashFiles)
		m.Sh(wait, "chmod 777 . tree tree/*")
		began, before := time.Now(), c.Nodes[0].CPU()
		b.ReportMetric(timed("setpriv --reuid=65534 --regid=65534 --clear-groups "+harness.Program(b, "dfs")+" rm -r tree").Seconds(),
			"rm-r-s")
		awaitReaper()
		b.ReportMetric(time.Since(began).Seconds(), "rm-r-background-s")
		b.ReportMetric((c.Nodes[0].CPU() - before).Seconds(), "rm-r-node-cpu-s")
	}
	b.ReportMetric(0, "ns/op") // removes this metric from the output
}
