package gateways

import (
	"os"
	"strings"
	"testing"
)

const page = "../../docs/samba-and-nfs.md"

// fileOfPage returns the code block that follows "`path`:" on the page.
func fileOfPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(text), "`"+path+"`:\n\n```")
	_, rest, _ = strings.Cut(rest, "\n") // the language
	block, _, closed := strings.Cut(rest, "```")
	if !found || !closed {
		t.Fatalf("%s has no code block for %s", page, path)
	}
	return block
}

// mountOfPage returns the mount point and the options in the page's line for /etc/fstab.
func mountOfPage(t *testing.T) (dir, options string) {
	t.Helper()
	fields := strings.Fields(fileOfPage(t, "/etc/fstab"))
	if len(fields) != 6 {
		t.Fatalf("%s: the line for /etc/fstab has the fields %q", page, fields)
	}
	return fields[1], fields[3]
}
