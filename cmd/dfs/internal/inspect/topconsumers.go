package inspect

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/manage"
	"dfs/fs"
)

// consumersShown bounds the lines for consumers in "dfs top".
const consumersShown = 20

// groupings has the values of --by, each with the name under which it sums up a consumer.
var groupings = map[string]func(*manage.Consumer) string{
	"machine": func(c *manage.Consumer) string { return c.Host },
	"user":    func(c *manage.Consumer) string { return c.User },
	"program": func(c *manage.Consumer) string { return output.Dash(c.Program) },
	"account": func(c *manage.Consumer) string { return output.Dash(c.Account) },
}

// consumerLine is one consumer, or the sum of a group.
type consumerLine struct {
	who output.Verbatim
	fs.ConsumerLoad
}

// writeConsumers writes the busiest consumers, or the busiest groups if by is a key of groupings.
func writeConsumers(w io.Writer, list []manage.Consumer, by string) {
	if len(list) == 0 {
		return
	}
	header, who := "USER\tPROGRAM\tACCOUNT\tSESSION\tMOUNT", describeConsumer
	if by != "" {
		header, who = strings.ToUpper(by), func(c *manage.Consumer) output.Verbatim { return output.Cells(groupings[by](c)) }
	}
	var lines []consumerLine
	for _, c := range list {
		name := who(&c)
		i := slices.IndexFunc(lines, func(l consumerLine) bool { return l.who == name })
		if i < 0 {
			i, lines = len(lines), append(lines, consumerLine{who: name})
		}
		lines[i].Calls += c.Calls
		lines[i].Read += c.Read
		lines[i].Written += c.Written
	}
	slices.SortStableFunc(lines, func(a, b consumerLine) int { return fs.Heavier(a.ConsumerLoad, b.ConsumerLoad) })
	t := output.NewTable(w, "CALLS/S\tREAD/S\tWRITTEN/S\t"+header)
	for _, l := range lines[:min(len(lines), consumersShown)] {
		output.Printf(t, "%.1f\t%s\t%s\t%s\n", l.Calls, humanize.IBytes(uint64(l.Read)),
			humanize.IBytes(uint64(l.Written)), l.who)
	}
	_ = t.Flush() // w is a buffer
	if len(lines) > consumersShown {
		output.Printf(w, "… and %d more; see --by and --json\n", len(lines)-consumersShown)
	}
	output.Printf(w, "\n")
}

func describeConsumer(c *manage.Consumer) output.Verbatim {
	mount := c.Host + ":" + c.Mount
	if c.Limited {
		mount += " (limited)"
	}
	return output.Cells(c.User, output.Dash(c.Program), output.Dash(c.Account), fmt.Sprint(c.Session), mount)
}
