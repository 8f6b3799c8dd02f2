// Package curve records costs day by day, compares two spans of days, and draws them.
package curve

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Summary reduces the values of some days to one. There is at least one value.
type Summary func(values []float64) float64

// Mean suits a cost that includes all background work.
func Mean(values []float64) float64 {
	sum := 0.0
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

// Least suits a cost to which unrelated bursts add on any number of days. These only ever add, so
// the least value is nearest to the cost itself.
func Least(values []float64) float64 { return slices.Min(values) }

// Median suits a cost that scatters in both directions.
func Median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// Peak suits a size that grows until it is trimmed.
func Peak(values []float64) float64 { return slices.Max(values) }

// Span is the days in [From, To).
type Span struct{ From, To int }

// Contains reports whether a day belongs to the span.
func (s Span) Contains(day int) bool { return s.From <= day && day < s.To }

type point struct {
	day   int
	value float64
}

type curve struct {
	name    string
	summary Summary
	points  []point
}

// during returns NaN if the span has no value.
func (c *curve) during(s Span) float64 {
	var values []float64
	for _, p := range c.points {
		if s.Contains(p.day) {
			values = append(values, p.value)
		}
	}
	if len(values) == 0 {
		return math.NaN()
	}
	return c.summary(values)
}

// Set has the curves of one run.
type Set struct {
	Young, Old Span    // the days to compare
	GrowthMax  float64 // of any cost from Young to Old, as a factor
	curves     []*curve
}

// Add records a cost of one day. The name includes the unit.
func (s *Set) Add(name string, summary Summary, day int, value float64) {
	i := slices.IndexFunc(s.curves, func(c *curve) bool { return c.name == name })
	if i < 0 {
		i = len(s.curves)
		s.curves = append(s.curves, &curve{name: name, summary: summary})
	}
	s.curves[i].points = append(s.curves[i].points, point{day, value})
}

func (s *Set) growth(c *curve) float64 { return c.during(s.Old) / c.during(s.Young) }

// isFlat is false for a cost that was not measured, or that is always zero.
func (s *Set) isFlat(c *curve) bool { return s.growth(c) <= s.GrowthMax }

// Grown returns the names of the costs that are not known to stay within GrowthMax.
func (s *Set) Grown() (names []string) {
	for _, c := range s.curves {
		if !s.isFlat(c) {
			names = append(names, c.name)
		}
	}
	return names
}

// Table returns the comparison in Markdown.
func (s *Set) Table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| cost | days %d to %d | days %d to %d | factor |\n|---|--:|--:|--:|\n",
		s.Young.From, s.Young.To-1, s.Old.From, s.Old.To-1)
	for _, c := range s.curves {
		fmt.Fprintf(&b, "| %s | %.4g | %.4g | %.2f |\n", c.name, c.during(s.Young), c.during(s.Old), s.growth(c))
	}
	return b.String()
}
