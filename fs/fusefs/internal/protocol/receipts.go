package protocol

import (
	"sync"
	"time"
)

// ReplyDelay is how long the kernel may take to process a reply. It does that when the calling thread
// runs again.
const ReplyDelay = time.Second

// lastRequest is the latest request of the threads that share a slot.
type lastRequest struct {
	mu     sync.Mutex
	thread uint32
	unique uint64
}

func (r *Request) slot() *lastRequest { return &r.conn.last[r.Pid%uint32(len(r.conn.last))] }

func (r *Request) noteArrival() {
	last := r.slot()
	last.mu.Lock()
	defer last.mu.Unlock()
	if r.unique > last.unique {
		last.thread, last.unique = r.Pid, r.unique
	}
}

// Receipt tells whether the kernel has processed the reply to a request for which a thread waits.
type Receipt struct {
	Thread uint32
	unique uint64
	sent   time.Time
	last   *lastRequest
}

// Receipt is called just before the reply. The thread's id must not be 0.
func (r *Request) Receipt() Receipt { return Receipt{r.Pid, r.unique, time.Now(), r.slot()} }

// Processed reports whether the thread has made a later request, or ReplyDelay has passed.
func (c Receipt) Processed() bool {
	c.last.mu.Lock()
	defer c.last.mu.Unlock()
	return c.last.thread == c.Thread && c.last.unique > c.unique || time.Since(c.sent) > ReplyDelay
}
