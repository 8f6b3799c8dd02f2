package rpc

import (
	"sync"
	"time"
)

const (
	// minProgressBytes is how much a connection must transfer per timeout for its message to get
	// another timeout: 17 kbit/s for a timeout of 30 s.
	minProgressBytes = 64 << 10
	// timeoutsMax limits the timeouts that one message gets in all, so that a slow peer cannot hold
	// memory for ever.
	timeoutsMax = 20
)

// progressTimeout calls expire when a message from or to a peer takes too long. That is the case
// when the peer's connection has transferred less than minProgressBytes during one timeout, or when
// timeoutsMax timeouts have passed. So a slow link is tolerated, and a silent peer is not.
type progressTimeout struct {
	bytesMoved func() int64 // total bytes of the connection in the message's direction
	expire     func()
	limit      time.Duration

	mu         sync.Mutex
	timer      *time.Timer
	lastMoved  int64 // bytesMoved at the start of the present timeout
	extensions int   // how many more timeouts the message may get
	stopped    bool
}

func newProgressTimeout(limit time.Duration, moved func() int64, expire func()) *progressTimeout {
	d := &progressTimeout{bytesMoved: moved, expire: expire, limit: limit, lastMoved: moved(), extensions: timeoutsMax - 1}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer = time.AfterFunc(limit, d.check)
	return d
}

func (d *progressTimeout) check() {
	d.mu.Lock()
	now := d.bytesMoved()
	again := !d.stopped && d.extensions > 0 && now-d.lastMoved >= minProgressBytes
	if again {
		d.lastMoved = now
		d.extensions--
		d.timer.Reset(d.limit)
	}
	expired := !d.stopped && !again
	d.mu.Unlock()
	if expired {
		d.expire()
	}
}

// stop ends the wait. If expire is already running, stop does not wait for it.
func (d *progressTimeout) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopped = true
	d.timer.Stop()
}
