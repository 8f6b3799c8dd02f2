package node

import (
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

// refillMargin is the time for the keeper to notice that a disk has failed, and for the leader to count the
// copies that the node has given up.
const refillMargin = 10 * time.Minute

// refillWatch finds out when a node has restored or given up all copies of its failed disks. From then
// on the leader knows what is lacking, and can judge whether a repair fits.
type refillWatch struct {
	mu     sync.Mutex
	failed []string  // paths
	since  time.Time // from when on the same disks were failed, and no copy was missing
}

// isPending must be called regularly. whole says that the node has all copies that the metadata lists.
func (w *refillWatch) isPending(disks []fs.DiskStatus, whole bool) bool {
	var failed []string
	for _, d := range disks {
		if d.State != fs.DiskWorks {
			failed = append(failed, d.Path)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !whole || !slices.Equal(failed, w.failed) {
		w.failed, w.since = failed, time.Now()
	}
	return len(failed) > 0 && time.Since(w.since) < refillMargin
}
