package blobrpc

import (
	"sync"
	"time"

	"dfs/fs"
)

// writerLinger is how long a session counts as a writer without a blob. It bridges the time from an
// announcement to its blob, and the commit between two blobs.
const writerLinger = 200 * time.Millisecond

// writers knows which sessions send blobs in chains to this node. The zero value is ready to use.
type writers struct {
	mu       sync.Mutex
	sessions map[fs.SessionID]writer
}

type writer struct {
	blobs  int // that are arriving or being synced
	seenAt time.Time
}

// announce returns the number of blobs of other sessions. If that is below limit, session counts as a
// writer from now on.
func (w *writers) announce(session fs.SessionID, limit int) (others int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if others = w.othersLocked(session); others < limit {
		w.addLocked(session, 0)
	}
	return others
}

// begin counts a blob of session until end is called.
func (w *writers) begin(session fs.SessionID) (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.othersLocked(session)
	w.addLocked(session, 1)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.addLocked(session, -1)
	}
}

func (w *writers) addLocked(session fs.SessionID, blobs int) {
	if w.sessions == nil {
		w.sessions = map[fs.SessionID]writer{}
	}
	w.sessions[session] = writer{w.sessions[session].blobs + blobs, time.Now()}
}

// othersLocked counts the blobs of other sessions, and removes the sessions that have stopped writing.
func (w *writers) othersLocked(session fs.SessionID) (blobs int) {
	for id, s := range w.sessions {
		switch {
		case s.blobs == 0 && time.Since(s.seenAt) >= writerLinger:
			delete(w.sessions, id)
		case id != session:
			blobs += max(s.blobs, 1)
		}
	}
	return blobs
}
