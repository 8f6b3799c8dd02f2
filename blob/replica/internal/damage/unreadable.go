package damage

import (
	"sync"

	"dfs/fs"
)

// Unreadable has the blobs that could not be put together although all working nodes have replied.
// Asking again is useless until a node or a disk returns. That begins a new epoch, with an empty
// set. It is safe for concurrent use.
type Unreadable struct {
	Members func() []fs.NodeInfo

	mu    sync.Mutex
	ids   Set
	epoch uint64
	sizes map[fs.NodeID]uint64 // of the disks of the nodes that worked at the last look
}

// A node has gained a disk if its size grows by more than one part in growthParts. Some filesystems
// change their size a little all the time.
const growthParts = 256

// Refresh looks at the members, and returns the present epoch. Call it every second or so, or a
// short absence of a node goes unnoticed.
func (u *Unreadable) Refresh() (epoch uint64) {
	members := u.Members()
	u.mu.Lock()
	defer u.mu.Unlock()
	sizes := make(map[fs.NodeID]uint64, len(members))
	for _, n := range members {
		if n.State.IsGone() {
			continue
		}
		sizes[n.ID] = n.Load.DiskTotalBytes
		if before, worked := u.sizes[n.ID]; !worked || sizes[n.ID] > before+before/growthParts {
			u.ids, u.epoch = Set{}, u.epoch+1
		}
	}
	u.sizes = sizes
	return u.epoch
}

// Reset begins a new epoch.
func (u *Unreadable) Reset() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ids, u.epoch = Set{}, u.epoch+1
}

// Add adds a blob, unless the epoch in which the search for it began is over.
func (u *Unreadable) Add(id fs.BlobID, began uint64) {
	u.Refresh()
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.epoch == began {
		u.ids.Add(id)
	}
}

// Has reports whether a blob was unreadable in the present epoch. It does not look at the members.
func (u *Unreadable) Has(id fs.BlobID) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.ids.Has(id)
}
