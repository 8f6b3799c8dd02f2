package dispatch

import (
	"maps"
	"math"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// States of the token. Any other value is the number of the request that is being served. The kernel
// counts requests from 1 up.
const (
	free uint64 = math.MaxUint64 - iota
	reading
	ended
)

const (
	// checkMillis is how often the standby checks whether a request is slow.
	checkMillis = 1
	// idleChecks is after how many checks that found the token free the standby stops checking.
	idleChecks = 10
)

// token is the right to read from the device. DESIGN.md has its states.
type token struct {
	device int
	epoll  int // the standby waits here; it watches the device only while the token is free
	alarm  int // an eventfd that epoll watches, too; see wake

	mu      sync.Mutex
	state   uint64
	watched bool // epoll watches the device
	// checksLeft is above 0 while the standby checks. That is so whenever the token is taken.
	checksLeft int
	slow       map[uint64]struct{} // requests in flight whose workers have lost the token
}

func newToken(device int) (*token, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	t := &token{device: device, epoll: epoll, state: free, checksLeft: idleChecks, slow: map[uint64]struct{}{}}
	if t.alarm, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err == nil {
		err = unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, t.alarm, &unix.EpollEvent{Events: unix.EPOLLIN})
	}
	if err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func (t *token) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, _ = unix.Close(t.epoll), unix.Close(t.alarm) // they have no data to lose
	t.alarm = -1
}

// wake makes the standby take the token as soon as it is free, even without a request.
func (t *token) wake() {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, _ = unix.Write(t.alarm, bytesOf(new(uint64(1)))) // it fails only after close
}

// await takes the token as soon as it is free and a request has arrived. Meanwhile it takes the token
// away from slow requests. Only the standby calls it. It returns false after end.
func (t *token) await() bool {
	var events [1]unix.EpollEvent
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.state != ended {
		before, timeout := t.state, -1
		if t.checksLeft > 0 {
			timeout = checkMillis
		}
		t.mu.Unlock()
		n, _ := unix.EpollWait(t.epoll, events[:], timeout) // it fails only with EINTR
		t.mu.Lock()
		switch {
		case t.state == free && (n > 0 || !t.watched):
			t.take(reading)
			return true
		case t.state == free:
			t.checksLeft--
		case t.state == before && before != reading:
			t.setFree()
		}
	}
	return false
}

// begin records the request that the worker with the token has read.
func (t *token) begin(unique uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state = unique
}

// release makes the token free if it is in the given state.
func (t *token) release(state uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.state == state {
		t.setFree()
	}
}

// setFree makes the token free; mu is held.
func (t *token) setFree() {
	if t.state != reading {
		t.slow[t.state] = struct{}{}
	}
	t.state = free
	// If the kernel has no memory for this, the standby takes the token at its next check.
	t.watched = unix.EpollCtl(t.epoll, unix.EPOLL_CTL_ADD, t.device, &unix.EpollEvent{Events: unix.EPOLLIN}) == nil
}

// take takes the free token; mu is held.
func (t *token) take(state uint64) {
	t.state, t.checksLeft, t.watched = state, idleChecks, false
	// FUSE wakes all watchers at each request, whatever events they wait for. So the device must
	// leave the epoll set. That fails only if it is not in the set.
	_ = unix.EpollCtl(t.epoll, unix.EPOLL_CTL_DEL, t.device, nil)
}

// retake gives the token back to the worker of a slow request, if it is free.
func (t *token) retake(unique uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.state == free && t.checksLeft > 0 {
		t.take(unique)
	}
}

// bypass records a request that is served without the token. The caller calls endBypass later.
func (t *token) bypass(unique uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.slow[unique] = struct{}{}
}

// endBypass records the end of a request that was served without the token. It must not release the
// token: the kernel repeats an INTERRUPT after EAGAIN, so the worker may be serving a request with
// the same number.
func (t *token) endBypass(unique uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.slow, unique)
}

// finish records that a worker has served a request. It reports whether that worker has the token, and
// so must go on reading.
func (t *token) finish(unique uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.slow, unique)
	if t.state != unique {
		return false
	}
	t.state = reading
	return true
}

// end makes the standby stop at its next check. The worker that has the token calls it.
func (t *token) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state = ended
}

// slowRequests returns the numbers of the requests in flight whose workers have lost the token.
func (t *token) slowRequests() []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.slow))
}

func (t *token) isInFlight(unique uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, isSlow := t.slow[unique]
	return isSlow || t.state == unique
}
