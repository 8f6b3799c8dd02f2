package space

import (
	"slices"
	"time"

	"dfs/fs"
)

// stuckMemory is how long after a repair was stuck its copies are still expected on the fullest nodes.
const stuckMemory = 10 * time.Minute

// Relief decides which part of a shortage deleted data can relieve by giving way. A repair
// takes all space that is freed until it has finished. So nothing gives way for a node on which it
// cannot finish.
type Relief struct {
	Cluster
	Repair      fs.Relocation
	RepairStuck bool      // see Cluster.Shortage
	LastStuck   time.Time // when RepairStuck was last true
	Freeable    uint64    // if all unused data goes; all copies of a blob count as one
	Writing     bool      // a program has just tried to write to the nearly full disks
}

// Shortage is Cluster.Shortage for the nodes on which giving way helps.
func (r Relief) Shortage(wanted func(totalBytes uint64) uint64) (s Shortage) {
	low := r.Cluster.Shortage(wanted, r.RepairStuck).Nodes
	alive := r.alive()
	owedTo := r.owed(alive)
	writable := count(alive, func(l *fs.Load) bool { return !l.ReadOnly && lack(l, wanted) == 0 })
	var sum uint64
	for _, n := range alive {
		if !slices.Contains(low, n.ID) {
			continue
		}
		l := &n.Load
		owed := owedTo(l)
		servesWriters := owed == 0 && writable < uint64(max(r.MinReplicas, 1))
		if r.Repair.Counted && !l.Degraded && (r.recovers(l, owed, len(alive)) || servesWriters) {
			sum += lack(l, wanted)
			s.Nodes, s.Bytes = append(s.Nodes, n.ID), max(s.Bytes, lack(l, wanted), sum/uint64(max(r.Replicas, 1)))
		}
	}
	if bytes := r.lackOfWriters(); bytes > s.Bytes && len(low) > 0 {
		return Shortage{Nodes: low, Bytes: bytes}
	}
	return s
}

func (r Relief) alive() []fs.NodeInfo {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(n fs.NodeInfo) bool { return n.State != fs.NodeAlive || !Of(&n).Keeps })
}

// owed returns a function that estimates the bytes that the repair has yet to copy to a filling node.
func (r Relief) owed(alive []fs.NodeInfo) func(*fs.Load) uint64 {
	full := count(alive, IsFull)
	filling := max(count(alive, func(l *fs.Load) bool { return lack(l, LeftByTrash) > 0 }), 1)
	return func(l *fs.Load) uint64 {
		bytes := r.Repair.LeftBytes / filling
		if full == 0 { // the count of the repair is older than the reports
			bytes += r.Repair.NoSpaceBytes / filling
		} else if IsFull(l) {
			bytes += r.Repair.NoSpaceBytes / full
		}
		return bytes
	}
}

// recovers reports whether one of so many nodes has room for writes after the repair, if all unused data goes.
func (r Relief) recovers(l *fs.Load, owed uint64, nodes int) bool {
	freed := min(r.Freeable, r.Freeable*uint64(r.Replicas)/uint64(max(nodes, 1)))
	return l.DiskFreeBytes+l.DiskFreeingBytes+freed >= owed+Worthwhile.Bytes(l.DiskTotalBytes)
}

// forWriters leaves out the nearly full nodes on which a refill, or a repair that cannot finish, would
// take the freed space before the writers do.
func (r Relief) forWriters() Cluster {
	alive := r.alive()
	for _, n := range alive { // a repair prefers nodes with room, but was stuck if these have the blobs already
		if l := &n.Load; time.Since(r.LastStuck) > stuckMemory && lack(l, LeftByTrash) == 0 {
			r.Repair.LeftBytes -= min(r.Repair.LeftBytes, l.DiskFreeBytes)
		}
	}
	owedTo, c := r.owed(alive), r.Cluster
	c.Nodes = slices.DeleteFunc(slices.Clone(r.Nodes), func(n fs.NodeInfo) bool {
		l, owed := &n.Load, owedTo(&n.Load)
		refills := l.Degraded && len(r.Nodes) > 1
		hopeless := owed > Headroom(l.DiskTotalBytes) && !r.recovers(l, owed, len(alive))
		return lack(l, Tight.Bytes) > 0 && (refills || hopeless)
	})
	return c
}

// lackOfWriters returns the least that must go so that writes do not fail. That is 0 while a node is down
// and a repair or a refill would take the space: the node's return helps, and a restart
// must delete nothing. It is also 0 if too few nodes would leave the space to the writers.
func (r Relief) lackOfWriters() uint64 {
	isDown := func(n fs.NodeInfo) bool {
		a := Of(&n)
		return n.State != fs.NodeAlive || a.Keeps && !a.TakesWrites && !a.IsFull
	}
	refills := func(n fs.NodeInfo) bool {
		return n.State.Works() && n.Load.Degraded && lack(&n.Load, Tight.Bytes) > 0
	}
	repairs := !r.Repair.Counted || r.Repair.LeftBytes+r.Repair.NoSpaceBytes > 0 || slices.ContainsFunc(r.Nodes, refills)
	usable := r.forWriters()
	if !r.Writing || !usable.IsKnown() || repairs && slices.ContainsFunc(r.Nodes, isDown) {
		return 0
	}
	return uint64(max(-usable.FreeSoon(Tight), 0))
}

func lack(l *fs.Load, wanted func(totalBytes uint64) uint64) uint64 {
	want := wanted(l.DiskTotalBytes)
	return want - min(want, l.DiskFreeBytes+l.DiskFreeingBytes)
}

func count(nodes []fs.NodeInfo, match func(*fs.Load) bool) (n uint64) {
	for i := range nodes {
		if match(&nodes[i].Load) {
			n++
		}
	}
	return n
}
