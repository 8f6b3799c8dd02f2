// Package curve records the costs of an old and a young cluster day by day, compares them, and draws
// them.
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

// Rounds suits a job that runs n times a day, with a different amount of work each time. It takes
// the median of the first runs of all days, then of the second runs, and so on, and adds these
// medians. So a few runs that met background work do not change the result.
func Rounds(n int) Summary {
	return func(values []float64) (sum float64) {
		rounds := make([][]float64, min(n, len(values)))
		for i, v := range values {
			rounds[i%n] = append(rounds[i%n], v)
		}
		for _, round := range rounds {
			sum += Median(round)
		}
		return sum
	}
}

// Peak suits a size that grows until it is trimmed.
func Peak(values []float64) float64 { return slices.Max(values) }

// Span is the days in [From, To).
type Span struct{ From, To int }

// Contains reports whether a day belongs to the span.
func (s Span) Contains(day int) bool { return s.From <= day && day < s.To }

// Role says to which of the two clusters a value belongs.
type Role string

const (
	Young Role = "young"
	Old   Role = "old"
)

type point struct {
	day   int
	value float64
}

type curve struct {
	name    string
	summary Summary
	points  map[Role][]point
}

// during reduces the values of some days with a summary. It returns NaN if there is no value.
func (c *curve) during(s Span, role Role, summary Summary) float64 {
	var values []float64
	for _, p := range c.points[role] {
		if s.Contains(p.day) {
			values = append(values, p.value)
		}
	}
	if len(values) == 0 {
		return math.NaN()
	}
	return summary(values)
}

// Set has the curves of one run. Both clusters count the days from the beginning of the run.
type Set struct {
	Compared  Span
	GrowthMax float64 // of any cost from Young to Old, as a factor
	curves    []*curve
}

// Add records a cost of one day. The name includes the unit.
func (s *Set) Add(role Role, name string, summary Summary, day int, value float64) {
	i := slices.IndexFunc(s.curves, func(c *curve) bool { return c.name == name })
	if i < 0 {
		i = len(s.curves)
		s.curves = append(s.curves, &curve{name: name, summary: summary, points: map[Role][]point{}})
	}
	c := s.curves[i]
	c.points[role] = append(c.points[role], point{day, value})
}

func (s *Set) growth(c *curve) float64 {
	return c.during(s.Compared, Old, c.summary) / c.during(s.Compared, Young, c.summary)
}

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

// Table returns the comparison in Markdown. Each cost is followed by the range of its values.
func (s *Set) Table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| cost on days %d to %d | young | old | factor |\n|---|--:|--:|--:|\n", s.Compared.From, s.Compared.To-1)
	for _, c := range s.curves {
		fmt.Fprintf(&b, "| %s | %s | %s | %.2f |\n", c.name, s.cell(c, Young), s.cell(c, Old), s.growth(c))
	}
	return b.String()
}

func (s *Set) cell(c *curve, role Role) string {
	by := func(summary Summary) float64 { return c.during(s.Compared, role, summary) }
	return fmt.Sprintf("%.4g (%.4g to %.4g)", by(c.summary), by(Least), by(Peak))
}
