// Package admin has the options that all commands of dfs share, and connects a command to the
// cluster.
package admin

import (
	"errors"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/config"
)

// ErrFindings is returned after the findings have been printed, so that the exit code is 1.
var ErrFindings = errors.New("there are problems")

// Options are the flags that all commands have: where the cluster is, and how to connect to it.
type Options struct{ config.Admin }

// NewOptions declares the options on a root command. They are set before any subcommand runs.
func NewOptions(root *cobra.Command, env []string) *Options {
	a := &Options{}
	a.Register(root.PersistentFlags())
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if err := config.Load(cmd.Flags(), env); err != nil {
			return err
		}
		return a.Validate()
	}
	return a
}
