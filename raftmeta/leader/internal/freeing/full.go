package freeing

import (
	"sync"
	"time"

	"dfs/fs"
)

const (
	// StallMax is how long writers wait without any of them getting space. The space that they have
	// waited for is then overdue: the estimate was too high, or the nodes cannot free that space.
	StallMax = 150 * time.Second
	// askAgainMax is the longest pause between two requests of a writer that waits.
	askAgainMax = 30 * time.Second
)

// Writer is a user on one mount.
type Writer struct {
	Session fs.SessionID
	UID     uint32
}

// Full keeps track of the time in which the disks have no room for ordinary writes. Its methods may be
// called from any goroutine.
type Full struct {
	mu       sync.Mutex
	taken    map[Writer]int64 // of the pool for small writes
	takenSum int64

	firstWait, lastWait time.Time
	overdue             int64
}

// Fits reports whether a writer may take bytes from a pool. It may have as much as it leaves to
// the others, so a busy writer gets half of the pool at most.
func (f *Full) Fits(w Writer, bytes, pool int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.taken[w]+bytes <= pool-f.takenSum-bytes
}

// Take notes a write that Fits has allowed.
func (f *Full) Take(w Writer, bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.taken == nil {
		f.taken = map[Writer]int64{}
	}
	f.taken[w] += bytes
	f.takenSum += bytes
}

// Waits notes that a writer waits, while owed bytes are yet to be freed.
func (f *Full) Waits(owed int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if now.Sub(f.lastWait) > askAgainMax {
		f.firstWait = now
	}
	f.lastWait = now
	if now.Sub(f.firstWait) >= StallMax {
		f.overdue, f.firstWait = owed, now
	}
}

// Overdue returns how many of the owed bytes nobody should count on.
func (f *Full) Overdue(owed int64) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.overdue = min(f.overdue, max(owed, 0))
	return f.overdue
}

// Admitted notes that an ordinary write has found room.
func (f *Full) Admitted() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.taken, f.takenSum, f.lastWait = nil, 0, time.Time{}
}

// Reset notes that the disks have plenty of room.
func (f *Full) Reset() {
	f.Admitted()
	f.Overdue(0)
}
