package report

import (
	"encoding/xml"
	"path/filepath"
	"testing"

	"dfs/test/bench/internal/workload"
)

func saved(t *testing.T, system string, rounds ...[2]float64) string {
	s := &Setting{Name: "three", Title: "Three mounts", Systems: []string{system}}
	for _, r := range rounds {
		s.Add(system, []workload.Figure{{Name: "read", Unit: "files/s", Value: r[0]},
			{Name: "<stat>", Unit: "ms", Value: r[1], LowerIsBetter: true}})
	}
	path := filepath.Join(t.TempDir(), "results.json")
	if err := (&Results{Settings: []*Setting{s}}).Save(path); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSavedRuns_AreMergedIntoMediansAndRatios(t *testing.T) {
	r, err := Load(saved(t, "dfs", [2]float64{1, 1}), saved(t, "peer", [2]float64{1000, 1}, [2]float64{2000, 3}),
		saved(t, "dfs", [2]float64{9000, 4}, [2]float64{10, 5}, [2]float64{3000, 90}), saved(t, "failed"))
	if err != nil {
		t.Fatal(err)
	}
	const want = `### Three mounts

| Workload | dfs | peer | failed | dfs ÷ peer | dfs ÷ failed |
|---|--:|--:|--:|--:|--:|
| read, files/s | 3,000 | 1,500 | – | 2.0 | – |
| <stat>, ms (less is better) | 5.00 | 2.00 | – | **2.5** | – |

`
	if got := r.Markdown(); got != want {
		t.Errorf("got\n%s", got)
	}
	var image struct {
		Bars []struct{} `xml:"rect"`
	}
	// The background, and for each of two systems its key and two bars.
	if err := xml.Unmarshal(r.Plot("failed"), &image); err != nil || len(image.Bars) != 7 {
		t.Errorf("the plot has %d rectangles: %v", len(image.Bars), err)
	}
}

func TestSpread_ComparesTheSystemsWithinEachRound(t *testing.T) {
	r := Row{Rounds: map[string][]float64{"new": {1, 30, 4}, "old": {2, 20, 4}}}
	if got := r.spread("new", "old"); got != " (0.5–1.5)" {
		t.Errorf("got %q", got)
	}
}

func TestFigureOfOneRound_HasOneDecimal(t *testing.T) {
	r := Row{Rounds: map[string][]float64{"once": {1.68}, "thrice": {1.67, 1.68, 1.69}}}
	if once, thrice := r.cell("once"), r.cell("thrice"); once != "1.7" || thrice != "1.68" {
		t.Errorf("got %q and %q", once, thrice)
	}
}

func TestManyRounds_ShowASmallDifferenceOnAMachineWhoseSpeedChanges(t *testing.T) {
	r := Row{LowerIsBetter: true, Rounds: map[string][]float64{}}
	for round := range 20 {
		slowness := float64(1 + round%4)
		r.Rounds["old"] = append(r.Rounds["old"], slowness)
		r.Rounds["new"] = append(r.Rounds["new"], slowness*(0.96+float64(round)/100))
	}
	r.Rounds["new"][19] *= 5
	if got := r.comparison("new", "old"); got != "**1.06** (1.01–1.10)" {
		t.Errorf("got %q", got)
	}
}
