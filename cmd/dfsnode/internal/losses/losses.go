// Package losses tracks the moments at which a node may have lost blobs: its start, and failures of
// disks. Until the leader has voided the node's votes, a commit may still list such a blob there. So
// only an inspection of later metadata shows that the node has all its copies.
package losses

import (
	"slices"
	"sync"

	"dfs/blob/replica"
	"dfs/fs"
	"dfs/fs/broadcast"
)

// Tracker counts the losses of one process. Any goroutine may use it.
type Tracker struct {
	Due chan struct{} // capacity 1; gets a token when Report must be called

	mu       sync.Mutex
	count    uint64
	reported uint64 // the value of count before the votes were last voided
	index    uint64 // a Raft index at which that had happened
}

// Add notes a possible loss. It never blocks.
func (l *Tracker) Add() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	broadcast.Notify(l.Due)
}

// Whole returns the value for fs.Upkeep.Whole, given that of the keeper.
func (l *Tracker) Whole(inspected uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reported < l.count || inspected < l.index {
		return 0
	}
	return inspected
}

// damagedMax bounds fs.Status.OnlyDamaged. With more, the disk is failing, and no copy on it counts.
const damagedMax = 256

// OnlyDamaged returns the value for fs.Status.OnlyDamaged.
func (l *Tracker) OnlyDamaged(k *replica.Counts, list *replica.DamageList) []fs.BlobID {
	if k.Damaged == 0 || k.Damaged > damagedMax || k.Missing > k.Damaged || l.Whole(k.Inspected) == 0 {
		return nil
	}
	return slices.SortedFunc(list.Snapshot().All(), fs.BlobID.Compare)
}

// Report calls void, which voids the node's votes and returns a Raft index after that.
func (l *Tracker) Report(void func() (uint64, error)) error {
	l.mu.Lock()
	count := l.count
	l.mu.Unlock()
	index, err := void()
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reported, l.index = count, index
	return nil
}
