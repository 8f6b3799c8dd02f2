// Package calltrace keeps the latest calls of a mount, for "dfs trace".
//
// Readers poll, each with its own cursor. The Log records a user's calls only while somebody who may
// see them keeps polling. Otherwise it has no memory, and a call costs one atomic read.
//
// Caveat: nobody waits for a reader. A slow one misses calls, and is told so.
package calltrace

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	callsMax = 16 << 10        // in the Log
	pathMax  = 1000            // bytes of a path that the Log keeps, from its end
	linger   = 3 * time.Second // for how long after a poll the Log records, at least
)

// Call is a request of the kernel that has ended.
type Call struct {
	Time    time.Time // at which it arrived
	PID     uint32    // of the thread; 0: the kernel itself
	UID     uint32
	Program string
	Op      string
	Path    string        // in the mount
	To      string        `json:",omitempty"` // the new path, of a rename
	Bytes   uint64        `json:",omitempty"`
	Errno   string        `json:",omitempty"`             // such as ENOENT
	Failed  bool          `json:",omitempty"`             // Errno is more than an answer such as "no such name"
	Took    time.Duration `json:"Nanos"`                  // includes Delayed
	Delayed time.Duration `json:"DelayedNanos,omitempty"` // by a rate limit
}

// Reader says whose calls somebody may see.
type Reader struct {
	All bool
	UID uint32 // if not All
}

// Cursor is the number of the next call to read. A reader begins with 0.
type Cursor uint64

// Log has the latest calls. Its zero value is ready. Any goroutine may call its methods.
type Log struct {
	on atomic.Bool // there are readers

	mu          sync.Mutex
	readers     map[Reader]time.Time // of the last poll
	calls       []Call               // a ring
	first, next Cursor
}

// Wants reports whether a reader may see the calls of a user.
func (l *Log) Wants(uid uint32) bool {
	if !l.on.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.readers[Reader{All: true}].IsZero() || !l.readers[Reader{UID: uid}].IsZero()
}

// Add records a call. The Log keeps its strings.
func (l *Log) Add(c Call) {
	c.Path, c.To = shorten(c.Path), shorten(c.To)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.calls != nil {
		l.calls[l.next%callsMax] = c
		l.next++
		l.first = max(l.first, l.next-callsMax)
	}
}

func shorten(path string) string {
	if len(path) <= pathMax {
		return path
	}
	return "…" + path[len(path)-pathMax:]
}

// Read passes each traced call after the cursor to the callback, until that returns false. missed is
// true if calls between the cursor and the first one passed may have been lost.
func (l *Log) Read(by Reader, from Cursor, take func(*Call) bool) (next Cursor, missed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.calls == nil {
		l.start()
	}
	lapsed := l.readers[by].IsZero()
	l.readers[by] = time.Now()
	if from == 0 {
		return l.next, false
	}
	next = min(max(from, l.first), l.next)
	missed = lapsed || next != from
	for ; next < l.next; next++ {
		if c := &l.calls[next%callsMax]; (by.All || c.UID == by.UID) && !take(c) {
			break
		}
	}
	return next, missed
}

// start numbers the calls from the present time on, so that no cursor of an earlier recording fits.
// mu is held.
func (l *Log) start() {
	l.first = Cursor(time.Now().UnixNano()) + callsMax
	l.calls, l.readers, l.next = make([]Call, callsMax), map[Reader]time.Time{}, l.first
	l.on.Store(true)
	time.AfterFunc(linger, l.dropIdleReaders)
}

func (l *Log) dropIdleReaders() {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.readers, func(_ Reader, polled time.Time) bool { return time.Since(polled) >= linger })
	if len(l.readers) > 0 {
		time.AfterFunc(linger, l.dropIdleReaders)
		return
	}
	l.calls = nil
	l.on.Store(false)
}
