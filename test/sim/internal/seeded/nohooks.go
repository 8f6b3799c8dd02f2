//go:build !seeded

package seeded

// These declarations let tools check the simulation without the overlay; see hooks.go. They are
// variables, because staticcheck ignores all code behind a function that always panics.

const noOverlay = "the simulation was built without its overlay; run it with make sim"

var (
	Start     = func(uint64, func(uintptr)) { panic(noOverlay) }
	Stop      = func() { panic(noOverlay) }
	Goroutine = func() uint64 { panic(noOverlay) }
)
