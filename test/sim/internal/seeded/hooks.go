//go:build seeded

package seeded

import (
	"runtime"
	"sync"
)

// Start seeds Go's choices. beforeLock is called with the caller's address before each lock of a
// sync.Mutex. The program must use one processor, and must not collect garbage before Stop.
func Start(seed uint64, beforeLock func(pc uintptr)) {
	runtime.FirstSeed = seed*0x9e3779b97f4a7c15 | 1
	runtime.Seed, sync.BeforeLock = runtime.FirstSeed, beforeLock
}

// Stop is the opposite of Start.
func Stop() { runtime.Seed, sync.BeforeLock = 0, nil }

// Goroutine identifies the calling goroutine.
func Goroutine() uint64 { return runtime.Goroutine() }
