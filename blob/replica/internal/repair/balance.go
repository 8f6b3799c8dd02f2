package repair

import (
	"math"
	"slices"
	"time"

	"dfs/fs"
)

const (
	// Balancing begins when a node is off its share by balanceGap of its space. It also begins when
	// a node lacks a quarter of its share and at least balanceBytesMin, as a new node does.
	balanceGap      = 0.05
	balanceBytesMin = 64 << 20
	// freeingMax is how long a node takes to delete moved replicas and to report the free space.
	freeingMax = 15 * time.Minute
)

// balancer gives each node a share of the replicas in proportion to its space. It counts what the
// nodes store by the metadata, because their free space lags behind.
type balancer struct {
	moved time.Time // when a replica last began to move
}

// space is how much a node could store: its replicas and its free space.
type space struct {
	bytes float64
	total uint64 // the size of its disks when that was measured
}

// plan sets the excess of the nodes that are to be balanced, and reports whether there are any.
func (b *balancer) plan(t Topology, stored map[fs.NodeID]int64, byZone bool) (uneven bool) {
	groups := map[string][]*member{}
	for _, n := range t {
		if n.isLeaving() || n.Load.DiskTotalBytes == 0 {
			continue
		}
		if time.Since(b.moved) >= freeingMax || n.space.total != n.Load.DiskTotalBytes {
			n.space = space{float64(stored[n.ID]) + float64(n.Load.DiskFreeBytes), n.Load.DiskTotalBytes}
		}
		if n.group = ""; byZone {
			n.group = n.Zone
		}
		groups[n.group] = append(groups[n.group], n)
	}
	for _, nodes := range groups {
		uneven = planGroup(nodes, stored) || uneven
	}
	return uneven
}

func planGroup(nodes []*member, stored map[fs.NodeID]int64) (uneven bool) {
	var used, all float64
	for _, n := range nodes {
		used, all = used+float64(stored[n.ID]), all+n.space.bytes
	}
	share := func(n *member) float64 { return n.space.bytes * used / max(all, 1) }
	excess := func(n *member) float64 { return float64(stored[n.ID]) - share(n) }
	uneven = slices.ContainsFunc(nodes, func(n *member) bool {
		return math.Abs(excess(n)) > n.space.bytes*balanceGap || -excess(n) > max(share(n)/4, balanceBytesMin)
	})
	if uneven {
		for _, n := range nodes {
			n.excess = int64(excess(n))
		}
	}
	return uneven
}

// move counts a move when it begins, so that no more begin than are needed. If it fails, the next
// survey makes up for it.
func (b *balancer) move(from, to *member, length uint32) {
	from.excess -= int64(length)
	to.excess += int64(length)
	b.moved = time.Now()
}

// evensOut reports whether moving a blob brings two nodes closer to their shares. Each such move lowers
// the sum of the squared excesses, so balancing ends. A move to another group would change the shares
// themselves, and the next survey could undo it.
func evensOut(from, to *member, length uint32) bool {
	return from.group == to.group && from.excess > 0 && to.excess < 0 && from.excess-to.excess > int64(length)
}

func (t Topology) stopBalancing() {
	for _, n := range t {
		n.excess = 0
	}
}

// deficit returns how many bytes balancing still wants to move.
func (t Topology) deficit() (bytes int64) {
	for _, n := range t {
		bytes += max(-n.excess, 0)
	}
	return bytes
}

func (n *member) freeShare() float64 {
	return float64(n.Load.DiskFreeBytes) / float64(max(n.Load.DiskTotalBytes, 1))
}

// hasUnevenDisks reports whether the disk usage of two nodes differs by more than balanceGap.
func (t Topology) hasUnevenDisks() bool {
	least, most := 1.0, 0.0
	for _, n := range t {
		if !n.isLeaving() && n.Load.DiskTotalBytes > 0 {
			least, most = min(least, n.freeShare()), max(most, n.freeShare())
		}
	}
	return most-least > balanceGap
}
