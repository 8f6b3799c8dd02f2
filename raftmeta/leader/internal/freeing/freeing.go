// Package freeing covers the time until the space of deleted data is free. An [Estimator] adds up that
// space, and [Full] keeps track of the writers meanwhile.
// See ../../DESIGN.md, "Space of deleted files".
package freeing

import (
	"slices"
	"sync"
	"time"
)

// Sample is the cluster's used and free space at one moment, in bytes. All copies of a blob count
// as one.
type Sample struct {
	At    time.Time
	Blobs int64 // in the metadata
	Free  int64 // or being freed, as the nodes report it
	// Overcount is the part of the garbage's bytes that will not become free space, 0 … 1: a blob of a stripe
	// has only one copy.
	Overcount float64
}

// History has the recent samples. Its methods may be called from any goroutine.
type History struct {
	mu      sync.Mutex
	samples []Sample // the oldest first
}

// Add must be called every few seconds. Space that the nodes have not reported after lag counts
// as used.
func (h *History) Add(s Sample, lag time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = append(slices.DeleteFunc(h.samples, func(old Sample) bool { return s.At.Sub(old.At) > lag }), s)
}

// Pending returns the bytes that the nodes are about to report. Blobs and free space add up to a
// constant, so it is what that sum has lost, but no more than was deleted.
func (h *History) Pending(now Sample) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	var pending, deleted, over int64
	next := now
	for _, s := range slices.Backward(h.samples) {
		deleted += max(0, s.Blobs-next.Blobs)
		over += int64(s.Overcount * float64(max(0, s.Blobs-next.Blobs)))
		pending, next = max(pending, min(deleted, s.Blobs+s.Free-now.Blobs-now.Free)-over), s
	}
	return uint64(pending)
}
