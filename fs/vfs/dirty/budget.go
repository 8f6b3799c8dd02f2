package dirty

import (
	"context"
	"sync"

	"dfs/fs/broadcast"
)

// Budget bounds the memory for unflushed data. Its methods may be called from any goroutine.
type Budget struct {
	mu    sync.Mutex
	max   int64
	used  int64
	freed broadcast.Change // announced by Give, and when max grows
}

// NewBudget returns a Budget of max bytes.
func NewBudget(max int64) *Budget { return &Budget{max: max} }

// SetMax changes the bound. Memory that is in use stays in use.
func (b *Budget) SetMax(max int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	grown := max > b.max
	if b.max = max; grown {
		b.freed.Announce()
	}
}

// TryTake reserves n bytes if there is room. A request that is larger than the whole budget is
// granted if nothing else is in use. Otherwise TryTake returns a channel that is closed when it is
// worth trying again.
func (b *Budget) TryTake(n int64) (full <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used == 0 || b.used+n <= b.max {
		b.used += n
		return nil
	}
	return b.freed.Next()
}

// Take reserves n bytes. While there is no room it calls pressed, which should have data flushed,
// and waits.
func (b *Budget) Take(ctx context.Context, n int64, pressed func()) error {
	for {
		freed := b.TryTake(n)
		if freed == nil {
			return nil
		}
		pressed()
		select {
		case <-freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Give returns n bytes. It wakes Take even if n is 0, because pressed may rely on a flush that has just ended.
func (b *Budget) Give(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	b.freed.Announce()
}

// InUse returns how many bytes are reserved.
func (b *Budget) InUse() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}
