package textfile

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"dfs/fs"
)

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

func TestRead_RefusesAnEndlessFile(t *testing.T) {
	if _, err := Read("/dev/zero"); !errors.Is(err, fs.ErrTooLarge) || !strings.Contains(err.Error(), "1.0 MiB") {
		t.Errorf("got %v, want an error that names the limit", err)
	}
	if _, err := ReadUpTo("/dev/zero", 8<<10); err == nil || !strings.Contains(err.Error(), "8.0 KiB") {
		t.Errorf("got %v, want an error that names the smaller limit", err)
	}
	if text, err := ReadAll(bytes.NewReader(make([]byte, SizeMax)), "f", SizeMax); err != nil || len(text) != SizeMax {
		t.Errorf("a file at the limit gives %d bytes, %v", len(text), err)
	}
}
