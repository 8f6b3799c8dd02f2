package curve

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"

	"dfs/test/must"
)

func TestGrown_NamesWhatHasGrownOrWasNotMeasured(t *testing.T) {
	s := Set{Compared: Span{1, 4}, GrowthMax: 1.3}
	type days []float64
	add := func(name string, summary Summary, young, old days) {
		for role, values := range map[Role]days{Young: young, Old: old} {
			for day, v := range values {
				s.Add(role, name, summary, day, v)
			}
		}
	}
	add("filled <early>", Mean, days{1, 10, 10, 10}, days{12, 12, 12, 12})
	add("the machine slows down", Mean, days{10, 20, 30, 40}, days{10, 20, 30, 40})
	add("one burst in a task", Median, days{10, 10, 10, 10}, days{10, 10, 90, 10})
	add("one burst in all", Mean, days{10, 10, 10, 10}, days{10, 10, 90, 10})
	add("bursts on most days", Least, days{10, 10, 10, 10}, days{10, 90, 10, 70})
	add("grows below its bursts", Least, days{10, 10, 90, 90}, days{10, 14, 90, 14})
	add("trimmed", Peak, days{0, 1, 2, 9}, days{9, 7, 8, 9})
	add("grows", Median, days{1, 2, 3, 4}, days{4, 5, 6, 7})
	add("ends early", Mean, days{1, 1, 1, 1}, days{1})
	add("only when old", Mean, nil, days{1, 1, 1, 1})
	add("zero", Mean, days{0, 0, 0, 0}, days{0, 0, 0, 0})
	want := []string{"one burst in all", "grows below its bursts", "grows", "ends early", "only when old", "zero"}
	if got := s.Grown(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if table := s.Table(); !strings.Contains(table, "| grows | 3 (2 to 4) | 6 (5 to 7) | 2.00 |") {
		t.Errorf("the table has a wrong row for a cost that grows:\n%s", table)
	}
	var image struct {
		Charts []struct{} `xml:"g"`
	}
	must.Succeed(t, xml.Unmarshal(s.Plot(), &image))
	if len(image.Charts) != 11 {
		t.Errorf("the plot has %d charts", len(image.Charts))
	}
}

func TestRounds_IgnoresBurstsButNotGrowthInOneRound(t *testing.T) {
	for _, c := range []struct {
		name   string
		values []float64
		want   float64
	}{
		{"steady", []float64{1, 2, 6, 1, 2, 6, 1, 2, 6}, 9},
		{"a burst in each round", []float64{40, 2, 6, 1, 40, 6, 1, 2, 40}, 9},
		{"the largest round has grown", []float64{1, 2, 12, 1, 2, 12, 1, 2, 12}, 15},
		{"a part of a day", []float64{1, 2}, 3},
	} {
		if got := Rounds(3)(c.values); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
