// Package output prints tables, JSON and progress, and asks the user to confirm a change.
package output

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"dfs/fs"
)

// NewTable begins a table. Tabs separate the cells of a line. The caller must call Flush.
func NewTable(w io.Writer, header string) *tabwriter.Writer {
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, header)
	return t
}

// WriteNoQuorum writes a warning if the reply was given without a quorum.
func WriteNoQuorum(out *strings.Builder, quorum bool, node fs.NodeID) {
	if !quorum {
		Printf(out, "! NO QUORUM: this is the last state that node %s knows, and may be out of date\n", node)
	}
}

// NumberOrUnknown returns n, or a question mark if n is 0.
func NumberOrUnknown(n uint64) string {
	if n == 0 {
		return "?"
	}
	return fmt.Sprint(n)
}

// Dash returns s, or a dash for an empty cell of a table.
func Dash(s string) string { return cmp.Or(s, "-") }
