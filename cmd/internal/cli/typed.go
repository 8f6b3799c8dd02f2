package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/config"
)

// acceptTyped calls config.AcceptTyped for a command and its subcommands.
func acceptTyped(cmd *cobra.Command) {
	config.AcceptTyped(cmd.Flags())
	config.AcceptTyped(cmd.PersistentFlags())
	for _, c := range cmd.Commands() {
		acceptTyped(c)
	}
}

// joinBoolWords turns "--compress no" into "--compress=no". pflag would switch the option on, and
// take "no" for an argument. A subcommand that accepts the word as an argument keeps it, as in
// "dfs ls --long on". The arguments of the other programs are hosts and mount points.
func joinBoolWords(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	if err != nil {
		return args
	}
	var joined, positional []string
	for rest := args; len(rest) > 0; rest = rest[1:] {
		arg := rest[0]
		if arg == "--" {
			joined, positional = append(joined, rest...), append(positional, rest[1:]...)
			break
		}
		f := cmd.Flag(strings.TrimPrefix(arg, "--"))
		if len(arg) == 2 && arg[0] == '-' {
			f = cmd.Flags().ShorthandLookup(arg[1:])
		}
		switch {
		case !strings.HasPrefix(arg, "-") || arg == "-":
			positional = append(positional, arg)
		case f == nil || len(rest) == 1:
		case f.NoOptDefVal == "": // the next word is its value
			joined, rest = append(joined, arg), rest[1:]
			arg = rest[0]
		case f.Value.Type() == "bool" && config.IsBoolWord(rest[1]):
			rest = rest[1:]
			arg, positional = arg+"="+rest[0], append(positional, rest[0])
		}
		joined = append(joined, arg)
	}
	for c := cmd; c.HasParent() && len(positional) > 0; c = c.Parent() {
		positional = positional[1:] // the names of the subcommands
	}
	if slices.Equal(joined, args) || root.HasSubCommands() && cmd.ValidateArgs(positional) == nil {
		return args
	}
	return joinBoolWords(root, joined) // the word may have hidden the subcommand
}
