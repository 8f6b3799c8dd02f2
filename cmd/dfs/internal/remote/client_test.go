package remote

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/config"
)

func TestFileCommands_AskTheNodesOfAddr(t *testing.T) {
	for args, want := range map[string][]string{
		"":                            {"127.0.0.1:7480"},
		"--addr a,b:7400":             {"a:7480", "b:7480"},
		"--addr a:7410 --http a:7481": {"a:7481"},
		"--addr a:7410":               nil,
	} {
		a, f, flags := &admin.Options{}, &config.Files{}, pflag.NewFlagSet("", pflag.ContinueOnError)
		a.Register(flags)
		f.Register(flags)
		if err := flags.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		if got, err := httpAddrs(a, flags, f); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: %q, %v", args, got, err)
		}
	}
}
