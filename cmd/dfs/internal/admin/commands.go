package admin

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/raftmeta/metarpc"
)

// ParentCommand completes a command that only has subcommands.
func ParentCommand(cmd *cobra.Command, children ...*cobra.Command) *cobra.Command {
	cmd.Args = cli.Args(cobra.NoArgs)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.AddCommand(children...)
	return cmd
}

// action is what a command does with a client for the cluster.
type action func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error

// Run returns the handler for a command that must end within --timeout; see Connect.
func (a *Options) Run(do action) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.Connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error { return do(ctx, cmd, c, args) })
	}
}

// RunLong returns the handler for a command that may take as long as it needs; see WithClient.
func (a *Options) RunLong(do action) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.WithClient(cmd.Context(), func(c *metarpc.Client, credentials *pki.Credentials) error {
			if err := do(cmd.Context(), cmd, c, args); err != nil {
				return err
			}
			_ = a.LearnRevoked(cmd.Context(), c, credentials) // do may have removed a node; "dfs ca refresh" reports failures
			return nil
		})
	}
}

// RunLongReport is Run for a report whose work grows with the cluster: --timeout only limits how long
// a node may be silent.
func (a *Options) RunLongReport(do action) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.ConnectLong(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error { return do(ctx, cmd, c, args) })
	}
}

// ReportCommand completes a command that reads something from the cluster, and prints it with write or
// as JSON.
func ReportCommand[T any](a *Options, cmd *cobra.Command, write func(io.Writer, T) error,
	read func(ctx context.Context, c *metarpc.Client, args []string) (T, error)) *cobra.Command {
	cmd.RunE = a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
		v, err := read(ctx, c, args)
		if err != nil {
			return err
		}
		return output.Show(cmd, v, func(w io.Writer) error { return write(w, v) })
	})
	return output.PrintsJSON[T](cmd)
}

// ListCommand returns a ReportCommand without arguments.
func ListCommand[T any](a *Options, use, short string, read func(*metarpc.Client, context.Context) (T, error),
	write func(io.Writer, T) error) *cobra.Command {
	return ReportCommand(a, &cobra.Command{Use: use, Short: short, Args: cli.NoArgs}, write,
		func(ctx context.Context, c *metarpc.Client, _ []string) (T, error) { return read(c, ctx) })
}

// UsageError returns an error about the command line.
func UsageError(format string, args ...any) error {
	return fmt.Errorf("%w: %w", config.ErrUsage, fmt.Errorf(format, args...))
}
