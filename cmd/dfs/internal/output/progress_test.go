package output

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func TestProgress_IsShownOnlyOnATerminal(t *testing.T) {
	var out bytes.Buffer
	p := NewProgress(&out, "f", 100)
	if _, err := p.Reader(strings.NewReader("x")).Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	p.End()
	if out.Len() > 0 {
		t.Errorf("shown: %q", out.String())
	}
	p.done = 50
	if got := p.line(time.Second); !strings.Contains(got, " 50% ") || !strings.Contains(got, "50 B of 100 B  50 B/s  1s left") ||
		strings.Count(got, "#") != progressWidth/2 {
		t.Errorf("line %q", got)
	}
	p.Total = -1
	if got := p.line(time.Second); strings.Contains(got, "%") {
		t.Errorf("line %q", got)
	}
}
