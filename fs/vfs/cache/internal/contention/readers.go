package contention

import (
	"time"

	"dfs/fs"
)

// A mount that reads a file has turns, too. Otherwise it would get one read for each turn of a busy
// writer. The length of its turn grows with its wait for the shared lease.

const (
	// A writer that pauses between its writes would pay for a turn with each of them. So a reader earns
	// one only by waiting longer than handOver, and only if the writer is back within that time.
	handOver = 10 * time.Millisecond
	// Each turn of a reader begins without pages and extents. So it is longer than that of a writer
	// among writers, and the writer makes up for it, up to turnAfterReaderMax.
	readTurnMax        = 2 * turnMax
	turnAfterReaderMax = 4 * turnMax
)

type readTurn struct {
	granted time.Time // zero after the revocation
	until   time.Time
	waited  time.Duration // for the last lease
	reading int           // reads in progress
	read    time.Time     // when the last one has ended
}

// GrantedShared begins a reader's turn, after a call has waited some time for a shared lease.
func (t *Tracker) GrantedShared(ino fs.Ino, waited time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if waited <= handOver && t.find(ino) == nil {
		return
	}
	r := &t.add(ino).readTurn
	earned := 2 * (min(waited, r.waited) - handOver) // a single long wait shows no busy writer
	r.granted, r.waited = time.Now(), waited
	r.until = r.granted.Add(min(earned, readTurnMax))
}

// BeginRead records that a program reads data of a file, until end is called.
func (t *Tracker) BeginRead(ino fs.Ino) (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.find(ino)
	if i == nil {
		return func() {}
	}
	i.readTurn.reading++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		i.readTurn.reading--
		i.readTurn.read = time.Now()
	}
}

// ReadTurnLeft is TurnLeft for a shared lease. The first call comes with the revocation. Only reads of
// data keep a mount busy, so one that polls the attributes has no turn.
func (t *Tracker) ReadTurnLeft(ino fs.Ino) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.find(ino)
	if i == nil {
		return 0
	}
	r := &i.readTurn
	if !r.granted.IsZero() && time.Since(r.granted) > handOver {
		r.until = time.Time{}
	}
	r.granted = time.Time{}
	untilIdle := t.changeCost()
	if r.reading == 0 {
		untilIdle -= time.Since(r.read)
	}
	return max(0, min(time.Until(r.until), untilIdle))
}
