package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// When this fails, config.AcceptTyped need not remove leading zeros any more.
func TestPflag_ReadsALeadingZeroAsOctal(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	n := flags.Int("n", 0, "")
	if err := flags.Set("n", "010"); err != nil || *n != 8 {
		t.Errorf("010 is %d, %v", *n, err)
	}
}

func TestBoolean_MayHaveItsWordAsTheNextArgument(t *testing.T) {
	for line, want := range map[string]string{
		"add --flag no x": "false [x]", "add x --flag ON": "true [x]", "add x -f off": "false [x]", "add --flag=no x": "false [x]",
		"add --flag no": "true [no]", "ls --flag off": "true [off]", "add --name --flag no": "false [no]",
		"add --flag -- no": "true [no]", "--all no add x --flag yes": "true [x]", "add --name on --flag no x": "false [x]",
	} {
		root, got := &cobra.Command{Use: "root", Args: cobra.NoArgs}, ""
		root.PersistentFlags().Bool("all", false, "")
		for name, args := range map[string]cobra.PositionalArgs{"add": cobra.ExactArgs(1), "ls": cobra.ArbitraryArgs} {
			c := &cobra.Command{Use: name, Args: args}
			flag := c.Flags().BoolP("flag", "f", false, "")
			c.Flags().String("name", "", "")
			c.Run = func(_ *cobra.Command, args []string) { got = fmt.Sprint(*flag, args) }
			root.AddCommand(c)
		}
		if code := Main(root, strings.Fields(line), io.Discard, io.Discard); code != ExitOK || got != want {
			t.Errorf("%s: exit code %d, %q; want %q", line, code, got, want)
		}
	}
}
