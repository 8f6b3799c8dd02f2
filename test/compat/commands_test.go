package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/test/harness"
)

var flagInHelp = regexp.MustCompile(`(?m)^\s+(?:(-\w), )?(--[\w-]+)`)

// The options of configuration files, of the environment and of "mount -o" are the flags, by other
// spellings. So this covers them, too.
func TestCommandsAndFlags_AreStillAccepted(t *testing.T) {
	withNewestRelease(t, func(t *testing.T, r *harness.Release) {
		flags := 0
		for todo := [][]string{{"dfs"}, {"dfsnode"}, {"dfsmount"}}; len(todo) > 0; todo = todo[1:] {
			program, args := todo[0][0], todo[0][1:]
			old, current := r.Program(t, program), harness.Program(t, program)
			had, has := usage(t, old, args), usage(t, current, args)
			if command := strings.Join(todo[0], " "); !strings.Contains(has, command) {
				t.Errorf("the command %q is gone", command)
			}
			_, list, _ := strings.Cut(had, "Flags:")
			for _, flag := range flagInHelp.FindAllStringSubmatch(list, -1) {
				flags++
				if short := flag[1]; short != "" && !strings.Contains(has, short+", "+flag[2]) {
					t.Errorf("%s has no flag %s any more", todo[0], short)
				}
				if !accepts(current, args, has, flag[2]) {
					t.Errorf("%s has no flag %s any more", todo[0], flag[2])
				}
			}
			if strings.Contains(had, "[command]") {
				for _, sub := range subcommands(t, old, args) {
					todo = append(todo, append(slices.Clone(todo[0]), sub))
				}
			}
		}
		if flags < 100 || accepts(harness.Program(t, "dfs"), nil, "", "--never-was") {
			t.Errorf("the test does not understand the help: it has found %d flags", flags)
		}
	})
}

// usage returns the end of a command's help, with its subcommands and flags.
func usage(t *testing.T, program string, args []string) string {
	t.Helper()
	help := harness.Run(t, slices.Concat([]string{program}, args, []string{"--help"})...)
	return help[max(0, strings.LastIndex(help, "Usage:")):]
}

// accepts reports whether a command knows a flag, even if its help hides it.
func accepts(program string, args []string, help, flag string) bool {
	if slices.ContainsFunc(flagInHelp.FindAllStringSubmatch(help, -1), func(m []string) bool { return m[2] == flag }) {
		return true
	}
	r := harness.Command{Argv: slices.Concat([]string{program}, args, []string{flag + "=1", "--help"})}.Exec()
	return !strings.Contains(r.Err, "unknown flag")
}

func subcommands(t *testing.T, program string, args []string) (names []string) {
	t.Helper()
	for line := range strings.Lines(harness.Run(t, slices.Concat([]string{program, "__complete"}, args, []string{""})...)) {
		if name, _, ok := strings.Cut(line, "\t"); ok && name != "help" {
			names = append(names, name)
		}
	}
	return names
}
