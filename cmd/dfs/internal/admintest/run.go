package admintest

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
)

// Run runs a command, and returns its exit code and output.
func Run(root *cobra.Command, stdin string, args ...string) (code int, out, errs string) {
	var stdout, stderr strings.Builder
	root.SetIn(strings.NewReader(stdin))
	code = cli.Main(root, args, &stdout, &stderr)
	return code, stdout.String(), stderr.String()
}

// MustRun runs a command, which must succeed without output to standard error.
func MustRun(t *testing.T, root *cobra.Command, args ...string) string {
	t.Helper()
	code, out, errs := Run(root, "", args...)
	if code != 0 || errs != "" {
		t.Fatalf("dfs %q: exit code %d, %s", args, code, errs)
	}
	return out
}
