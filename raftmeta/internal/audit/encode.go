package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// encode returns lines as JSON that is safe for a terminal.
func encode(lines ...Line) ([]byte, error) {
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	out.SetEscapeHTML(false) // so that grep finds a name with "&"
	for _, line := range lines {
		line.Time = line.Time.UTC()
		if err := out.Encode(&line); err != nil {
			return nil, err
		}
	}
	return escapeControls(text.Bytes()), nil
}

// escapeControls escapes the control characters that JSON allows in strings: DEL, the C1 set, which
// terminals obey, and those that are invisible or reverse the text.
func escapeControls(text []byte) []byte {
	escaped := make([]byte, 0, len(text))
	for {
		at := bytes.IndexFunc(text, isControl)
		if at < 0 {
			return append(escaped, text...)
		}
		r, size := utf8.DecodeRune(text[at:])
		escaped, text = append(escaped, text[:at]...), text[at+size:]
		for _, unit := range utf16.AppendRune(nil, r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
}

// isControl leaves out the two zero-width joiners, so that grep finds Persian words and emoji.
func isControl(r rune) bool {
	return r >= unicode.MaxASCII && r != '\u200c' && r != '\u200d' && unicode.In(r, unicode.Cc, unicode.Cf)
}

// indexOf returns the index in the first line of an encoded text, or 0 if that has none.
func indexOf(text []byte) uint64 {
	var l struct{ Index uint64 }
	_ = json.NewDecoder(bytes.NewReader(text)).Decode(&l) // encode has written it
	return l.Index
}
