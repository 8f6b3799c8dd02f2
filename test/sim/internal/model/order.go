package model

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
)

// state is the state of one object: a file, or all names.
type state interface{ hash() uint64 }

// event is what one call does to one object, at some moment of its span.
type event[S state] struct {
	Span
	call *Call
	// next returns the states that can follow; none if the call's result is impossible in this state.
	next func(S) iter.Seq[S]
	// likely is the moment at which the search tries the event first. A wrong guess only costs time.
	likely Moment
}

func newEvent[S state](span Span, c *Call, next func(S) iter.Seq[S]) event[S] {
	return event[S]{Span: span, call: c, next: next, likely: span.End}
}

// search looks for an order of events that respects their spans and explains all results. It is the
// algorithm of Wing and Gong, with a cache of the positions that were tried.
type search[S state] struct {
	events []event[S] // by Begin
	keys   []uint64   // the XOR of these stands for a set of events
	taken  []bool
	tried  map[[2]uint64]bool
	stuck  *event[S] // the latest event that had to come next in some order
}

// positionsMax bounds a search. A search that reaches it counts as failed.
const positionsMax = 5_000_000

// unexplained returns an error for the first call whose result no order of the events explains.
func unexplained[S state](first S, events []event[S]) error {
	slices.SortStableFunc(events, func(a, b event[S]) int { return cmp.Compare(a.Begin, b.Begin) })
	s := search[S]{events: events, taken: make([]bool, len(events)), tried: map[[2]uint64]bool{}}
	keys := rand.NewPCG(1, 1)
	for range events {
		s.keys = append(s.keys, keys.Uint64())
	}
	if s.finish(first, 0, 0) {
		return nil
	}
	return fmt.Errorf("no order of the calls explains #%d (%d of at most %d positions tried)", s.stuck.call.ID, len(s.tried), positionsMax)
}

// finish reports whether the remaining events have an order. All events before from are taken.
func (s *search[S]) finish(now S, from int, taken uint64) bool {
	for from < len(s.events) && s.taken[from] {
		from++
	}
	if from == len(s.events) {
		return true
	}
	position := [2]uint64{taken, now.hash()}
	if s.tried[position] || len(s.tried) > positionsMax {
		return false
	}
	s.tried[position] = true
	for _, i := range s.candidates(from) {
		s.taken[i] = true
		for next := range s.events[i].next(now) {
			if s.finish(next, from, taken^s.keys[i]) {
				return true
			}
		}
		s.taken[i] = false
	}
	return false
}

// candidates returns the events that may come next, the most likely one first.
func (s *search[S]) candidates(from int) (list []int) {
	deadline := Moment(math.MaxInt)
	for i := from; i < len(s.events) && s.events[i].Begin <= deadline; i++ {
		if !s.taken[i] {
			list, deadline = append(list, i), min(deadline, s.events[i].End)
		}
	}
	slices.SortStableFunc(list, func(a, b int) int { return cmp.Compare(s.events[a].likely, s.events[b].likely) })
	if s.stuck == nil || s.stuck.End < deadline {
		s.stuck = &s.events[list[slices.IndexFunc(list, func(i int) bool { return s.events[i].End == deadline })]]
	}
	return list
}
