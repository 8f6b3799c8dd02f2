package model

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// Clock is one of the times of an inode.
type Clock int

const (
	Modified Clock = iota
	Changed
	Born
	clocks
)

func (c Clock) String() string { return [clocks]string{"mtime", "ctime", "btime"}[c] }

// Duty says whether a call that succeeds sets a time.
type Duty uint8

const (
	Never Duty = iota
	May
	Must
)

// Touch is what a call does to each time of an inode.
type Touch [clocks]Duty

// Stamp is a time, and the call that has read it from the wall clock. By is nil for a time that a
// program has chosen.
type Stamp struct {
	Time int64
	By   *Call
}

// Times are the times that a call has seen.
type Times [clocks]Stamp

type touch struct {
	*Call
	sets Touch
}

type sighting struct {
	*Call
	times Times
}

// Touch adds a call that sets times of an inode, or of unknown inodes if ino is 0. The latter counts
// only if the call is never committed, because the log names the inodes.
func (h *History) Touch(c *Call, ino Ino, sets Touch) {
	h.touches[ino] = append(h.touches[ino], touch{c, sets})
}

// SeeTimes adds a call that has seen the times of an inode.
func (h *History) SeeTimes(c *Call, ino Ino, times Times) {
	h.sightings[ino] = append(h.sightings[ino], sighting{c, times})
}

func (h *History) checkTimes() error {
	uncommitted := slices.DeleteFunc(slices.Clone(h.touches[0]), func(t touch) bool { return t.Committed != 0 || t.Refusal != 0 })
	for _, ino := range slices.Sorted(maps.Keys(h.sightings)) {
		for clock := range clocks {
			setters := slices.DeleteFunc(slices.Concat(h.touches[ino], uncommitted), func(t touch) bool { return t.sets[clock] == Never })
			if err := h.checkClock(ino, clock, setters); err != nil {
				return fmt.Errorf("times: the %v of inode %d: %w", clock, ino, err)
			}
		}
	}
	return nil
}

// checkClock demands that a time is that of the last call that sets it, or of any among concurrent
// ones, and that only a call or a loss changes it.
func (h *History) checkClock(ino Ino, clock Clock, setters []touch) error {
	list := h.sightings[ino]
	for i, seen := range list {
		if h.mayMissChanges(seen.Call, ino) {
			continue
		}
		if err := h.checkLatest(ino, clock, seen, setters); err != nil {
			return err
		}
		if i == 0 || list[i-1].times[clock] == seen.times[clock] {
			continue
		}
		before := list[i-1]
		between := Span{min(before.Begin, seen.Begin), max(before.End, seen.End)}
		if !h.mayVanish(ino, between) && !slices.ContainsFunc(setters, func(t touch) bool { return t.reach().Overlaps(between) }) {
			return fmt.Errorf("it differs between #%d and #%d, although no call has changed it", before.ID, seen.ID)
		}
	}
	return nil
}

func (h *History) checkLatest(ino Ino, clock Clock, seen sighting, setters []touch) error {
	by := seen.times[clock].By
	if by == nil {
		return nil
	}
	if !slices.ContainsFunc(setters, func(t touch) bool { return t.Call == by }) {
		return fmt.Errorf("#%d has seen the time of #%d, which must not set it", seen.ID, by.ID)
	}
	for _, t := range setters {
		isBetween := by.reach().End < t.Begin && (t.End < seen.Begin || t.Call == seen.Call)
		if isBetween && t.sets[clock] == Must && t.OK() && !h.mayVanish(ino, Span{t.Begin, seen.End}) {
			return fmt.Errorf("#%d has seen the time of #%d, and not that of the later #%d", seen.ID, by.ID, t.ID)
		}
	}
	return nil
}

// reach is the span in which a call may set a time. One with an unknown outcome may have left more
// than one transaction behind.
func (c *Call) reach() Span {
	if c.Unknown && c.Committed != 0 {
		return Span{c.Begin, math.MaxInt}
	}
	return Span{c.Begin, max(c.End, c.Delivered)}
}

// mayVanish reports whether a change of an inode may have been lost or hidden during a span. A lost
// change of a name is reported for its directory.
func (h *History) mayVanish(ino Ino, during Span) bool {
	concerns := func(l Loss) bool { return (l.Ino == ino || h.Kinds[l.Ino] == Directory) && l.Overlaps(during) }
	return slices.ContainsFunc(h.Losses, concerns) || slices.ContainsFunc(h.Hidden, concerns) ||
		slices.ContainsFunc(h.Late, concerns)
}
