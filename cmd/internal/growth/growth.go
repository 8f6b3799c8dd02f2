// Package growth has a year of daily figures for the space of a cluster, and says when it will be full.
package growth

import (
	"math"
	"slices"
	"time"
)

const (
	day = 24 * time.Hour
	// daysMax is how many figures a History keeps.
	daysMax = 366
	// daysMin is the shortest time that shows a trend.
	daysMin = 6
)

// Day has the figures of df(1) for one day. Its JSON form is public.
type Day struct {
	Date       time.Time // midnight in UTC
	UsedBytes  uint64    // without deleted data that would give way
	TotalBytes uint64
	Inodes     uint64
}

// History is the content of fs.DocumentSpace, the oldest day first.
type History []Day

// DateOf returns the Date of a time.
func DateOf(t time.Time) time.Time { return t.UTC().Truncate(day) }

// With adds a day. It drops later ones, which a wrong clock has dated.
func (h History) With(d Day) History {
	h = append(slices.DeleteFunc(slices.Clone(h), func(old Day) bool { return !old.Date.Before(d.Date) }), d)
	return h[max(0, len(h)-daysMax):]
}

// BytesPerDay returns the steady growth up to the last day. It looks at four weeks, and at half a year
// for data that comes once a month.
func (h History) BytesPerDay() float64 { return max(h.steadyGrowth(28*day), h.steadyGrowth(182*day)) }

// steadyGrowth is the slower growth of the two halves of a period. So one import is no trend.
func (h History) steadyGrowth(period time.Duration) float64 {
	for len(h) > 0 && h[len(h)-1].Date.Sub(h[0].Date) > period {
		h = h[1:]
	}
	if len(h) <= daysMin {
		return 0
	}
	rate := func(from, to Day) float64 {
		return (float64(to.UsedBytes) - float64(from.UsedBytes)) / (to.Date.Sub(from.Date).Hours() / 24)
	}
	middle := h[len(h)/2]
	return max(0, min(rate(h[0], middle), rate(middle, h[len(h)-1])))
}

// FullInDays returns 0 if the data does not grow.
func (h History) FullInDays() uint32 {
	rate := h.BytesPerDay()
	if rate == 0 {
		return 0
	}
	last := h[len(h)-1]
	free := last.TotalBytes - min(last.UsedBytes, last.TotalBytes)
	return uint32(min(max(float64(free)/rate, 1), math.MaxUint32))
}
