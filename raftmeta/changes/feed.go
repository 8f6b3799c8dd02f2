package changes

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
)

const (
	keptMax      = 16 << 10 // number of changes kept in memory
	keptBytesMax = 16 << 20 // approximate size of the changes kept in memory
	// how long changes are kept after the last watcher left, in case it reconnects
	keepDuration = time.Minute
	watchersMax  = 256            // per node
	eventBytes   = 512            // approximate size of a change without its paths
	allOfEntry   = math.MaxUint32 // sorts after all changes of an entry
)

// Feed keeps the latest changes of a node. Create it with NewFeed.
//
// Invariant: if generation is not 0, list holds every change after from, up to and including upto,
// in order.
type Feed struct {
	// 0: nobody watches. A new value means that changes were missed since the last one.
	generation atomic.Uint64

	mu             sync.Mutex
	lastGeneration uint64 // the last value of generation
	watchers       int
	departures     uint64      // how often the last watcher has left
	idle           *time.Timer // calls expire; nil while somebody watches or nothing is kept
	list           []*event
	bytes          int
	from           fs.Position
	upto           fs.Position
	changed        broadcast.Change // announced whenever the fields above change
}

// NewFeed returns a Feed without watchers.
func NewFeed() *Feed { return &Feed{} }

// Close stops the Feed's timer. All watchers must be closed before.
func (f *Feed) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.idle != nil {
		f.idle.Stop()
	}
}

// addWatcher registers a watcher. It returns the position after which the watcher gets all changes.
// committed returns the current commit index. addWatcher calls it only after the Recorder can see
// the watcher, so an entry that is just being applied without recording has at most that index.
func (f *Feed) addWatcher(committed func() uint64) (fs.Position, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watchers >= watchersMax {
		return fs.Position{}, fmt.Errorf("%d watchers are connected already, which is the limit: %w",
			f.watchers, fs.ErrUnavailable)
	}
	f.watchers++
	if f.idle != nil {
		f.idle.Stop()
		f.idle = nil
	}
	if f.generation.Load() != 0 {
		return fs.Position{Index: committed(), N: allOfEntry}, nil
	}
	f.lastGeneration++
	f.generation.Store(f.lastGeneration)
	f.from = fs.Position{Index: committed(), N: allOfEntry}
	f.upto = f.from
	return f.from, nil
}

// removeWatcher unregisters a watcher. After the last one has left, the changes are kept for
// keepDuration.
func (f *Feed) removeWatcher() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watchers--; f.watchers == 0 {
		f.departures++
		left := f.departures
		f.idle = time.AfterFunc(keepDuration, func() { f.expire(left) })
	}
}

// expire drops all changes, unless a new watcher has come since the timer was started.
func (f *Feed) expire(left uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.idle != nil && f.departures == left {
		f.idle, f.list, f.bytes = nil, nil, 0
		f.generation.Store(0)
	}
}

// Publish adds the changes of applied entries. upto is the index of the last applied entry.
func (f *Feed) Publish(entries []*Entry, upto uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.generation.Load() == 0 || upto <= f.from.Index {
		return
	}
	for _, e := range entries {
		for _, c := range e.list {
			if f.from.Less(c.Position) { // older entries may have been recorded only in part
				f.add(c)
			}
		}
	}
	f.upto = fs.Position{Index: upto, N: allOfEntry}
	f.changed.Announce()
}

// Lose records that the changes up to an index are unknown, for example because a snapshot was
// restored.
func (f *Feed) Lose(upto uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.generation.Load() == 0 || upto < f.upto.Index {
		return
	}
	f.lastGeneration++ // the Recorder's cached names may be wrong now
	f.generation.Store(f.lastGeneration)
	f.list, f.bytes = nil, 0
	f.from = fs.Position{Index: upto, N: allOfEntry}
	f.upto = f.from
	f.changed.Announce()
}

// add appends a change and drops the oldest ones if there are too many.
func (f *Feed) add(c *event) {
	f.list = append(f.list, c)
	f.bytes += c.size()
	n := 0
	for ; len(f.list)-n > keptMax || f.bytes > keptBytesMax && len(f.list)-n > 1; n++ {
		f.bytes -= f.list[n].size()
		f.from = f.list[n].Position
		f.list[n] = nil
	}
	f.list = f.list[n:]
}

func (c *event) size() int {
	n := eventBytes + len(c.Xattr)
	for _, list := range [][]*location{c.at, c.to} {
		for _, w := range list {
			n += len(w.path) + 8*len(w.dirs)
		}
	}
	return n
}

type batch struct {
	list       []*event
	from, upto fs.Position
	missing    bool
	changed    <-chan struct{}
}

// after returns at most limit changes after a position.
func (f *Feed) after(at fs.Position, limit int) batch {
	f.mu.Lock()
	defer f.mu.Unlock()
	b := batch{from: at, upto: f.upto, changed: f.changed.Next()}
	if at.Less(f.from) {
		b.from, b.missing = f.from, true
	}
	first, _ := slices.BinarySearchFunc(f.list, b.from, func(c *event, p fs.Position) int {
		if p.Less(c.Position) {
			return 1
		}
		return -1
	})
	b.list = slices.Clone(f.list[first:min(len(f.list), first+limit)])
	if first+len(b.list) < len(f.list) {
		b.upto = b.list[len(b.list)-1].Position
	}
	if b.upto.Less(b.from) {
		b.upto = b.from // this node is behind the one that the watcher came from
	}
	return b
}
