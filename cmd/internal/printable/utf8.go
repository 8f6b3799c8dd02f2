package printable

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// UTF8 writes each byte that is not valid UTF-8 as an escape such as \xe9, and changes nothing else.
// Protobuf strings and metric labels refuse such bytes, and JSON makes them all alike.
func UTF8(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, n := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError && n == 1 {
			fmt.Fprintf(&b, `\x%02x`, text[0])
		} else {
			b.WriteString(text[:n])
		}
		text = text[n:]
	}
	return b.String()
}
