package report

import (
	"fmt"
	"math"
	"slices"
)

// pairsMin is from how many rounds on a ratio is the median of the rounds' ratios, with an interval.
const pairsMin = 10

// pairs returns the ratios within the rounds in ascending order, or nil if the rounds are no pairs.
func (r *Row) pairs(first, other string) (ratios []float64) {
	ours, theirs := r.Rounds[first], r.Rounds[other]
	if len(ours) != len(theirs) || slices.Contains(theirs, 0) {
		return nil
	}
	for i := range ours {
		ratios = append(ratios, ours[i]/theirs[i])
	}
	slices.Sort(ratios)
	return ratios
}

// comparison is the cell that compares two systems.
func (r *Row) comparison(first, other string) string {
	ratios := r.pairs(first, other)
	if len(ratios) < pairsMin {
		return r.ratio(first, other) + r.spread(first, other)
	}
	low, high := medianInterval(ratios)
	text := fmt.Sprintf("%.2f", medianOf(ratios))
	if r.LowerIsBetter && low > 1 || !r.LowerIsBetter && high < 1 {
		text = "**" + text + "**"
	}
	return fmt.Sprintf("%s (%.2f–%.2f)", text, low, high)
}

// medianInterval returns the 95 % confidence interval of the median of at least pairsMin sorted values.
// The number of values below the true median is binomial, so this holds for any distribution.
func medianInterval(sorted []float64) (low, high float64) {
	n := float64(len(sorted))
	outside := int((n - 1.96*math.Sqrt(n) - 1) / 2)
	return sorted[outside], sorted[len(sorted)-1-outside]
}

func medianOf(sorted []float64) float64 {
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
