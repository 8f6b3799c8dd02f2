package report

import (
	"bytes"
	"fmt"
	"html"
	"slices"
	"strings"
)

// Sizes in the plot, pixels.
const (
	plotWidth = 900
	barsLeft  = 420
	barsWidth = 420
	barHeight = 10
)

var colors = []string{"#1f6feb", "#8ab8ff", "#bf8700", "#8c959f", "#1a7f37", "#cf222e", "#8250df", "#57606a"}

// Plot returns an SVG image with a group of bars for each row. The longest bar of each group has the
// full width. The systems in hidden are left out, because the other bars would be too short beside them.
func (r *Results) Plot(hidden ...string) []byte {
	p := plot{y: 4}
	for _, s := range r.Settings {
		systems := slices.DeleteFunc(slices.Clone(s.Systems), func(name string) bool { return slices.Contains(hidden, name) })
		p.systems = appendNew(p.systems, systems)
		p.heading(s.Title, systems)
		for _, row := range s.Rows {
			p.group(row, systems)
		}
	}
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="10">
<rect width="100%%" height="100%%" fill="white"/>
%s</svg>
`, plotWidth, p.y+4, p.body.Bytes())
}

type plot struct {
	body    bytes.Buffer
	y       int      // where the next element starts
	systems []string // in the order of their colors
}

func (p *plot) heading(title string, systems []string) {
	p.y += 20
	p.text(8, p.y, `font-size="14" font-weight="bold"`, title)
	p.y += 8
	for i, system := range systems {
		x := 8 + i*110
		p.bar(x, barHeight, system)
		p.text(x+barHeight+4, p.y+barHeight-2, "", system)
	}
	p.y += 2 * barHeight
}

func (p *plot) group(row *Row, systems []string) {
	largest := 0.0
	for _, system := range systems {
		value, _ := row.median(system)
		largest = max(largest, value)
	}
	if largest == 0 {
		return
	}
	p.text(barsLeft-8, p.y+len(systems)*barHeight/2+3, `text-anchor="end"`, strings.ReplaceAll(row.label(), "`", ""))
	for _, system := range systems {
		value, _ := row.median(system)
		width := int(value / largest * barsWidth)
		p.bar(barsLeft, width, system)
		p.text(barsLeft+width+4, p.y+barHeight-2, "", row.cell(system))
		p.y += barHeight
	}
	p.y += 6
}

func (p *plot) bar(x, width int, system string) {
	fmt.Fprintf(&p.body, `<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/>`, x, p.y, width, barHeight-1,
		colors[slices.Index(p.systems, system)%len(colors)])
}

func (p *plot) text(x, y int, attributes, text string) {
	fmt.Fprintf(&p.body, "<text x=\"%d\" y=\"%d\" %s>%s</text>\n", x, y, attributes, html.EscapeString(text))
}
