// Package admin has the options that all commands of dfs share, and connects a command to the
// cluster.
package admin

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/config"
)

// ErrFindings is returned after the findings have been printed, so that the exit code is 1.
var ErrFindings = errors.New("there are problems")

// Options are the flags that all commands have: where the cluster is, and how to connect to it.
type Options struct {
	config.Admin
	env      []string
	ownNodes []string // that config.MachineFile names; nil if the user has given others
}

// NewOptions declares the options on a root command. They are set before any subcommand runs.
func NewOptions(root *cobra.Command, env []string) *Options {
	a := &Options{env: slices.DeleteFunc(slices.Clone(env), isForCobra)}
	a.Register(root.PersistentFlags())
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Name() == cobra.ShellCompRequestCmd { // cobra has not parsed the flags yet
			return nil
		}
		return a.Load(cmd)
	}
	return a
}

// Load completes the parsed flags of a command from the environment and --config, and checks the
// options.
func (a *Options) Load(cmd *cobra.Command) error {
	if err := config.Load(cmd.Flags(), a.env); err != nil {
		return err
	}
	if err := a.useMachine(cmd.Flags()); err != nil {
		return err
	}
	return a.Validate()
}

// isForCobra reports whether a variable configures the completion. Its name looks like that of an
// option.
func isForCobra(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return name == "DFS_ACTIVE_HELP" || name == "DFS_COMPLETION_DESCRIPTIONS"
}
