package rpc

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// budgetPair is the memory of one class: that of a peer, and that of all peers. Bytes are taken from
// both or from neither.
type budgetPair struct{ peer, all *semaphore.Weighted }

func (in *admission) budgetsOf(from caller, c class) budgetPair {
	return budgetPair{from.usage.memory[c], in.total[c]}
}

func (b budgetPair) acquire(ctx context.Context, n int64) error {
	if err := b.peer.Acquire(ctx, n); err != nil {
		return err
	}
	err := b.all.Acquire(ctx, n)
	if err != nil {
		b.peer.Release(n)
	}
	return err
}

func (b budgetPair) tryAcquire(n int64) bool {
	if !b.peer.TryAcquire(n) {
		return false
	}
	ok := b.all.TryAcquire(n)
	if !ok {
		b.peer.Release(n)
	}
	return ok
}

func (b budgetPair) release(n int64) {
	b.peer.Release(n)
	b.all.Release(n)
}
