package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

const missing = "–"

// Markdown returns a table for each setting, followed by what has failed or was left out.
func (r *Results) Markdown() string {
	var out strings.Builder
	for _, s := range r.Settings {
		fmt.Fprintf(&out, "### %s\n\n", s.Title)
		s.writeTable(&out)
		writeList(&out, "Failed:", s.Failures)
	}
	writeList(&out, "Left out:", r.LeftOut)
	return out.String()
}

// writeTable writes the medians of all systems, and then the ratios of the first one to the others.
func (s *Setting) writeTable(out *strings.Builder) {
	first, others := s.Systems[0], s.Systems[1:]
	head := append([]string{"Workload"}, s.Systems...)
	for _, other := range others {
		head = append(head, first+" ÷ "+other)
	}
	writeLine(out, head)
	out.WriteString("|---" + strings.Repeat("|--:", len(head)-1) + "|\n")
	for _, row := range s.Rows {
		cells := []string{row.label()}
		for _, system := range s.Systems {
			cells = append(cells, row.cell(system))
		}
		for _, other := range others {
			cells = append(cells, row.comparison(first, other))
		}
		writeLine(out, cells)
	}
	out.WriteString("\n")
}

func writeLine(out *strings.Builder, cells []string) {
	fmt.Fprintf(out, "| %s |\n", strings.Join(cells, " | "))
}

func writeList(out *strings.Builder, title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(out, "%s\n\n* %s\n\n", title, strings.Join(items, "\n* "))
	}
}

func (r *Row) cell(system string) string {
	value, ok := r.median(system)
	if !ok {
		return missing
	}
	if len(r.Rounds[system]) == 1 && value >= 0.5 && value < 10 { // after one round, hundredths are noise
		return strconv.FormatFloat(value, 'f', 1, 64)
	}
	return number(value)
}

// ratio divides the medians of two systems. The result is bold if the first system is worse.
func (r *Row) ratio(first, other string) string {
	ours, ok := r.median(first)
	theirs, _ := r.median(other)
	if !ok || theirs == 0 {
		return missing
	}
	text := rough(ours / theirs)
	if text != rough(1) && (ours < theirs) != r.LowerIsBetter {
		return "**" + text + "**"
	}
	return text
}

// spread returns the lowest and the highest ratio within a round, or "" if the rounds are no pairs.
func (r *Row) spread(first, other string) string {
	ratios := r.pairs(first, other)
	if len(ratios) < 2 {
		return ""
	}
	return fmt.Sprintf(" (%s–%s)", rough(slices.Min(ratios)), rough(slices.Max(ratios)))
}

// rough formats a ratio. Rounds differ by more than a tenth, so further digits would be noise.
func rough(ratio float64) string {
	switch {
	case ratio >= 2.95:
		return humanize.Comma(int64(math.Round(ratio)))
	case ratio >= 0.095:
		return strconv.FormatFloat(ratio, 'f', 1, 64)
	}
	return strconv.FormatFloat(ratio, 'g', 1, 64)
}

// number formats a value with two or three significant digits, or as an integer if it has more.
func number(value float64) string {
	switch {
	case value >= 10:
		return humanize.Comma(int64(math.Round(value)))
	case value >= 0.01 || value == 0:
		return strconv.FormatFloat(value, 'f', 2, 64)
	}
	return strconv.FormatFloat(value, 'g', 2, 64)
}
