package output

import (
	"fmt"
	"io"
	"strings"

	"dfs/cmd/internal/printable"
)

// Verbatim is text that Printf does not quote, because the program has formatted it already.
type Verbatim string

// Printf is like fmt.Fprintf, but quotes each argument that could control the terminal or break a
// table; see printable.Name. test/arch keeps commands from using fmt.Fprintf instead.
func Printf(w io.Writer, format string, args ...any) error {
	if false {
		_ = fmt.Sprintf(format, args...) // makes go vet check the callers
	}
	safe := make([]any, len(args))
	for i, arg := range args {
		safe[i] = quoted{arg}
	}
	_, err := fmt.Fprintf(w, format, safe...)
	return err
}

// quoted is an argument of Printf.
type quoted struct{ arg any }

func (q quoted) Format(f fmt.State, verb rune) {
	text := fmt.Sprintf(fmt.FormatString(f, verb), q.arg)
	switch q.arg.(type) {
	case Verbatim:
	case error:
		text = printable.Line(text)
	default:
		text = printable.Name(text)
	}
	_, _ = io.WriteString(f, text) // f is a buffer
}

// Write writes text that Printf has formatted.
func Write(w io.Writer, text string) error {
	_, err := io.WriteString(w, text)
	return err
}

// Cells returns a part of a table's line.
func Cells(cells ...string) Verbatim {
	safe := make([]string, len(cells))
	for i, cell := range cells {
		safe[i] = printable.Name(cell)
	}
	return Verbatim(strings.Join(safe, "\t"))
}

// ListedName is for names that scripts read from w. Like ls(1), it quotes them only on a terminal.
func ListedName(w io.Writer, name string) Verbatim {
	if safe := printable.Name(name); safe != name && printable.IsTerminal(w) {
		return Verbatim(safe)
	}
	return Verbatim(name)
}
