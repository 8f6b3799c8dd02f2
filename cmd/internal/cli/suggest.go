package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/internal/config"
)

// synonyms are words that people try for each other. Unlike aliases, they are only suggested.
var synonyms = [][]string{
	{"ls", "list", "show", "status", "info", "get"},
	{"create", "add", "new", "make", "issue", "set"},
	{"rm", "remove", "delete", "del", "revoke", "end"},
}

// destructive are the commands and flags that delete or give up something. A similar word may mean the
// opposite, as "restore" beside "remove", so they are suggested only for a synonym, or for a single slip.
var destructive = []string{
	"rm", "remove", "delete", "empty", "prune", "revoke", "end", "replace", "recover", "--delete", "--force",
}

// unknownCommand returns the error for a word that is no subcommand of parent.
func unknownCommand(parent *cobra.Command, word string) error {
	hint := suggestSubcommand(parent, word)
	if elsewhere := commandsNamed(parent, word); hint == "" && len(elsewhere) > 0 && len(elsewhere) <= 3 {
		hint = " (did you mean " + strings.Join(elsewhere, " or ") + "?)"
	}
	if hint == "" && parent.HasParent() {
		var names []string
		for _, c := range parent.Commands() {
			if c.IsAvailableCommand() {
				names = append(names, c.Name())
			}
		}
		hint = "; it has " + strings.Join(names, ", ")
	}
	return usagef("unknown command %q for %q%s", word, parent.CommandPath(), hint)
}

// suggestSubcommand returns a hint with the subcommand that a word may mean, or "".
func suggestSubcommand(parent *cobra.Command, word string) string {
	for _, words := range synonyms {
		if !slices.Contains(words, word) {
			continue
		}
		for _, other := range words {
			if c := subcommand(parent, other); c != nil {
				return didYouMean(c.Name())
			}
		}
	}
	if len(commandsNamed(parent, word)) > 0 { // the word is spelt well, and its group is missing
		return ""
	}
	var names []string
	for _, c := range parent.Commands() {
		if !c.Hidden {
			names = append(append(names, c.Name()), c.Aliases...)
		}
	}
	return suggest(word, names)
}

// commandsNamed returns the quoted paths of the commands with a name, anywhere below parent.
func commandsNamed(parent *cobra.Command, name string) (paths []string) {
	for _, c := range parent.Commands() {
		if c.Name() == name {
			paths = append(paths, strconv.Quote(c.CommandPath()))
		}
		paths = append(paths, commandsNamed(c, name)...)
	}
	slices.SortStableFunc(paths, func(a, b string) int { return cmp.Compare(len(a), len(b)) })
	return paths
}

// suggest is config.Suggest for short words, too. It also finds swapped letters, and abbreviations.
func suggest(word string, known []string) string {
	for i := 1; i < len(word); i++ {
		if swapped := word[:i-1] + word[i:i+1] + word[i-1:i] + word[i+1:]; slices.Contains(known, swapped) {
			return didYouMean(swapped)
		}
	}
	known = slices.DeleteFunc(slices.Clone(known), func(name string) bool {
		return slices.Contains(destructive, name) && !isOneLetterOff(word, name)
	})
	longer := slices.DeleteFunc(slices.Clone(known), func(name string) bool { return !strings.HasPrefix(name, word) })
	if len(longer) == 1 {
		return didYouMean(longer[0])
	}
	return config.Suggest(word, known)
}

// isOneLetterOff is false for short names, which are near to many words.
func isOneLetterOff(word, name string) bool {
	if len(name) <= 3 {
		return false
	}
	for word != "" && name != "" && word[0] == name[0] {
		word, name = word[1:], name[1:]
	}
	wordRest, nameRest := word[min(1, len(word)):], name[min(1, len(name)):]
	return wordRest == nameRest || wordRest == name || word == nameRest
}

func didYouMean(name string) string { return fmt.Sprintf(" (did you mean %q?)", name) }

// flagError explains an error of pflag. A mistyped subcommand comes first: its flags are unknown
// only because cobra has not found it.
func flagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		if err := cmd.ValidateArgs(args); err != nil {
			return err
		}
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return usagef("%v", err)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, "--"+f.Name)
		}
	})
	typed := cmp.Or(unknown.GetSpecifiedShortnames(), unknown.GetSpecifiedName()) // as in -json
	typed, _, _ = strings.Cut(typed, "=")
	return usagef("%v%s", err, suggest("--"+typed, names))
}

// checkBuiltins makes the commands "help" and "completion" of cobra refuse unknown words. They
// would print a help text, and succeed.
func checkBuiltins(root *cobra.Command) {
	if !root.HasSubCommands() {
		return
	}
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	subcommand(root, "help").Args = func(_ *cobra.Command, args []string) error {
		found, rest, err := root.Find(args)
		if err == nil && len(rest) > 0 && found.HasSubCommands() {
			return found.ValidateArgs(rest)
		}
		return nil
	}
	completion := subcommand(root, "completion")
	completion.Args, completion.RunE = NoArgs, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	for _, shell := range completion.Commands() {
		shell.Args = NoArgs
	}
}
