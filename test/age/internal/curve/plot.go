package curve

import (
	"bytes"
	"fmt"
	"html"
	"slices"
)

// Sizes in the plot, pixels.
const (
	columns                 = 4
	cellWidth, cellHeight   = 300, 120
	chartWidth, chartHeight = 280, 80
)

// Plot returns an SVG image with a chart for each cost. The young cluster is green. The old one is
// blue, or red if it costs too much. The compared days are grey, and each chart begins at zero.
func (s *Set) Plot() []byte {
	var b bytes.Buffer
	rows := (len(s.curves) + columns - 1) / columns
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="11">`+
		`<rect width="100%%" height="100%%" fill="white"/>`+"\n", columns*cellWidth, rows*cellHeight+10)
	for i, c := range s.curves {
		fmt.Fprintf(&b, `<g transform="translate(%d %d)">`, 10+i%columns*cellWidth, 25+i/columns*cellHeight)
		s.chart(&b, c)
		b.WriteString("</g>\n")
	}
	b.WriteString("</svg>\n")
	return b.Bytes()
}

func (s *Set) chart(b *bytes.Buffer, c *curve) {
	top := 1e-9
	for _, p := range slices.Concat(c.points[Old], c.points[Young]) {
		top = max(top, p.value)
	}
	days := s.Compared.To
	x := func(day int) float64 { return chartWidth * float64(day) / float64(days) }
	line := func(role Role, color string) {
		fmt.Fprintf(b, `<polyline fill="none" stroke="%s" points="`, color)
		for _, p := range c.points[role] {
			fmt.Fprintf(b, "%.1f,%.1f ", x(p.day)+x(1)/2, chartHeight*(1-p.value/top))
		}
		b.WriteString(`"/>`)
	}
	color := "#1f6feb"
	if !s.isFlat(c) {
		color = "#cf222e"
	}
	fmt.Fprintf(b, `<rect x="%.1f" width="%.1f" height="%d" fill="#eee"/>`, x(s.Compared.From), x(days-s.Compared.From), chartHeight)
	fmt.Fprintf(b, `<rect width="%d" height="%d" fill="none" stroke="#999"/>`, chartWidth, chartHeight)
	fmt.Fprintf(b, `<text y="-5" fill="%s">%s: ×%.2f</text>`, color, html.EscapeString(c.name), s.growth(c))
	fmt.Fprintf(b, `<text y="%d" fill="#666">0 to %.4g, in %d days</text>`, chartHeight+12, top, days)
	line(Old, color)
	line(Young, "#1a7f37")
}
