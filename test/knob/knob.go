// Package knob has the switches that the overlays of test/sim and test/planted put into the product.
// No source file of the product imports it.
package knob

import "os"

// Limits has smaller values for some constants of the product, by their names. The simulation sets
// it before each run.
var Limits map[string]int

// Limit returns the value to use for a constant.
func Limit(name string, normal int) int {
	if smaller, ok := Limits[name]; ok {
		return smaller
	}
	return normal
}

// PlantedVariable is the environment variable that names the planted fault which is switched on.
const PlantedVariable = "DFS_PLANTED"

// Planted is the value of PlantedVariable.
var Planted = os.Getenv(PlantedVariable)

// OverlayVariable is the environment variable that names the overlay with the planted faults, for a
// test that builds a program of its own.
const OverlayVariable = "DFS_PLANTED_OVERLAY"
