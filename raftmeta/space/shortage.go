package space

import "dfs/fs"

// Shortage says that deleted data must give way. It is zero if there is enough space.
type Shortage struct {
	Nodes []fs.NodeID // that have too little
	Bytes uint64      // of file data that should go, not multiplied by replicas
}

// Shortage returns what the nodes lack of the free space that wanted returns for their size. Space
// that a node is freeing counts as free, however long that takes.
//
// Nothing lacks if the other nodes can take all replicas. Nodes that are down count among these, so
// that a restart deletes nothing, unless writes would fail without the full ones. If a repair is
// stuck because no node can take a copy, the nodes that are full lack space in any case.
func (c Cluster) Shortage(wanted func(totalBytes uint64) uint64, repairStuck bool) (s Shortage) {
	var low []fs.NodeInfo
	others, writable := 0, 0
	for _, n := range c.Nodes {
		switch a := Of(&n); {
		case !a.Keeps:
		case n.State == fs.NodeAlive && lack(&n.Load, wanted) > 0:
			low = append(low, n)
		case a.TakesRepairs:
			others, writable = others+1, writable+1
		default:
			others++
		}
	}
	var sum uint64
	for _, n := range low {
		if others < c.Replicas || writable < c.MinReplicas || repairStuck && IsFull(&n.Load) {
			sum += lack(&n.Load, wanted)
			s.Nodes, s.Bytes = append(s.Nodes, n.ID), max(s.Bytes, lack(&n.Load, wanted), sum/uint64(max(c.Replicas, 1)))
		}
	}
	return s
}

// LeftByTrash is the space that the trash leaves free on a node: a tenth. Small nodes need more,
// because writers go on until the garbage is deleted.
func LeftByTrash(totalBytes uint64) uint64 { return max(totalBytes/10, min(totalBytes/4, 8<<30)) }

// LeftBySnapshots is the space that automatic snapshots leave free on a node. It is no more than
// LeftByTrash, so the trash gives way first.
func LeftBySnapshots(totalBytes uint64) uint64 { return max(totalBytes/20, Tight.Bytes(totalBytes)) }
