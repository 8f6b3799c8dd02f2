// Package turns keeps bulk jobs from delaying small transactions.
//
// The state machine applies one command after the other, so a small fsync waits for each large batch
// before it. A session is *crowded* while another one commits a *series* of small transactions. It is
// then asked for smaller batches, and only one batch of all crowded sessions is in the log at a time.
// Small transactions never wait here, and neither does a bulk job that runs alone. A single one crowds
// nobody: it is over before a bulk job could give way.
//
// Caveat: mounts of older versions keep their large batches. They only take turns.
package turns

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

const (
	// batchOps is the size of a crowded session's batches. The leader applies one in a few milliseconds.
	batchOps = 40
	// smallOps is the most operations of a small transaction. A full batch has more, so two bulk
	// jobs do not keep each other's batches small.
	smallOps = 32
	// A series has at least seriesMin small transactions. It ends with a pause of pauseMax.
	seriesMin = 3
	pauseMax  = 250 * time.Millisecond
)

// Table has the turns of one leader term. The zero value is ready, and safe for concurrent use.
// The leader's own work has the session id 0.
type Table struct {
	mu sync.Mutex
	// begun has the series of each session, also those that are too short so far.
	begun    map[fs.SessionID]series
	prunedAt time.Time
	// latest has the last two sessions that were in a series.
	latest [2]fs.SessionID
	queue  []*batch // the first one has the turn
}

type series struct {
	length   int
	inFlight int
	last     time.Time // when a transaction last ended
}

// hasEnded does not count the time in which a transaction waits, because that may be behind batches.
func (s series) hasEnded() bool { return s.inFlight == 0 && time.Since(s.last) >= pauseMax }

type batch struct {
	session fs.SessionID
	turn    chan struct{} // closed when the batch is the first
}

// IsBatch reports whether a command with some operations is not a small one.
func IsBatch(ops int) bool { return ops > smallOps }

// BatchOps returns how many operations a session should put into one command; 0: any number.
func (t *Table) BatchOps(s fs.SessionID) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isCrowded(s) {
		return batchOps
	}
	return 0
}

func (t *Table) isCrowded(s fs.SessionID) bool {
	return slices.ContainsFunc(t.latest[:], func(other fs.SessionID) bool {
		theirs := t.begun[other]
		return other != s && theirs.length >= seriesMin && !theirs.hasEnded()
	})
}

// Take waits until a command with some operations may be proposed. Unless ctx ends first, the caller
// must call end after the proposal. In between it must not wait for a mount.
func (t *Table) Take(ctx context.Context, s fs.SessionID, ops int) (end func(), err error) {
	if !IsBatch(ops) && s != 0 {
		t.extendSeries(s, true)
		return func() { t.extendSeries(s, false) }, nil
	}
	b := t.enqueue(s, ops)
	if b == nil {
		return func() {}, nil
	}
	select {
	case <-b.turn:
		return func() { t.remove(b) }, nil
	case <-ctx.Done():
		t.remove(b)
		return nil, context.Cause(ctx)
	}
}

// extendSeries is called when a small transaction begins, and when it ends.
func (t *Table) extendSeries(s fs.SessionID, begins bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own, now := t.begun[s], time.Now()
	if begins {
		if own.hasEnded() {
			own.length = 0
		}
		own.length++
		own.inFlight++
	} else {
		own.inFlight--
		own.last = now
	}
	t.prune(now)
	t.begun[s] = own
	if own.length >= seriesMin && t.latest[0] != s {
		t.latest = [2]fs.SessionID{s, t.latest[0]}
	}
}

// prune forgets the series that have ended, once a minute.
func (t *Table) prune(now time.Time) {
	if t.begun == nil {
		t.begun = map[fs.SessionID]series{}
	}
	if now.Sub(t.prunedAt) >= time.Minute {
		maps.DeleteFunc(t.begun, func(_ fs.SessionID, s series) bool { return s.hasEnded() })
		t.prunedAt = now
	}
}

// enqueue returns nil if the command needs no turn.
func (t *Table) enqueue(s fs.SessionID, ops int) *batch {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !IsBatch(ops) || !t.isCrowded(s) {
		return nil
	}
	b := &batch{s, make(chan struct{})}
	if t.queue = append(t.queue, b); len(t.queue) == 1 {
		close(b.turn)
	}
	return b
}

// remove ends the turn or the wait of a batch. After a turn, the other batches of its session go to
// the end of the queue.
func (t *Table) remove(b *batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.queue, b)
	if t.queue = slices.Delete(t.queue, i, i+1); i > 0 || len(t.queue) == 0 {
		return
	}
	var others, own []*batch
	for _, next := range t.queue {
		if next.session == b.session {
			own = append(own, next)
		} else {
			others = append(others, next)
		}
	}
	t.queue = append(others, own...)
	close(t.queue[0].turn)
}
