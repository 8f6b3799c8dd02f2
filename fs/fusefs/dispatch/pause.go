package dispatch

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs"
	"dfs/fs/retry"
)

// Pause says which requests have to wait; see DESIGN.md, "Pausing".
type Pause int

const (
	noPause Pause = iota
	// PauseCalls holds back all requests except those that the others may wait for.
	PauseCalls
	// PauseAll holds back all requests.
	PauseAll
)

// heldBy returns the weakest pause that holds a request back.
func heldBy(h *fuse.InHeader) Pause {
	switch h.Opcode {
	case opRead, opRelease, opLookup, opGetattr, opForget, opBatchForget, opInterrupt:
		return PauseAll
	}
	if isWriteBack(h) {
		return PauseAll
	}
	return PauseCalls
}

// gate counts the requests that are being served, and holds the others during a pause.
type gate struct {
	mu      sync.Mutex
	pause   Pause
	serving [PauseAll + 1]int // by heldBy
	held    []message
	// waitingLocks has the SETLKWs that are being served; true: a pause has interrupted the request.
	waitingLocks map[uint64]bool
}

// enter reports whether a request may be served now. Otherwise the gate keeps it.
func (g *gate) enter(m message) bool {
	h := m.header()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.pause >= heldBy(h) || g.pause != noPause && g.interruptsHeld(h) {
		g.held = append(g.held, m)
		return false
	}
	g.serving[heldBy(h)]++
	if h.Opcode == opSetlkw {
		g.waitingLocks[h.Unique] = false
	}
	return true
}

// interruptsHeld reports whether a request is the INTERRUPT of one that is held. go-fuse would have the
// kernel repeat it all the time.
func (g *gate) interruptsHeld(h *fuse.InHeader) bool {
	return h.Opcode == opInterrupt && slices.ContainsFunc(g.held, func(m message) bool {
		return m.header().Unique == (*fuse.InterruptIn)(unsafe.Pointer(h)).Unique
	})
}

func (g *gate) leave(m message) {
	h := m.header()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.serving[heldBy(h)]--
	if h.Opcode == opSetlkw {
		delete(g.waitingLocks, h.Unique)
	}
}

func (g *gate) isWithdrawn(unique uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.waitingLocks[unique]
}

// close begins a pause. It returns how many of the requests that it holds back are still being served,
// and those among them that wait for a lock.
func (g *gate) close(p Pause) (serving int, locks []uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pause = p
	for _, n := range g.serving[:p+1] {
		serving += n
	}
	for unique := range g.waitingLocks {
		g.waitingLocks[unique], locks = true, append(locks, unique)
	}
	return serving, locks
}

// take sets the pause, and returns the requests that were held.
func (g *gate) take(p Pause) (held []message) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pause, held, g.held = p, g.held, nil
	return held
}

// pausePoll is how often Pause counts the requests in flight.
const pausePoll = 500 * time.Microsecond

// Pause holds new requests back, and waits for the replies to earlier ones of the same kinds. A request
// that waits for a file lock is withdrawn, and held, too. The pause lasts until Resume or Stop, also
// after an error.
func (s *Server) Pause(ctx context.Context, p Pause) error {
	for {
		serving, locks := s.gate.close(p)
		if serving == 0 {
			return nil
		}
		for _, unique := range locks {
			s.interrupt(unique) // repeated, because go-fuse may not have begun the request
		}
		if retry.Sleep(ctx, pausePoll) != nil {
			return fmt.Errorf("%d calls of programs have not finished: %w", serving, fs.ErrBusy)
		}
	}
}

// Resume ends a pause.
func (s *Server) Resume() {
	s.queue.reading.Lock()
	defer s.queue.reading.Unlock()
	for _, m := range s.gate.take(noPause) {
		if !s.queue.closed {
			s.serveAside(m)
		}
	}
}

// Stop makes Serve return, after Pause with PauseAll. The connection stays.
func (s *Server) Stop() {
	s.queue.close()
	s.token.wake()
}

// Held returns the requests that were read but not served, after Stop has made Serve return.
func (s *Server) Held() (requests [][]byte) {
	for _, m := range s.gate.take(PauseAll) {
		requests = append(requests, *m.buf)
	}
	return requests
}
