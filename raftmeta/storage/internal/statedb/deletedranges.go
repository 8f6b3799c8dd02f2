package statedb

import (
	"bytes"
	"slices"
	"sync"
)

// deletedRanges remembers where scans have found many deleted keys in a row, so that later scans
// jump over them. Badger keeps deleted keys until a compaction. They gather at the head of queues
// and of mail directories, and among the extents of a database file.
//
// Invariant: no key of a range exists in any state from the range's log entry on. So a write
// shortens the ranges before it stores a key.
type deletedRanges struct {
	mu      sync.Mutex
	writing uint64         // index of the last write that has begun to store keys
	ranges  []deletedRange // the oldest first
}

// deletedRange is the Badger keys in [from, to).
type deletedRange struct {
	from, to []byte
	since    uint64 // index of a log entry
}

func (r *deletedRange) contains(key []byte) bool {
	return bytes.Compare(r.from, key) <= 0 && bytes.Compare(key, r.to) < 0
}

// deletedRangesMax is small, because each written key is compared with all ranges.
const deletedRangesMax = 16

// end returns up to where no keys exist, from key on, in the state after the log entry at. It
// returns nil if that is not known.
func (d *deletedRanges) end(key []byte, at uint64) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range slices.Backward(d.ranges) {
		if r.since <= at && r.contains(key) {
			return r.to
		}
	}
	return nil
}

// add adds a range that a scan has found, unless a later write has begun. It retains the slices.
func (d *deletedRanges) add(r deletedRange) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.since < d.writing {
		return
	}
	d.ranges = slices.DeleteFunc(d.ranges, func(old deletedRange) bool { return r.contains(old.from) })
	if len(d.ranges) == deletedRangesMax {
		d.ranges = slices.Delete(d.ranges, 0, 1)
	}
	d.ranges = append(d.ranges, r)
}

// store must be called before the log entry at stores a key. A range keeps its part after the key,
// because programs mostly write a file from the beginning to the end.
func (d *deletedRanges) store(key []byte, at uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writing = at
	for i := range d.ranges {
		if r := &d.ranges[i]; r.contains(key) {
			r.from = keyAfter(key)
		}
	}
}

// keyAfter returns the lowest key that is greater than key.
func keyAfter(key []byte) []byte { return append(slices.Clip(key), 0) }
