package machine

import (
	"context"
	"sync"

	"dfs/fs/broadcast"
)

// Progress is the index of the last log entry that the state machine has applied. Callers can wait
// for an index. Only entries that reach the state machine count (see FSM.ApplyBatch), and barriers,
// which the leader adds.
type Progress struct {
	mu      sync.Mutex
	index   uint64
	changed broadcast.Change
}

// Advance raises the index. It ignores a lower one.
func (p *Progress) Advance(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if index > p.index {
		p.index = index
		p.changed.Announce()
	}
}

// Now returns the index and a channel that is closed when it changes.
func (p *Progress) Now() (uint64, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.index, p.changed.Next()
}

// Wait returns when the index is reached, or the cause when ctx ends.
func (p *Progress) Wait(ctx context.Context, index uint64) error {
	for {
		at, changed := p.Now()
		if at >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
