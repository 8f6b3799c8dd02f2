package printable

import (
	"errors"
	"testing"
)

func TestName_IsQuotedOnlyIfItCouldControlATerminal(t *testing.T) {
	for name, want := range map[string]string{
		`it's "ü" \ 日本`:  `it's "ü" \ 日本`,
		"a\u200cb\ufffd": "a\u200cb\ufffd",
		"x\x1b[31m\ny\t": `"x\x1b[31m\ny\t"`,
		"\x9b":           `"\x9b"`,
		"\u009b":         `"\u009b"`,
		"\u202etxt.exe":  `"\u202etxt.exe"`,
	} {
		if got := Name(name); got != want {
			t.Errorf("%q is shown as %q, want %q", name, got, want)
		}
	}
}

func TestError_CannotForgeAMessage(t *testing.T) {
	got := Error(errors.New("open x\x1b[2J\r\ndfs: done"))
	if want := `open x\x1b[2J\r` + "\n  dfs: done"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
