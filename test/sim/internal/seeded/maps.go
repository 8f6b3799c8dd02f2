package seeded

import (
	"errors"
	"maps"
	"slices"
)

// CheckMaps returns an error if addresses can decide the order of a loop over a map.
func CheckMaps() error {
	type inner struct{ P *int }
	if !ignoresAddresses(func() chan int { return make(chan int) }) || !ignoresAddresses(func() *inner { return new(inner) }) {
		return errors.New("the order of a map depends on addresses")
	}
	if !refusesLoop(map[*int]bool{}) || !refusesLoop(map[inner]bool{}) || !refusesLoop(map[[2]chan int]bool{}) {
		return errors.New("a loop over a map with addresses in its keys does not panic")
	}
	return nil
}

// ignoresAddresses reports whether two maps with different keys have the same order. A loop may begin anywhere.
func ignoresAddresses[K comparable](newKey func() K) bool {
	order := func() []int {
		m := map[K]int{}
		for i := range 50 { // a map with few entries uses no hashes
			m[newKey()] = i
		}
		list := slices.Collect(maps.Values(m))
		first := slices.Index(list, 0)
		return slices.Concat(list[first:], list[:first])
	}
	return slices.Equal(order(), order())
}

func refusesLoop[K comparable](m map[K]bool) (refuses bool) {
	defer func() { refuses = recover() == refusedLoop }()
	for range m {
	}
	return false
}
