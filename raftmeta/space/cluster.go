package space

import (
	"slices"

	"dfs/fs"
)

// Cluster computes how much file data fits on the nodes. All results count the copies of a blob as
// one.
type Cluster struct {
	Nodes                 []fs.NodeInfo
	Replicas, MinReplicas int
}

// Headroom returns the bytes that ordinary writes leave free on a node. Small writes use them while
// the space of deleted files is being freed, and compaction needs them to free any.
func Headroom(totalBytes uint64) uint64 {
	return min(max(totalBytes/1024, 32<<20), 512<<20, totalBytes/8)
}

// A Level is an amount of free space on each node, in eighths of its Headroom.
type Level uint64

// The levels, from the lowest.
const (
	Empty       Level = 0
	SmallWrites Level = 2  // small writes stop here
	Compaction  Level = 4  // compaction stops here
	Writes      Level = 8  // all other writes stop here
	Worthwhile  Level = 9  // a write waits only if that much is going to be free
	Shown       Level = 10 // statfs shows the space above
	Tight       Level = 16 // below it nothing is reserved, and deleted data goes without delay
)

// Bytes returns the level for a node of this size.
func (l Level) Bytes(totalBytes uint64) uint64 { return Headroom(totalBytes) * uint64(l) / 8 }

// fewBlobs is the free space from which on a store that was full takes blobs again, bytes.
const fewBlobs = 6 * fs.BlobMax

// IsFull reports whether a node refuses blobs for lack of space.
func IsFull(l *fs.Load) bool {
	return l.DiskTotalBytes > 0 && (l.DiskFreeBytes < fs.BlobMax || l.ReadOnly && l.DiskFreeBytes < fewBlobs)
}

// HasOnlyHeadroom reports whether a node is too full for ordinary writes.
func HasOnlyHeadroom(l *fs.Load) bool { return l.DiskFreeBytes < Worthwhile.Bytes(l.DiskTotalBytes) }

// loads returns the reports of the nodes that take blobs, or would if they had space.
func (c Cluster) loads() (list []*fs.Load) {
	for i := range c.Nodes {
		if n := &c.Nodes[i]; Of(n).HasDisks {
			list = append(list, &n.Load)
		}
	}
	return list
}

// IsKnown reports whether the figures can prove that something does not fit. They cannot while too
// few nodes work, or while a running node has not measured all its disks.
func (c Cluster) IsKnown() bool {
	unmeasured := func(n fs.NodeInfo) bool { return Of(&n).Keeps && !n.State.IsGone() && n.Load.DiskTotalBytes == 0 }
	return len(c.loads()) >= max(c.MinReplicas, 1) && !slices.ContainsFunc(c.Nodes, unmeasured)
}

// CanCompact reports whether enough nodes take blobs for compaction, which makes all replicas at once.
func (c Cluster) CanCompact() bool {
	staysFull := func(l *fs.Load) bool { return IsFull(l) && l.DiskFreeingBytes == 0 }
	return len(slices.DeleteFunc(c.loads(), staysFull)) >= min(c.Replicas, len(c.Nodes))
}

// Total returns how much would fit on empty disks.
func (c Cluster) Total() int64 {
	return c.fit(func(l *fs.Load) int64 { return int64(l.DiskTotalBytes) })
}

// Below returns how much fits below a level.
func (c Cluster) Below(level Level) int64 {
	return c.fit(func(l *fs.Load) int64 { return int64(level.Bytes(l.DiskTotalBytes)) })
}

// Free returns how much fits above a level now. It is negative if the nodes are below that level.
func (c Cluster) Free(above Level) int64 {
	return c.fit(func(l *fs.Load) int64 {
		kept := int64(above.Bytes(l.DiskTotalBytes))
		if l.ReadOnly {
			return -kept
		}
		return int64(l.DiskFreeBytes) - kept
	})
}

// FreeSoon is Free for the time when the nodes have freed the space of the blobs that they deleted.
func (c Cluster) FreeSoon(above Level) int64 {
	return c.fit(func(l *fs.Load) int64 {
		return int64(l.DiskFreeBytes+l.DiskFreeingBytes) - int64(above.Bytes(l.DiskTotalBytes))
	})
}

// fit returns how much can be written if each node has so much room. A node takes one copy at most,
// so a very large one cannot be filled. Writes go on with fewer copies while MinReplicas nodes have
// room.
func (c Cluster) fit(roomOf func(*fs.Load) int64) int64 {
	var rooms []int64
	var sum int64
	for _, l := range c.loads() {
		rooms, sum = append(rooms, roomOf(l)), sum+max(roomOf(l), 0)
	}
	if len(rooms) == 0 {
		return 0
	}
	slices.Sort(rooms)
	slices.Reverse(rooms)
	withFewest := rooms[min(max(c.MinReplicas, 1), len(rooms))-1]
	if withFewest <= 0 {
		return withFewest
	}
	copies := int64(min(max(c.Replicas, 1), len(rooms)))
	for ; copies > 1 && rooms[0] > sum/copies; copies-- { // this node gets a copy of everything
		sum, rooms = sum-rooms[0], rooms[1:]
	}
	return max(sum/copies, withFewest)
}
