//go:build !seeded

package seeded

// These declarations let tools check the simulation without the overlay; see hooks.go.

const noOverlay = "the simulation was built without its overlay; run it with make sim"

func Start(uint64, func(uintptr)) { panic(noOverlay) }
func Stop()                       { panic(noOverlay) }
func Goroutine() uint64           { panic(noOverlay) }
