package age

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"dfs/test/age/internal/curve"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/size"
)

const mib = 1 << 20

func (l *life) nodes() (all []*harness.Process) {
	for _, n := range l.cluster.Nodes {
		all = append(all, n.Process)
	}
	return all
}

func (l *life) mounts() []*harness.Process { return []*harness.Process{l.a.Process, l.b.Process} }

// cpu returns the processor time of all nodes and mounts so far.
func (l *life) cpu() (sum time.Duration) {
	for _, p := range append(l.nodes(), l.mounts()...) {
		sum += p.CPU()
	}
	return sum
}

// allTraffic returns the bytes that all nodes and mounts have read from disks and written so far.
func (l *life) allTraffic() (bytes float64) {
	for _, p := range append(l.nodes(), l.mounts()...) {
		bytes += size.OfProcess(l.T, p.WorkerPID(), "io", "read_bytes") + size.OfProcess(l.T, p.WorkerPID(), "io", "write_bytes")
	}
	return bytes
}

// logTraffic and blobTraffic are like allTraffic, for one kind of disk; see separateFiles.
func (l *life) logTraffic() float64  { return l.trafficAt("meta/wal") }
func (l *life) blobTraffic() float64 { return l.trafficAt("blobs") }

func (l *life) trafficAt(dir string) (bytes float64) {
	for _, n := range l.cluster.Nodes {
		bytes += trafficOf(filepath.Join(n.Data, dir))
	}
	return bytes
}

func (l *life) measureSizes() {
	l.measureProcesses("nodes", l.nodes())
	l.measureProcesses("mounts", l.mounts())
	var metadata, all float64
	for _, n := range l.cluster.Nodes {
		metadata += spaceOf(filepath.Join(n.Data, "meta"))
		all += spaceOf(n.Data)
	}
	leader := l.cluster.Leader()
	status := must.Get(l.cluster.Status(leader))
	l.record("metadata, MiB", curve.Mean, l.metric(leader, "dfs_metadata_bytes")/mib)
	l.record("metadata on all disks, MiB", curve.Peak, metadata/mib)
	l.record("blobs, MiB", curve.Mean, float64(status.Blobs.Bytes)/mib)
	l.record("blobs, number", curve.Mean, float64(status.Blobs.Count))
	l.record("blobs on all disks, MiB", curve.Peak, (all-metadata)/mib)
	l.record("snapshots, number", curve.Median, float64(status.Snapshots.Automatic))
}

func (l *life) measureProcesses(name string, processes []*harness.Process) {
	var kib, descriptors float64
	for _, p := range processes {
		kib += size.OfProcess(l.T, p.WorkerPID(), "status", "RssAnon")
		descriptors += float64(len(must.Get(os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.WorkerPID())))))
	}
	l.record(name+", memory MiB", curve.Mean, kib/1024)
	l.record(name+", descriptors", curve.Mean, descriptors)
}

// spaceOf returns the bytes that the files in a directory take on their disk.
func spaceOf(dir string) (bytes float64) {
	must.Do(filepath.Walk(dir, func(path string, info iofs.FileInfo, err error) error {
		if path != dir && errors.Is(err, iofs.ErrNotExist) {
			return nil // the node has just removed it
		}
		if err == nil && info.Name() != "ballast" {
			bytes += float64(info.Sys().(*syscall.Stat_t).Blocks * 512)
		}
		return err
	}))
	return bytes
}

func (l *life) metric(n *harness.Node, name string) float64 {
	page := harness.Run(l, "curl", "-fsS", "--noproxy", "*", n.MetricsURL("/metrics"))
	_, rest, found := strings.Cut(page, "\n"+name+" ")
	if !found {
		l.Fatalf("%s has no metric %s", n.Name, name)
	}
	return must.Get(strconv.ParseFloat(strings.Fields(rest)[0], 64))
}
