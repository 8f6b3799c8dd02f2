package textfile

import "testing"

func TestPlain_UndoesWhatEditorsDo(t *testing.T) {
	for _, text := range []string{
		"a\né\n", "a\r\né\r\n", "\ufeffa\né\n", "\ufeffa\r\n\ufeffé\r\n",
		"\xff\xfea\x00\r\x00\n\x00\xe9\x00\r\x00\n\x00", "\xfe\xff\x00a\x00\n\x00\xe9\x00\n",
	} {
		if got := string(Plain([]byte(text))); got != "a\né\n" {
			t.Errorf("%q: %q", text, got)
		}
	}
}

func TestPlain_LeavesOtherTextAlone(t *testing.T) {
	for _, text := range []string{"", " a \n\n\tb", "a\rb", "a\ufeffb", "\xe9\n", "\xff\xfea"} {
		if got := string(Plain([]byte(text))); got != text {
			t.Errorf("%q: %q", text, got)
		}
	}
}
