package space

import (
	"fmt"
	"math"
	"slices"

	"dfs/fs"
)

// Drain finds out beforehand whether the other servers can take the blobs of a node. Its estimates are
// lower bounds, so it never objects to a drain that can succeed. A server that is down may return, and
// counts as having room.
type Drain struct {
	node   fs.NodeID
	used   uint64               // of the node's disks, bytes; 0: unknown
	rooms  map[fs.NodeID]uint64 // of the other servers, bytes
	groups map[string]*drainGroup
	bytes  uint64 // of all blobs

	lacksServers int
}

// drainGroup has the blobs that the same other servers have already.
type drainGroup struct {
	holders []fs.NodeID
	bytes   uint64 // that must be copied
}

// roomUnknown is more than any node has, and leaves room to add.
const roomUnknown = math.MaxUint64 >> 12

// NewDrain returns the Drain of one of the members, without blobs.
func NewDrain(members []fs.NodeInfo, node fs.NodeID) *Drain {
	d := &Drain{node: node, rooms: map[fs.NodeID]uint64{}, groups: map[string]*drainGroup{}}
	for i := range members {
		n, can := &members[i], Of(&members[i])
		switch l := &n.Load; {
		case n.ID == node:
			d.used = l.DiskTotalBytes - min(l.DiskFreeBytes, l.DiskTotalBytes)
		case can.IsFull:
			d.rooms[n.ID] = l.DiskFreeingBytes
		case can.HasDisks && !l.Degraded:
			d.rooms[n.ID] = l.DiskFreeBytes + l.DiskFreeingBytes
		case can.Keeps:
			d.rooms[n.ID] = roomUnknown
		}
	}
	return d
}

// Add counts a blob of the node, which wants so many replicas.
func (d *Drain) Add(replicas []fs.NodeID, wanted int, length uint32) {
	d.bytes += uint64(length)
	d.lacksServers = max(d.lacksServers, wanted-len(d.rooms))
	holders := slices.DeleteFunc(slices.Clone(replicas), func(id fs.NodeID) bool {
		_, isOtherServer := d.rooms[id]
		return !isOtherServer
	})
	if len(holders) >= wanted {
		return
	}
	slices.Sort(holders)
	key := fmt.Sprint(holders)
	if d.groups[key] == nil {
		d.groups[key] = &drainGroup{holders: holders}
	}
	d.groups[key].bytes += uint64(length) * uint64(wanted-len(holders))
}

// Lack returns how many more servers the blobs need, or else how many more bytes on the other servers.
func (d *Drain) Lack() (servers int, bytes uint64) {
	if d.lacksServers > 0 {
		return d.lacksServers, 0
	}
	stored := 1.0 // share of a blob's length that compression leaves, at most
	if d.used > 0 && d.used < d.bytes {
		stored = float64(d.used) / float64(d.bytes)
	}
	lack := func(needed uint64, except []fs.NodeID) uint64 {
		needed = uint64(stored * float64(needed))
		for id, room := range d.rooms {
			if !slices.Contains(except, id) {
				needed -= min(needed, room)
			}
		}
		return needed
	}
	var all, apart uint64
	for _, g := range d.groups {
		all, apart = all+g.bytes, apart+lack(g.bytes, g.holders)
	}
	return 0, max(apart, lack(all, nil))
}
