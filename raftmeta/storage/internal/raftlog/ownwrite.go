package raftlog

import (
	"math"

	"github.com/hashicorp/raft"
)

// ownWrite is a write of log entries for which StoreLogs has not waited: while this node leads, it
// writes to its own disk and sends the entries to the followers at the same time. See DESIGN.md,
// "The leader writes and sends at the same time".
type ownWrite struct {
	entries []*raft.Log
	done    chan struct{} // closed when the entries are synced or the write has failed
	err     error         // valid after done
}

// mayReturnEarly reports whether StoreLogs may return before the entries are synced.
func (l *Log) mayReturnEarly(entries []*raft.Log) bool {
	if l.isLeader == nil || !l.isLeader() {
		return false
	}
	for _, e := range entries {
		if e.Type != raft.LogCommand {
			return false // Raft itself acts on these as soon as they are committed
		}
	}
	return true
}

// storeEarly begins to write entries and returns. Until they are written, GetLog finds them in
// l.own. There is no other write at this time.
func (l *Log) storeEarly(entries []*raft.Log) {
	w := &ownWrite{entries: entries, done: make(chan struct{})}
	l.own.Store(w)
	go func() {
		defer close(w.done)
		if w.err = l.store(entries); w.err == nil {
			l.own.Store(nil)
		}
	}()
}

// WaitSynced waits until the entries up to index are synced, as far as StoreLogs has accepted them.
// After a failed write it returns the error, and the node stops.
func (l *Log) WaitSynced(index uint64) error {
	w := l.own.Load()
	if w == nil || w.entries[0].Index > index {
		return nil
	}
	<-w.done
	return w.err
}

// SyncedUpTo returns the index of the entry before those that are still being written. If none is
// being written, it returns math.MaxUint64.
func (l *Log) SyncedUpTo() uint64 {
	if w := l.own.Load(); w != nil {
		return w.entries[0].Index - 1
	}
	return math.MaxUint64
}

// getUnsynced returns an entry that is still being written.
func (l *Log) getUnsynced(index uint64, entry *raft.Log) bool {
	w := l.own.Load()
	if w == nil || index < w.entries[0].Index || index-w.entries[0].Index >= uint64(len(w.entries)) {
		return false
	}
	*entry = *w.entries[index-w.entries[0].Index]
	return true
}
