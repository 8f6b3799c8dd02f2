package freeing

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// An estimate that took longer than estimateCheap is used for estimateReuse times as long. So
// frequent calls of statfs spend a tenth of the time on a large one.
const (
	estimateCheap = 2 * time.Millisecond
	estimateReuse = 10
)

// garbageSample is how many blobs of the garbage a Sample reads.
const garbageSample = 64

// Capacity is the space of the nodes, and what the cluster can free. All copies of a blob count as
// one.
type Capacity struct {
	space.Cluster
	state.Unused
	garbageMax uint64
	unreported uint64 // deleted from the metadata, and not in the reports of the nodes yet
	overdue    int64  // see Full.Overdue
}

// Coming returns what the nodes may report as freed, even if nothing more gives way. It errs on the high
// side, because a purge cannot be undone, and the garbage is soon deleted.
func (c *Capacity) Coming() uint64 { return c.garbageMax + c.unreported }

// Owed returns the space that is not free yet, but will be when all unused data has given way.
func (c *Capacity) Owed() int64 {
	return c.FreeSoon(space.Writes) - c.Free(space.Writes) + int64(c.Sum()+c.unreported)
}

// Available returns what fits above a level when all unused data has given way.
func (c *Capacity) Available(above space.Level) int64 {
	return c.FreeSoon(above) + int64(c.Sum()+c.unreported) - c.overdue
}

// IsWorthWaiting reports whether a write of so many bytes should wait for the unused data to give way.
// On a small disk, less than one write lies between the levels Writes and Worthwhile.
func (c *Capacity) IsWorthWaiting(bytes int64) bool {
	return c.Available(space.Worthwhile) > 0 && c.Available(space.Writes) >= bytes
}

// Estimator computes the Capacity during one leader term. Its methods may be called from any goroutine.
type Estimator struct {
	Nodes    func() fs.Event
	IsOpen   func(fs.Ino) bool
	Compacts bool // dead bytes in blobs are freed when they are needed
	Full     Full

	history History
	last    atomic.Pointer[estimate]
}

type estimate struct {
	Capacity
	until   time.Time
	orphans uint64 // their number at that time
}

// Disks returns the space of the nodes for data with the policy of an inode. It is cheap.
func (e *Estimator) Disks(v state.View, ino fs.Ino) (space.Cluster, error) {
	config, _, err1 := v.Config()
	policy, err2 := v.FilePolicy(ino)
	event := e.Nodes()
	c := space.Cluster{Nodes: event.Nodes, Replicas: cmp.Or(policy.Replicas, config.Replicas), MinReplicas: event.MinReplicas}
	return c, cmp.Or(err1, err2)
}

// Recent is Measure, but it uses an expensive result for up to a second, unless a file was deleted
// since.
func (e *Estimator) Recent(v state.View) (Capacity, error) {
	stats, err := v.Stats()
	if last := e.last.Load(); last != nil && time.Now().Before(last.until) && stats.Orphans == last.orphans {
		return last.Capacity, err
	}
	return e.Measure(v)
}

// Measure returns the present Capacity. It reads a bounded number of records.
func (e *Estimator) Measure(v state.View) (Capacity, error) {
	began := time.Now()
	nodes, now, err1 := e.sample(v)
	unused, err2 := v.Unused(e.IsOpen)
	stats, err3 := v.Stats()
	if err := cmp.Or(err1, err2, err3); err != nil {
		return Capacity{}, err
	}
	recodes, err := canRecode(v, nodes)
	if err != nil {
		return Capacity{}, err
	}
	if !recodes {
		unused = unused.WithoutRecoding()
	}
	if !e.Compacts || !nodes.CanCompact() {
		unused.Dead = 0
	}
	c := Capacity{Cluster: nodes, Unused: unused, garbageMax: unused.GarbageMax(stats), unreported: e.history.Pending(now)}
	if c.overdue = e.Full.Overdue(c.Owed()); c.overdue > 0 { // the trash must not wait for stripes that stay
		c.garbageMax = unused.WithoutRecoding().GarbageMax(stats)
	}
	until := began
	if took := time.Since(began); took > estimateCheap {
		until = began.Add(min(estimateReuse*took, time.Second))
	}
	e.last.Store(&estimate{c, until, stats.Orphans})
	return c, nil
}

// canRecode reports whether the nodes can take new stripes. The oldest stripe stands for all.
func canRecode(v state.View, nodes space.Cluster) (bool, error) {
	first, err := v.Stripes(fs.BlobID{}, 1)
	if len(first) == 0 {
		return false, err
	}
	s := &first[0]
	b, _, err := v.BlobRecord(s.ID())
	if zones := b.Policy.Zones(); zones != nil {
		nodes.Nodes = slices.DeleteFunc(slices.Clone(nodes.Nodes), func(n fs.NodeInfo) bool {
			return !slices.Contains(zones, n.Zone)
		})
	}
	return nodes.CanCode(s.Data, len(s.Blobs)-s.Data), err
}

// Observe must be called every few seconds, so that later estimates can see what was deleted since.
func (e *Estimator) Observe(v state.View) error {
	nodes, now, err1 := e.sample(v)
	level, err2 := v.Level()
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	e.history.Add(now, reportLag(level, len(nodes.Nodes)))
	if nodes.Free(space.Tight) > 0 {
		e.Full.Reset()
	}
	return nil
}

func (e *Estimator) sample(v state.View) (space.Cluster, Sample, error) {
	nodes, err1 := e.Disks(v, fs.RootIno)
	stats, err2 := v.Stats()
	garbage, err3 := v.Garbage(fs.BlobID{}, garbageSample)
	s := Sample{At: time.Now(), Blobs: int64(stats.BlobBytes), Free: nodes.FreeSoon(space.Empty)}
	s.Overcount = overcount(garbage, min(nodes.Replicas, len(nodes.Nodes)))
	return nodes, s, cmp.Or(err1, err2, err3)
}

// overcount returns Sample.Overcount.
func overcount(garbage []state.GarbageRecord, replicas int) float64 {
	var all, single float64
	for _, g := range garbage {
		if all += float64(g.Length); len(g.Replicas) == 1 {
			single += float64(g.Length)
		}
	}
	return single / max(all, 1) * (1 - 1/float64(max(replicas, 1)))
}

// reportLag returns how long it may take until the nodes report a deletion. Gossip is slower in a large
// cluster. Older versions report space only when they have freed it.
func reportLag(level uint64, nodes int) time.Duration {
	if level < state.LevelFreeingReports {
		return 30 * time.Second
	}
	return 8*time.Second + time.Duration(nodes)*100*time.Millisecond
}
