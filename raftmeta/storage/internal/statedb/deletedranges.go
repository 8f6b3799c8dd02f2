package statedb

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync"
)

// deletedRanges remembers where scans have found many deleted keys in a row, so that later scans
// jump over them. Badger keeps deleted keys until a compaction. They gather at the head of queues
// and of mail directories, and among the extents of a database file.
//
// Invariant: no key of a range exists in any state from the range's log entry on. So a write splits
// the range with its key before it stores the key. A scan reads an older state, so its range is split
// at the keys that were stored since.
type deletedRanges struct {
	mu       sync.Mutex
	newest   rangeSet
	replaced rangeSet // by larger ranges; they still serve the readers of earlier states
	spent    uint64   // the steps that scans have taken to find all ranges so far

	stored    []storedKey // the last ones, in the order of the writes
	forgotten uint64      // index of the last log entry with a key that stored no longer has
}

const (
	deletedRangesMax = 4096 // in a rangeSet
	// storedKeysMin is how many keys may be stored during a scan without the loss of its range.
	storedKeysMin = 16 << 10
)

type storedKey struct {
	key []byte
	at  uint64 // index of a log entry
}

// deletedRange is the Badger keys in [from, to).
type deletedRange struct {
	from, to []byte
	since    uint64 // index of a log entry
	steps    uint64 // that a scan would need without the range; an estimate
	// worth is steps, plus the value of spent at the last use. So a range stays until scans have spent
	// as much on other ranges as it would cost to find it again.
	worth uint64
}

func (r *deletedRange) contains(key []byte) bool {
	return bytes.Compare(r.from, key) <= 0 && bytes.Compare(key, r.to) < 0
}

func (r *deletedRange) isEmpty() bool { return bytes.Compare(r.from, r.to) >= 0 }

// end returns up to where no keys exist, from key on, in the state after the log entry at. It
// returns nil if that is not known.
func (d *deletedRanges) end(key []byte, at uint64) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, set := range [...]rangeSet{d.newest, d.replaced} {
		if i, found := set.search(key); found && set[i].since <= at {
			set[i].worth = d.spent + set[i].steps
			return set[i].to
		}
	}
	return nil
}

// add adds a range that a scan has found. r.steps are those that the scan has taken. It retains the
// slices.
func (d *deletedRanges) add(r deletedRange) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.since < d.forgotten {
		return
	}
	d.spent += r.steps
	jumped := uint64(0)
	for _, old := range d.newest.overlapping(&r) {
		jumped = max(jumped, old.steps) // not the sum: both parts of a split range have all its steps
		d.replaced.put(*old)
	}
	r.steps += jumped
	r.worth = d.spent + r.steps
	d.newest.put(r)
	for _, k := range slices.Backward(d.stored) {
		if k.at <= r.since {
			break
		}
		if r.contains(k.key) {
			d.newest.split(k.key)
		}
	}
}

// store must be called before the log entry at stores a key. It retains the key.
func (d *deletedRanges) store(key []byte, at uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.stored) == 2*storedKeysMin {
		d.forgotten = d.stored[storedKeysMin-1].at
		d.stored = slices.Delete(d.stored, 0, storedKeysMin)
	}
	d.stored = append(d.stored, storedKey{key, at})
	d.newest.split(key)
	d.replaced.split(key)
}

// rangeSet has sorted ranges that do not overlap.
type rangeSet []*deletedRange

// search returns the index of the first range that ends after a key, and whether it contains the key.
func (s rangeSet) search(key []byte) (i int, found bool) {
	i = sort.Search(len(s), func(i int) bool { return bytes.Compare(s[i].to, key) > 0 })
	return i, i < len(s) && s[i].contains(key)
}

func (s rangeSet) overlapping(r *deletedRange) rangeSet {
	first, _ := s.search(r.from)
	return s[first:sort.Search(len(s), func(i int) bool { return bytes.Compare(s[i].from, r.to) >= 0 })]
}

// put adds a range that is not empty. Other ranges keep only what lies outside of it.
func (s *rangeSet) put(r deletedRange) {
	first, _ := s.search(r.from)
	old := s.overlapping(&r)
	if len(old) == 0 {
		s.replace(first, 0, &r)
		return
	}
	before, after := *old[0], *old[len(old)-1]
	before.to, after.from = r.from, r.to
	s.replace(first, len(old), &before, &r, &after)
}

// split takes a key out of its range, if it is in one. Programs mostly write a file from the
// beginning to the end. So the part before the key may have no deleted keys, and is worth nothing
// until a scan uses it.
func (s *rangeSet) split(key []byte) {
	if i, found := s.search(key); found {
		before, after := *(*s)[i], (*s)[i]
		before.to, before.worth, after.from = key, 0, keyAfter(key)
		s.replace(i, 1, &before, after)
	}
}

// replace replaces n ranges. If there are too many then, it drops the quarter with the least worth.
func (s *rangeSet) replace(first, n int, with ...*deletedRange) {
	*s = slices.Replace(*s, first, first+n, slices.DeleteFunc(with, (*deletedRange).isEmpty)...)
	if len(*s) > deletedRangesMax {
		slices.SortFunc(*s, func(a, b *deletedRange) int { return cmp.Compare(b.worth, a.worth) })
		*s = slices.Delete(*s, deletedRangesMax*3/4, len(*s))
		slices.SortFunc(*s, func(a, b *deletedRange) int { return bytes.Compare(a.from, b.from) })
	}
}

// keyAfter returns the lowest key that is greater than key.
func keyAfter(key []byte) []byte { return append(slices.Clip(key), 0) }
