// Package output prints tables, JSON and progress, and asks the user to confirm a change.
package output

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// NewTable begins a table. Tabs separate the cells of a line. The caller must call Flush.
func NewTable(w io.Writer, header string) *tabwriter.Writer {
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, header)
	return t
}

// Plural returns a number with its noun, such as "2 nodes".
func Plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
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

// IsTerminal reports whether w writes to a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
