package freeing

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/space"
)

// Relief decides which part of a shortage the trash and the automatic snapshots can relieve. A repair
// takes all space that is freed until it has finished. So nothing gives way for a node on which it
// cannot finish.
type Relief struct {
	space.Cluster
	Repair      fs.Relocation
	RepairStuck bool   // see space.Cluster.Shortage
	Freeable    uint64 // if all unused data goes; all copies of a blob count as one
	Writing     bool   // a program has just tried to write to the nearly full disks
}

// Shortage is space.Cluster.Shortage for the nodes on which giving way helps.
func (r Relief) Shortage(wanted func(totalBytes uint64) uint64) (s space.Shortage) {
	low := r.Cluster.Shortage(wanted, r.RepairStuck).Nodes
	alive := slices.DeleteFunc(slices.Clone(r.Nodes), func(n fs.NodeInfo) bool { return n.State != fs.NodeAlive || n.Draining })
	full := count(alive, space.IsFull)
	filling := count(alive, func(l *fs.Load) bool { return lack(l, space.LeftByTrash) > 0 })
	writable := count(alive, func(l *fs.Load) bool { return !l.ReadOnly && lack(l, wanted) == 0 })
	var sum uint64
	for _, n := range alive {
		if !slices.Contains(low, n.ID) {
			continue
		}
		l := &n.Load
		owed := r.Repair.LeftBytes / max(filling, 1) // the copies that this node has yet to take
		if full == 0 {                               // the count of the repair is older than the reports
			owed += r.Repair.NoSpaceBytes / max(filling, 1)
		} else if space.IsFull(l) {
			owed += r.Repair.NoSpaceBytes / full
		}
		freed := min(r.Freeable, r.Freeable*uint64(r.Replicas)/uint64(len(alive)))
		recovers := l.DiskFreeBytes+l.DiskFreeingBytes+freed >= owed+space.Worthwhile.Bytes(l.DiskTotalBytes)
		servesWriters := owed == 0 && writable < uint64(max(r.MinReplicas, 1))
		if r.Repair.Counted && !l.Degraded && (recovers || servesWriters) {
			sum += lack(l, wanted)
			s.Nodes, s.Bytes = append(s.Nodes, n.ID), max(s.Bytes, lack(l, wanted), sum/uint64(max(r.Replicas, 1)))
		}
	}
	if bytes := r.lackOfWriters(); bytes > s.Bytes && len(low) > 0 {
		return space.Shortage{Nodes: low, Bytes: bytes}
	}
	return s
}

// lackOfWriters returns the least that must go so that writes do not fail. That is 0 while a node is down
// and a repair or a refill would take the space: the node's return helps, and a restart
// must delete nothing.
func (r Relief) lackOfWriters() uint64 {
	isDown := func(n fs.NodeInfo) bool {
		return n.State != fs.NodeAlive || n.Load.ReadOnly && !n.Draining && !space.IsFull(&n.Load)
	}
	refills := func(n fs.NodeInfo) bool {
		return n.State.Works() && n.Load.Degraded && lack(&n.Load, space.Tight.Bytes) > 0
	}
	repairs := !r.Repair.Counted || r.Repair.LeftBytes+r.Repair.NoSpaceBytes > 0 || slices.ContainsFunc(r.Nodes, refills)
	if !r.Writing || !r.IsKnown() || repairs && slices.ContainsFunc(r.Nodes, isDown) {
		return 0
	}
	return uint64(max(-r.FreeSoon(space.Tight), 0))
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
