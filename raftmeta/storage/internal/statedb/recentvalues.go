package statedb

import "sync"

// recentValues keeps the values that were read or written last, as they are stored. The next
// commands often need them again: many files are created, written, renamed and removed within a
// short time, and each write needs the old value for the state checksum. Badger would look for each
// key in all tables that may have it.
//
// It has at most one value for a key, the newest one. Only those who read the state at or after the
// log entry that wrote it get it. All others, and those who want another key, must ask Badger.
type recentValues struct {
	bytesMax int // of each of the two maps

	mu       sync.Mutex
	writing  uint64                 // index of the last write that has begun
	young    map[string]recentValue // has the newer value if both maps have a key
	old      map[string]recentValue // what young was when it was full
	youngest int                    // bytes in young
}

// recentValue is what a key has from a log entry on.
type recentValue struct {
	since  uint64
	stored []byte // nil: the key does not exist
}

// recentValueMax is the length of the largest value that is kept, bytes. Only the data of small files
// is longer, and would take the place of many other records.
const recentValueMax = 512

// recentOverhead is roughly how much memory an entry needs besides its key and value, bytes.
const recentOverhead = 100

func newRecentValues(bytesMax int64) *recentValues {
	return &recentValues{bytesMax: int(bytesMax), young: map[string]recentValue{}, old: map[string]recentValue{}}
}

// get returns what is stored for a key after the log entry at; nil: the key does not exist. ok is
// false if that is not known here. The caller must not modify the result.
func (r *recentValues) get(key []byte, at uint64) (stored []byte, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.find(key, at)
}

// find is get for callers that hold mu.
func (r *recentValues) find(key []byte, at uint64) (stored []byte, ok bool) {
	v, ok := r.young[string(key)]
	if !ok {
		v, ok = r.old[string(key)]
	}
	return v.stored, ok && v.since <= at
}

// begin must be called before the state after the log entry at is written.
func (r *recentValues) begin(at uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writing = at
}

// replace adds a value that the present write stores, or nil for a key that it deletes. It returns
// what get would have returned before.
func (r *recentValues) replace(key, stored []byte, at uint64) (old []byte, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old, ok = r.find(key, at)
	r.add(key, recentValue{r.writing, stored})
	return old, ok
}

// insert is replace for a key that did not exist before. It saves the search.
func (r *recentValues) insert(key, stored []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(key, recentValue{r.writing, stored})
}

// read adds what Badger has returned for the state after the log entry at. If a later write has
// begun, the value may be out of date, and is not added.
func (r *recentValues) read(key, stored []byte, at uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at >= r.writing {
		r.add(key, recentValue{at, stored})
	}
}

func (r *recentValues) add(key []byte, v recentValue) {
	size := len(key) + len(v.stored) + recentOverhead
	if len(v.stored) > recentValueMax {
		delete(r.young, string(key))
		delete(r.old, string(key))
		return
	}
	if r.youngest += size; r.youngest > r.bytesMax {
		r.young, r.old, r.youngest = r.old, r.young, size
		clear(r.young)
	}
	r.young[string(key)] = v
}
