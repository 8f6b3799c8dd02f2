// Package longlock has a lock that may be held while its holder waits for a timer, the network or
// the disk. A goroutine that waits for a lock of package sync stops the fake time of
// testing/synctest, so the holder would never wake up in a test.
package longlock

import (
	"context"
	"math"
	"sync"

	"golang.org/x/sync/semaphore"
)

// RWMutex works like sync.RWMutex. The zero value is unlocked.
type RWMutex struct {
	once  sync.Once
	slots *semaphore.Weighted // a reader takes one, a writer all
}

const allSlots = math.MaxInt32

// Lock locks m for writing.
func (m *RWMutex) Lock() { m.acquire(allSlots) }

// Unlock undoes Lock.
func (m *RWMutex) Unlock() { m.slots.Release(allSlots) }

// RLock locks m for reading.
func (m *RWMutex) RLock() { m.acquire(1) }

// RUnlock undoes RLock.
func (m *RWMutex) RUnlock() { m.slots.Release(1) }

func (m *RWMutex) acquire(slots int64) {
	m.once.Do(func() { m.slots = semaphore.NewWeighted(allSlots) })
	_ = m.slots.Acquire(context.Background(), slots) // fails only if the context ends
}
