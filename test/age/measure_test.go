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
	"dfs/test/age/internal/team"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/size"
)

const (
	mib = 1 << 20
	// backgroundMiB is what the snapshots' schedule, the trash and garbage collection write during a
	// task that writes nothing. Less traffic counts as this much.
	backgroundMiB = 4
	// backlogAge is how long the leader keeps small synced writes in the metadata, before it moves them
	// to blobs; see blob/compact.
	backlogAge = 5 * time.Second
	// calmSpan is long enough for the kernel's processor times, which have steps of 10 ms.
	calmSpan = 300 * time.Millisecond
)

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

// directTraffic is like allTraffic, for the logs and the blobs; see separateState.
func (l *life) directTraffic() (bytes float64) {
	for _, n := range l.cluster.Nodes {
		bytes += trafficOf(n.Data)
	}
	return bytes
}

func (l *life) measureTask(task team.Task) {
	l.awaitCalm()
	used := l.measureWork(task.Name, func() {
		before := commandsCPU()
		l.run("do", task, l.day, l.a.Dir, l.b.Dir)
		l.pace.note(task.Name, l.day, commandsCPU()-before)
		l.dfs("sync", l.a.Dir) // otherwise the next task would pay for unsynced files
	})
	l.costs.Add(task.Name+", processor seconds", curve.Least, l.day, used.Seconds()/l.pace.during(task.Name))
	if l.isCompared() && task.SyncsMuch {
		time.Sleep(backlogAge)
	}
}

// measureCommand is for work that scans the metadata. Its cost rises and falls between two compactions
// of the state, so the least value would be a matter of luck.
func (l *life) measureCommand(name string, work func()) {
	l.awaitCalm()
	l.costs.Add(name+", processor seconds", curve.Median, l.day, l.pace.scaled(l.measureWork(name, work)))
}

// measureWork records the disk traffic during some work, and returns the processor time.
func (l *life) measureWork(name string, work func()) time.Duration {
	used, traffic := l.measure(l.directTraffic, work)
	l.costs.Add(name+", disk MiB", curve.Least, l.day, max(backgroundMiB, traffic/mib))
	return used
}

func (l *life) measureDay(work func()) {
	used, traffic := l.measure(l.allTraffic, work)
	l.costs.Add("whole day, processor seconds", curve.Mean, l.day, l.pace.scaled(used))
	l.costs.Add("whole day, disk MiB", curve.Mean, l.day, traffic/mib)
}

func (l *life) measure(traffic func() float64, work func()) (cpu time.Duration, bytes float64) {
	cpuBefore, bytesBefore := l.cpu(), traffic()
	work()
	return l.cpu() - cpuBefore, traffic() - bytesBefore
}

// awaitCalm lets background work end on the compared days, so that the next task does not pay for it.
func (l *life) awaitCalm() {
	if !l.isCompared() {
		return
	}
	must.Happen(l, taskTimeout, "the cluster comes to rest", func() bool {
		before := l.cpu()
		time.Sleep(calmSpan)
		return l.cpu()-before <= calmSpan/3
	})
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
	l.costs.Add("metadata, MiB", curve.Mean, l.day, l.metric(leader, "dfs_metadata_bytes")/mib)
	l.costs.Add("metadata on all disks, MiB", curve.Peak, l.day, metadata/mib)
	l.costs.Add("blobs, MiB", curve.Mean, l.day, float64(status.Blobs.Bytes)/mib)
	l.costs.Add("blobs, number", curve.Mean, l.day, float64(status.Blobs.Count))
	l.costs.Add("blobs on all disks, MiB", curve.Peak, l.day, (all-metadata)/mib)
	l.costs.Add("snapshots, number", curve.Median, l.day, float64(status.Snapshots.Automatic))
}

func (l *life) measureProcesses(name string, processes []*harness.Process) {
	var kib, descriptors float64
	for _, p := range processes {
		kib += size.OfProcess(l.T, p.WorkerPID(), "status", "RssAnon")
		descriptors += float64(len(must.Get(os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.WorkerPID())))))
	}
	l.costs.Add(name+", memory MiB", curve.Mean, l.day, kib/1024)
	l.costs.Add(name+", descriptors", curve.Mean, l.day, descriptors)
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

// measureNewVoter lets a node join until it has all metadata, and removes it. Its reserve leaves no
// space for blobs, so the others' data stays where it is.
func (l *life) measureNewVoter() {
	c := l.cluster
	wanted := must.Get(c.Status(c.Leader())).Commit
	n := c.Add()
	n.Flags = []string{"--reserve", fmt.Sprint(diskBytes)}
	began := time.Now()
	n.Start()
	must.Happen(l, taskTimeout, "a new node has the metadata", func() bool {
		s, err := c.Status(n)
		return err == nil && s.Applied >= wanted
	})
	l.costs.Add("new voter, seconds", curve.Mean, l.day, l.pace.scaled(time.Since(began)))
	l.costs.Add("new voter, processor seconds", curve.Mean, l.day, l.pace.scaled(n.CPU()))
	c.Remove(n)
	c.WaitFormed(3)
}
