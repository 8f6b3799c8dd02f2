// Package printable makes text safe for a terminal. Users choose the names of files, hosts and mounts,
// so a name can contain escape sequences, or a newline that forges a line of output.
package printable

import (
	"io"
	"os"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// Name returns name as it is, or in quotes and with escapes if it has characters that are not printable.
func Name(name string) string {
	if Line(name) != name {
		return strconv.Quote(name)
	}
	return name
}

// Line escapes the characters of a sentence that are not printable, including newlines.
func Line(text string) string {
	var line strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		if invalid := r == utf8.RuneError && size == 1; invalid || !isPrintable(r) {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		line.WriteString(char)
		text = text[size:]
	}
	return line.String()
}

// Error returns the text of an error, which may have several lines. All but the first are indented, so
// that a name with a newline cannot forge another message.
func Error(err error) string {
	var lines []string
	for line := range strings.SplitSeq(strings.TrimRight(err.Error(), "\n"), "\n") {
		lines = append(lines, Line(strings.TrimLeft(line, "\t")))
	}
	return strings.Join(lines, "\n  ")
}

// IsTerminal reports whether w writes to a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

// isPrintable includes the two zero-width joiners, which are part of Persian words and of emoji.
func isPrintable(r rune) bool { return strconv.IsGraphic(r) || r == '\u200c' || r == '\u200d' }
