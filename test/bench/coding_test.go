package bench

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

var codingGiB = flag.Int("coding.gib", 2, "GiB of files for BenchmarkCoding; the disk of TMPDIR needs up to three times as much")

const (
	codingWait   = time.Hour
	codingSample = 2 // files of 256 MiB that are read to compare the speed
	codingRounds = 3

	// codingBacklog is how many files of 256 MiB may wait to be coded. Their three copies need more space.
	codingBacklog = 16
)

// BenchmarkCoding stores files in six nodes with the erasure code 4+2. It measures the space, the speed
// beside that of replicated files, and how long a replaced node needs to copy its share. With any two
// nodes killed, all files must be right.
func BenchmarkCoding(b *testing.B) {
	for b.Loop() {
		c, f := harness.StartNetnsCluster(b, 5, "--code-after", "10s", "--sweep-interval", "2s", "--garbage-grace", "2s")
		c.Add().Start() // six nodes that start at the same moment refuse to form a cluster
		c.WaitFormed(6)
		m := c.Mount()
		m.Sh(time.Minute, "mkdir coded plain")
		if err := errors.Join(c.Dfs(c.Addrs(), "policy", "set", "/coded", "--code", "4+2").Failure(),
			c.Dfs(c.Addrs(), "policy", "set", "/plain", "--code", "off").Failure()); err != nil {
			b.Fatal(err)
		}
		writeCodingFiles(b, m, "plain", codingSample, func(int) {})
		plain := c.WaitSettled(codingWait).Blobs.Bytes
		plainDisk := blobSpace(b, c)
		writeCodingFiles(b, m, "coded", *codingGiB*4, func(i int) { waitCoded(b, c, i-codingBacklog) })
		began := time.Now()
		waitCoded(b, c, *codingGiB*4)
		report(b, time.Since(began).Seconds(), "s-until-coded")
		written := float64(*codingGiB << 30)
		report(b, float64(c.WaitSettled(codingWait).Blobs.Bytes-plain)/written, "blob-bytes/byte")
		report(b, (blobSpace(b, c)-plainDisk)/written, "disk-bytes/byte")
		compareReads(b, c)
		killPairs(b, c)
		report(b, (blobSpace(b, c)-plainDisk)/written, "disk-bytes/byte/later")
		replaceNode(b, c, f)
	}
	b.ReportMetric(0, "ns/op") // removes this metric from the output
}

// writeCodingFiles writes files of 256 MiB one after the other, and adds their checksums to the file
// "sums". It calls before with the number of each file.
func writeCodingFiles(b *testing.B, m *harness.Mount, dir string, files int, before func(int)) {
	b.Helper()
	var took time.Duration
	for i := range files {
		before(i)
		began := time.Now()
		m.Sh(codingWait, fmt.Sprintf("head -c 256M /dev/urandom | tee %[1]s/%[2]d | sha256sum | sed 's|-|%[1]s/%[2]d|' >> sums; sync %[1]s/%[2]d", dir, i))
		took += time.Since(began)
		if i%16 == 15 {
			report(b, float64(i+1)*256/took.Seconds(), "MiB/s-written/"+dir)
		}
	}
	report(b, float64(files)*256/took.Seconds(), "MiB/s-written/"+dir)
}

// blobSpace returns the disk space that all nodes use for blobs, in bytes.
func blobSpace(b *testing.B, c *harness.Cluster) (sum float64) {
	b.Helper()
	for _, n := range c.Nodes {
		sum += size(b, filepath.Join(n.Data, "blobs"))
	}
	return sum
}

// report also prints the metric at once, because the whole benchmark takes long.
func report(b *testing.B, value float64, unit string) {
	b.ReportMetric(value, unit)
	fmt.Fprintf(os.Stderr, "%s  %.4g %s\n", time.Now().Format(time.TimeOnly), value, unit)
}

// waitCoded waits until as much is coded as this number of files of 256 MiB has. The ends of the
// files may be too short to be coded.
func waitCoded(b *testing.B, c *harness.Cluster, files int) {
	b.Helper()
	must.Eventually(b, codingWait, func() error {
		s, err := c.Status()
		if err == nil && int(s.Blobs.CodedBytes>>20) < files*256*95/100 {
			err = fmt.Errorf("only %d MiB are coded", s.Blobs.CodedBytes>>20)
		}
		return err
	})
}

// compareReads reads coded and replicated files in turn, each time with a new mount, which has nothing in
// its cache.
func compareReads(b *testing.B, c *harness.Cluster) {
	b.Helper()
	took := map[string]time.Duration{}
	for range codingRounds {
		for _, dir := range []string{"plain", "coded"} {
			m := c.Mount()
			began := time.Now()
			for i := range codingSample {
				m.Sh(codingWait, fmt.Sprintf("cat %s/%d > /dev/null", dir, i))
			}
			took[dir] += time.Since(began)
			m.Unmount()
		}
	}
	for dir, d := range took {
		report(b, codingRounds*codingSample*256/d.Seconds(), "MiB/s-read/"+dir)
	}
}

// killPairs kills each pair of nodes, one after the other. Each time it checks three files or a few
// more, so that all files are read at least once while two nodes are dead.
func killPairs(b *testing.B, c *harness.Cluster) {
	b.Helper()
	files := *codingGiB*4 + codingSample
	parts := min(15, files/3)
	var took time.Duration
	pairs := 0
	for i, first := range c.Nodes {
		for _, second := range c.Nodes[i+1:] {
			first.Kill()
			second.Kill()
			m := c.Mount()
			began := time.Now()
			m.Sh(codingWait, fmt.Sprintf("awk 'NR %% %d == %d' sums | sha256sum --quiet -c", parts, pairs%parts))
			took += time.Since(began)
			m.Unmount()
			first.Restart()
			second.Restart()
			c.WaitFormed(len(c.Nodes))
			pairs++
		}
	}
	report(b, float64(pairs*files/parts)*256/took.Seconds(), "MiB/s-read/without-two-nodes")
}

// replaceNode deletes the data of a node, and waits until it has all its blobs again.
func replaceNode(b *testing.B, c *harness.Cluster, f *harness.Fabric) {
	b.Helper()
	node := c.Follower()
	s, err := c.Status(c.Leader())
	if err != nil {
		b.Fatal(err)
	}
	node.Kill()
	if err := os.RemoveAll(node.Data); err != nil {
		b.Fatal(err)
	}
	before := f.Traffic(node)
	began := time.Now()
	node.Restart()
	must.Eventually(b, codingWait, func() error {
		now, err := c.Status(node)
		if err == nil && now.Upkeep.Whole < s.Commit {
			err = fmt.Errorf("%d blobs are missing", now.Upkeep.Missing)
		}
		return err
	})
	report(b, time.Since(began).Seconds(), "s-until-replaced")
	report(b, float64(f.Traffic(node)-before)/(1<<30), "GiB-network/replaced")
	report(b, size(b, filepath.Join(node.Data, "blobs"))/(1<<30), "GiB-disk/replaced")
}
