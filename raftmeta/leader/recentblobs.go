package leader

import (
	"sync"
	"time"

	"dfs/fs"
)

// recentBlobs counts the bytes of the blobs that were committed in the last seconds. The free space
// that nodes report may not show them yet, and must not be reserved a second time.
type recentBlobs struct {
	mu      sync.RWMutex
	seconds [5]struct {
		at    int64 // Unix time
		bytes uint64
	}
}

func (r *recentBlobs) add(blobs []fs.BlobInfo) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now().Unix()
	s := &r.seconds[uint64(now)%uint64(len(r.seconds))]
	if s.at != now {
		s.at, s.bytes = now, 0
	}
	for i := range blobs {
		s.bytes += uint64(blobs[i].Length)
	}
}

func (r *recentBlobs) bytes() (sum uint64) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	now := time.Now().Unix()
	for _, s := range r.seconds {
		if age := now - s.at; age >= 0 && age < int64(len(r.seconds)) {
			sum += s.bytes
		}
	}
	return sum
}
