package damage

import (
	"sync"
	"time"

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

	endsAt time.Time     // of the epoch; zero: never. See ExpectDisk.
	lasted time.Duration // the last epoch, if endsAt has ended it
}

// The epochs that ExpectDisk ends last twice as long each time, within these bounds.
const epochMin, epochMax = time.Minute, 24 * time.Hour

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
			u.beginEpoch(0)
		}
	}
	if !u.endsAt.IsZero() && time.Now().After(u.endsAt) {
		u.beginEpoch(u.nextLength())
	}
	u.sizes = sizes
	return u.epoch
}

// Reset begins a new epoch.
func (u *Unreadable) Reset() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.beginEpoch(0)
}

func (u *Unreadable) beginEpoch(lasted time.Duration) {
	u.ids, u.epoch, u.endsAt, u.lasted = Set{}, u.epoch+1, time.Time{}, lasted
}

func (u *Unreadable) nextLength() time.Duration { return min(max(2*u.lasted, epochMin), epochMax) }

// ExpectDisk makes the epoch end after some time, because a failed disk may have one of the blobs. Its
// node does not grow at its return if the disk is being drained, or shares a filesystem with another one.
func (u *Unreadable) ExpectDisk() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.endsAt.IsZero() {
		u.endsAt = time.Now().Add(u.nextLength())
	}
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
