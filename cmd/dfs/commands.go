package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/raftmeta/metarpc"
)

// parentCommand completes a command that only has subcommands.
func parentCommand(cmd *cobra.Command, children ...*cobra.Command) *cobra.Command {
	cmd.Args = cli.Args(cobra.NoArgs)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.AddCommand(children...)
	return cmd
}

// action is what a command does with a client for the cluster.
type action func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error

// run returns the RunE of a command that must end within --timeout; see connect.
func (a *admin) run(do action) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error { return do(ctx, cmd, c, args) })
	}
}

// runLong returns the RunE of a command that may take as long as it needs; see withClient.
func (a *admin) runLong(do action) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.withClient(func(c *metarpc.Client, _ *pki.Credentials, _ func(context.Context)) error {
			return do(cmd.Context(), cmd, c, args)
		})
	}
}

// reportCommand completes a command that reads something from the cluster, and prints it with write or
// as JSON.
func reportCommand[T any](a *admin, cmd *cobra.Command, write func(io.Writer, T) error,
	read func(ctx context.Context, c *metarpc.Client, args []string) (T, error)) *cobra.Command {
	cmd.RunE = a.run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
		v, err := read(ctx, c, args)
		if err != nil {
			return err
		}
		return show(cmd, v, func(w io.Writer) error { return write(w, v) })
	})
	return withJSON(cmd)
}

// listCommand returns a reportCommand without arguments.
func listCommand[T any](a *admin, use, short string, read func(*metarpc.Client, context.Context) (T, error),
	write func(io.Writer, T) error) *cobra.Command {
	return reportCommand(a, &cobra.Command{Use: use, Short: short, Args: cli.NoArgs}, write,
		func(ctx context.Context, c *metarpc.Client, _ []string) (T, error) { return read(c, ctx) })
}

// withJSON adds the flag --json, for show.
func withJSON(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Bool("json", false, "print JSON for programs")
	return cmd
}

// show prints v as JSON if --json is set. Otherwise it calls write.
func show(cmd *cobra.Command, v any, write func(io.Writer) error) error {
	if asJSON, _ := cmd.Flags().GetBool("json"); asJSON {
		return writeJSON(cmd.OutOrStdout(), v)
	}
	return write(cmd.OutOrStdout())
}

// newTable begins a table. Tabs separate the cells of a line. The caller must call Flush.
func newTable(w io.Writer, header string) *tabwriter.Writer {
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, header)
	return t
}

// printf is fmt.Fprintf without the count.
func printf(w io.Writer, format string, args ...any) error {
	_, err := fmt.Fprintf(w, format, args...)
	return err
}

// usageError returns an error about the command line.
func usageError(format string, args ...any) error {
	return fmt.Errorf("%w: %w", config.ErrUsage, fmt.Errorf(format, args...))
}
