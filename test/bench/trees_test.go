package bench

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

var (
	treeFiles = flag.Int("tree-files", 100_000, "files in the tree of BenchmarkClone")
	treeNodes = flag.Int("tree-nodes", 3, "nodes for BenchmarkClone and BenchmarkCp")
)

// BenchmarkClone clones a tree with 100 files in each directory. One file in ten has a blob.
func BenchmarkClone(b *testing.B) {
	c := harness.StartCluster(b, *treeNodes)
	m := c.Mount()
	writeTree(b, m.Path("src"), *treeFiles, 100)
	harness.RunFor(b, time.Hour, harness.Program(b, "dfs"), "sync", m.Dir)
	cpu := func() time.Duration {
		sum := m.CPU()
		for _, n := range c.Nodes {
			sum += n.CPU()
		}
		return sum
	}
	n, before := 0, cpu()
	for b.Loop() {
		n++
		harness.RunFor(b, time.Hour, harness.Program(b, "dfs"), "clone", m.Path("src"), m.Path(fmt.Sprint("clone", n)))
	}
	b.ReportMetric(float64(n**treeFiles)/b.Elapsed().Seconds(), "files/s")
	b.ReportMetric(float64((cpu()-before).Microseconds())/float64(n**treeFiles), "cpu-µs/file")
}

// BenchmarkCp uploads and downloads 415 files, one at a time and in parallel.
func BenchmarkCp(b *testing.B) {
	c, local := harness.StartCluster(b, *treeNodes), b.TempDir()
	writeTree(b, local+"/src", 415, 20)
	took := map[string]time.Duration{}
	for n := 0; b.Loop(); n++ {
		for _, parallel := range []string{"1", "32"} {
			name := fmt.Sprintf("/%d-%s", n, parallel)
			cp := func(way, from, to string) {
				began := time.Now()
				harness.RunFor(b, time.Hour, harness.Program(b, "dfs"), "cp", "-r", "--http", c.Nodes[0].URL(""),
					"--parallel", parallel, from, to)
				took[way+parallel] += time.Since(began)
			}
			cp("up", local+"/src", "dfs:"+name)
			cp("down", "dfs:"+name, local+name)
		}
	}
	for _, way := range []string{"up", "down"} {
		b.ReportMetric(took[way+"32"].Seconds()/float64(b.N), way+"-s")
		b.ReportMetric(float64(took[way+"1"])/float64(took[way+"32"]), way+"-speedup")
	}
}

func writeTree(b *testing.B, top string, files, perDir int) {
	for i := range files {
		dir, content := filepath.Join(top, fmt.Sprint(i/perDir/100), fmt.Sprint(i/perDir)), strings.Repeat("x", 200)
		if i%10 == 0 {
			content = strings.Repeat("x", 10_000)
		}
		if i%perDir == 0 {
			if err := os.MkdirAll(dir, 0o755); err != nil {
				b.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), []byte(content), 0o644); err != nil {
			b.Fatal(err)
		}
	}
}
