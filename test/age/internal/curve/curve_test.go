package curve

import (
	"encoding/xml"
	"slices"
	"testing"

	"dfs/test/must"
)

func TestGrown_NamesWhatHasGrownOrWasNotMeasured(t *testing.T) {
	s := Set{Young: Span{1, 4}, Old: Span{4, 7}, GrowthMax: 1.3}
	add := func(name string, summary Summary, values ...float64) {
		for day, v := range values {
			s.Add(name, summary, day, v)
		}
	}
	add("filled <early>", Mean, 1, 10, 10, 10, 12, 12, 12)
	add("one burst in a task", Median, 10, 10, 10, 10, 10, 90, 10)
	add("one burst in all", Mean, 10, 10, 10, 10, 10, 90, 10)
	add("bursts on most days", Least, 10, 10, 10, 10, 90, 10, 70)
	add("grows below its bursts", Least, 10, 10, 90, 90, 14, 90, 14)
	add("trimmed", Peak, 0, 1, 2, 9, 7, 8, 9)
	add("grows", Median, 1, 2, 3, 4, 5, 6, 7)
	add("ends early", Mean, 1, 1, 1, 1)
	add("zero", Mean, 0, 0, 0, 0, 0, 0, 0)
	if got, want := s.Grown(), []string{"one burst in all", "grows below its bursts", "grows", "ends early", "zero"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	var image struct {
		Charts []struct{} `xml:"g"`
	}
	must.Succeed(t, xml.Unmarshal(s.Plot(), &image))
	if len(image.Charts) != 9 {
		t.Errorf("the plot has %d charts", len(image.Charts))
	}
}
