package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/dfs/internal/mounts"
	"dfs/cmd/internal/cli"
)

// flagsOf returns the flags as a subcommand would find them.
func flagsOf(t *testing.T, env []string, args ...string) *pflag.FlagSet {
	t.Helper()
	root := command(env)
	cmd, _, err := root.Find(args)
	if err != nil {
		t.Fatal(err)
	}
	cmd.RunE = func(*cobra.Command, []string) error { return nil }
	if errs := new(strings.Builder); cli.Main(root, args, io.Discard, errs) != 0 {
		t.Fatal(errs)
	}
	return cmd.Flags()
}

func TestNumbers_WithLeadingZerosAreDecimal(t *testing.T) {
	for text, want := range map[string]string{"010": "10", "009": "9", "0": "0", "00": "0", "100": "100", "0x10": "16"} {
		if got := flagsOf(t, nil, "quota", "set", "/d", "--inodes", text).Lookup("inodes").Value.String(); got != want {
			t.Errorf("--inodes %s: %s", text, got)
		}
	}
}

func TestPolicy_IgnoresTheEnvironmentOfANode(t *testing.T) {
	flags := flagsOf(t, []string{"DFS_REPLICAS=1", "DFS_PLACEMENT=weighted"}, "policy", "set", "/d", "--compress", "on")
	if flags.Changed("replicas") || flags.Changed("placement") {
		t.Error("the policy gets settings that were not given")
	}
}

func TestMountCall_IsDistinguishedFromSubcommands(t *testing.T) {
	root := command(nil)
	for args, want := range map[string]bool{
		"a,b /mnt/x": true, "a,b /mnt/x -o ro": true, "status": false, "status /x": false, "tx ls": false,
		"--addr /x": false, "help /x": false, "completion /x": false, "__complete /x": false,
		"a,b relative": false, "lb /x": false,
		"rm /mnt": false, "statu /mnt": false, "a.txt /mnt": false, "dfs:/f /tmp": false, "a /mnt/x -o rw,dev,suid": true,
		"10.0.0.1 /mnt/x": true,
	} {
		if got := mounts.IsMountCall(root, strings.Fields(args)); got != want {
			t.Errorf("%q: %v", args, got)
		}
	}
}
