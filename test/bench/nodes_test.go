package bench

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
)

const idleTime = 20 * time.Second

// usage is what one node has received, sent and stored, in bytes, and its processor time.
type usage struct {
	network, metadata, blobs float64
	cpu                      time.Duration
}

// BenchmarkNodes measures what each node of clusters of different sizes costs, with the same work: 2000
// files of 4 KiB and 64 MiB in one file. Nodes with metadata ("holder") and others ("storage") are
// counted separately.
func BenchmarkNodes(b *testing.B) {
	for _, size := range []int{3, 10, 25, 50} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			c, f := harness.StartNetnsCluster(b, 3)
			for len(c.Nodes) < size {
				c.Add().Start()
				c.WaitFormedAt(c.Nodes[0], len(c.Nodes))
			}
			m := c.Mount()
			var idle, busy map[string]usage
			var took time.Duration
			for b.Loop() {
				time.Sleep(10 * time.Second) // the last node has just joined
				before := measure(b, c, f)
				time.Sleep(idleTime)
				between := measure(b, c, f)
				began := time.Now()
				m.Sh(10*time.Minute, `mkdir d && for i in $(seq 2000); do head -c 4096 /dev/urandom > d/$i; done
					head -c 64M /dev/urandom > large && sync large d`)
				c.WaitSettled(5 * time.Minute)
				after := measure(b, c, f)
				took = time.Since(began)
				idle, busy = average(b, c, before, between), average(b, c, between, after)
			}
			b.ReportMetric(0, "ns/op") // removes this metric from the output
			for kind, u := range busy {
				idleRate := idle[kind].network / idleTime.Seconds()
				b.ReportMetric(idleRate/1e3, "idle-kB/s/"+kind)
				b.ReportMetric(100*idle[kind].cpu.Seconds()/idleTime.Seconds(), "idle-%cpu/"+kind)
				b.ReportMetric((u.network-idleRate*took.Seconds())/1e6, "MB-network/"+kind) // a busy machine takes longer
				b.ReportMetric(u.metadata/1e6, "MB-metadata/"+kind)
				b.ReportMetric(u.blobs/1e6, "MB-blobs/"+kind)
			}
		})
	}
}

// measure returns the usage of each node since it was started.
func measure(b *testing.B, c *harness.Cluster, f *harness.Fabric) map[string]usage {
	b.Helper()
	all := map[string]usage{}
	for _, n := range c.Nodes {
		all[n.Name] = usage{network: float64(f.Traffic(n)), metadata: size(b, filepath.Join(n.Data, "meta")),
			blobs: size(b, filepath.Join(n.Data, "blobs")),
			cpu:   n.CPU()}
	}
	return all
}

// size returns the disk space of the files in a directory, in bytes. A node may delete files meanwhile.
func size(b *testing.B, dir string) (bytes float64) {
	b.Helper()
	err := filepath.WalkDir(dir, func(path string, _ iofs.DirEntry, err error) error {
		var s syscall.Stat_t
		if err == nil {
			err = syscall.Lstat(path, &s)
		}
		if errors.Is(err, iofs.ErrNotExist) {
			return nil
		}
		bytes += float64(s.Blocks * 512)
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return bytes
}

// average returns the growth of the usage for each kind of node, on average.
func average(b *testing.B, c *harness.Cluster, from, to map[string]usage) map[string]usage {
	b.Helper()
	s, err := c.Status()
	if err != nil {
		b.Fatal(err)
	}
	sum, count := map[string]usage{}, map[string]float64{}
	for _, n := range s.Nodes {
		kind := kindOf(&n)
		was, is, u := from[string(n.ID)], to[string(n.ID)], sum[kind]
		sum[kind] = usage{u.network + is.network - was.network, u.metadata + is.metadata - was.metadata,
			u.blobs + is.blobs - was.blobs, u.cpu + is.cpu - was.cpu}
		count[kind]++
	}
	for kind, u := range sum {
		n := count[kind]
		sum[kind] = usage{u.network / n, u.metadata / n, u.blobs / n, u.cpu / time.Duration(n)}
	}
	if _, err := fmt.Fprintf(os.Stderr, "%d nodes: %v\n", len(s.Nodes), count); err != nil {
		b.Fatal(err)
	}
	return sum
}

func kindOf(n *fs.NodeStatus) string {
	if n.Metadata {
		return "holder"
	}
	return "storage"
}
