package protocol

import "sync"

// lastRequest is the latest request of the threads that share a slot.
type lastRequest struct {
	mu     sync.Mutex
	thread uint32
	unique uint64
}

func (c *Conn) slot(thread uint32) *lastRequest { return &c.last[thread%uint32(len(c.last))] }

func (r *Request) noteArrival() {
	last := r.conn.slot(r.Pid)
	last.mu.Lock()
	defer last.mu.Unlock()
	if r.unique > last.unique {
		last.thread, last.unique = r.Pid, r.unique
	}
}

// HasLaterRequest returns true if a thread has certainly made a request after the one with a number.
func (c *Conn) HasLaterRequest(thread uint32, unique uint64) bool {
	last := c.slot(thread)
	last.mu.Lock()
	defer last.mu.Unlock()
	return last.thread == thread && last.unique > unique
}
