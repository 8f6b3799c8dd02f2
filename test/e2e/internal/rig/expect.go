package rig

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

func Want(text string, parts ...string) error {
	for _, p := range parts {
		if !strings.Contains(text, p) {
			return fmt.Errorf("%q is missing in\n%s", p, text)
		}
	}
	return nil
}

// ParseNumber runs a script that prints a number, and returns it.
func ParseNumber(t testing.TB, m *harness.Mount, script string) int {
	t.Helper()
	out := strings.TrimSpace(m.Sh(2*time.Minute, script))
	n, err := strconv.Atoi(out)
	if err != nil {
		t.Fatalf("%s: %q", script, out)
	}
	return n
}
