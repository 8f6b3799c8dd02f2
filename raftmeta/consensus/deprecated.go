package consensus

import "time"

// NoteRead does nothing.
//
// Deprecated: the leader sends the same heartbeats whether or not the cluster is used.
func (a *Adapter) NoteRead() {}

// MissedReadLease does nothing.
//
// Deprecated: see NoteRead.
func (a *Adapter) MissedReadLease() {}

// Resting returns false.
//
// Deprecated: see NoteRead.
func (a *Adapter) Resting() bool { return false }

// NextTick returns period.
//
// Deprecated: use the period.
func (a *Adapter) NextTick(period time.Duration) time.Duration { return period }

// OnEnd does nothing.
//
// Deprecated: followers notice a dead leader by its silence.
func (t *Transport) OnEnd(func()) {}
