package main

import (
	"bytes"
	"fmt"
	"html/template"
	"io"
	"slices"
	"text/tabwriter"
)

// table has the results of all systems. The first system is dfs.
type table struct {
	systems []system
	rows    []row
}

type row struct {
	result
	rates [][]float64 // of each system, one for each round; empty: not measured
}

// rate returns the median for a system, or 0.
func (r *row) rate(system int) float64 { return median(r.rates[system]) }

// ratio compares the first system with another one: it divides their rates in each round, and
// returns the median.
func (r *row) ratio(system int) float64 {
	var ratios []float64
	for round, rate := range r.rates[0] {
		other := r.rates[system]
		ratios = append(ratios, rate/other[min(round, len(other)-1)]) // a saved result is from a single round
	}
	return median(ratios)
}

func median(list []float64) float64 {
	if len(list) == 0 {
		return 0
	}
	list = slices.Sorted(slices.Values(list))
	return (list[(len(list)-1)/2] + list[len(list)/2]) / 2
}

func (t *table) add(system int, results []result) {
	for _, r := range results {
		k := 0
		for k < len(t.rows) && (t.rows[k].Group != r.Group || t.rows[k].Name != r.Name) {
			k++
		}
		if k == len(t.rows) {
			t.rows = append(t.rows, row{r, make([][]float64, len(t.systems))})
		}
		t.rows[k].rates[system] = append(t.rows[k].rates[system], r.Rate)
	}
}

// print prints the rate of each system, and how dfs compares with it.
func (t *table) print(w io.Writer) {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(out, "workload\tunit\tdfs\t")
	for _, s := range t.systems[1:] {
		fmt.Fprintf(out, "%s\tdfs : %[1]s\t", s.name)
	}
	fmt.Fprintln(out)
	for _, r := range t.rows {
		if len(r.rates[0]) == 0 { // a saved result has more workloads
			continue
		}
		fmt.Fprintf(out, "%s: %s\t%s\t%.0f\t", r.Group, r.Name, r.Unit, r.rate(0))
		for n := 1; n < len(t.systems); n++ {
			if len(r.rates[n]) == 0 {
				fmt.Fprint(out, "-\t-\t")
				continue
			}
			fmt.Fprintf(out, "%.0f\t%.2f\t", r.rate(n), r.ratio(n))
		}
		fmt.Fprintln(out)
	}
	_ = out.Flush() // the terminal is gone
}

const (
	barHeight = 9
	barsLeft  = 250
	barsWidth = 450
)

var colors = []string{"#1f6feb", "#8c959f", "#d0d7de", "#bf8700", "#1a7f37", "#cf222e"}

var plotTemplate = template.Must(template.New("").Parse(`<svg xmlns="http://www.w3.org/2000/svg" width="800" height="{{.Height}}" font-family="sans-serif" font-size="11">
<rect width="100%" height="100%" fill="white"/>
{{range .Texts}}<text x="{{.X}}" y="{{.Y}}" text-anchor="{{.Anchor}}">{{.Text}}</text>
{{end}}{{range .Bars}}<rect x="{{.X}}" y="{{.Y}}" width="{{printf "%.1f" .Width}}" height="{{.Height}}" fill="{{.Color}}"/>
{{end}}</svg>
`))

type text struct {
	X, Y         int
	Anchor, Text string
}

type bar struct {
	X, Y, Height int
	Width        float64
	Color        string
}

// svg draws the rates of each workload, relative to the fastest system. It leaves out the local disk,
// beside which the other bars would be too short to compare.
func (t *table) svg() []byte {
	var plot struct {
		Height int
		Texts  []text
		Bars   []bar
	}
	x := barsLeft
	for n, s := range t.systems {
		if s.name == localDisk {
			continue
		}
		plot.Bars = append(plot.Bars, bar{x, 8, barHeight, barHeight, colors[n%len(colors)]})
		plot.Texts = append(plot.Texts, text{x + 14, 17, "start", s.name})
		x += 90
	}
	y := 34
	for _, r := range t.rows {
		most := 0.0
		for n := range t.systems {
			if t.systems[n].name != localDisk {
				most = max(most, r.rate(n))
			}
		}
		plot.Texts = append(plot.Texts, text{barsLeft - 8, y + ((len(r.rates)-1)*barHeight+8)/2, "end", r.Group + ": " + r.Name})
		for n := range t.systems {
			if t.systems[n].name == localDisk {
				continue
			}
			rate := r.rate(n)
			width := rate / most * barsWidth
			plot.Bars = append(plot.Bars, bar{barsLeft, y, barHeight - 1, width, colors[n%len(colors)]})
			if rate == most {
				plot.Texts = append(plot.Texts, text{barsLeft + int(width) + 4, y + barHeight - 1, "start",
					fmt.Sprintf("%.0f %s", rate, r.Unit)})
			}
			y += barHeight
		}
		y += 6
	}
	plot.Height = y + 4
	var out bytes.Buffer
	if err := plotTemplate.Execute(&out, &plot); err != nil {
		panic(err) // the template does not fit its data
	}
	return out.Bytes()
}
