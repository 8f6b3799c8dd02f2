package health

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"dfs/cluster"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const acceptLong = `Accepts a finding that you have chosen, such as two replicas. It then no longer counts as a problem in
"dfs status", "dfs doctor", the console and the alerts. Without arguments, the command lists the
findings of the cluster with their names and subjects. Without a subject, it accepts all present
findings of that name.

An acceptance covers what you have seen. The finding is reported again if it gets another cause or a
worse severity, if it grows by more than half, or if it ends and comes back. A finding that is
critical or unknown can only be accepted for some time. No acceptance makes a node count as safe to
stop or to remove.`

// AcceptCommand returns the command "dfs accept".
func AcceptCommand(a *admin.Options) *cobra.Command {
	period, undo := "", false
	cmd := &cobra.Command{
		Use:   "accept [NAME [SUBJECT]]",
		Short: "Accept a finding, so that it is quiet",
		Long:  acceptLong,
		Args:  cli.Args(cobra.MaximumNArgs(2)),
		RunE: a.RunLongReport(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			x, err := examine(ctx, a, c)
			if err == nil && x.Status.Quorum {
				err = x.ReadQuotas(diagnosis.QuotasOf(ctx, c))
			}
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return showFindings(cmd, x.Judge())
			}
			until, err := endOf(period, x.Status)
			if err != nil {
				return err
			}
			entries, err := manage.Acceptances(x.Judge(), args, until, undo)
			if errors.Is(err, manage.ErrNeedsEnd) {
				return admin.UsageError("%v: give --for", err)
			}
			if err != nil {
				return err
			}
			return noteAndPrint(ctx, cmd, c, x.Status, entries)
		}),
	}
	cmd.Flags().StringVar(&period, "for", "", "accept it only for this `time`, such as 2h or 7d")
	cmd.Flags().BoolVar(&undo, "undo", false, "report the finding again")
	output.PrintsJSON[[]listedFinding](cmd)
	return output.PrintsJSON[[]fs.HistoryEntry](cmd)
}

// listedFinding is a finding that may have been accepted.
type listedFinding struct {
	diagnosis.Finding
	Accepted bool
}

func showFindings(cmd *cobra.Command, list []diagnosis.Finding) error {
	var listed []listedFinding
	for _, f := range list {
		listed = append(listed, listedFinding{f, f.Accepted})
	}
	return output.Show(cmd, listed, func(w io.Writer) error { return writeFindings(w, list) })
}

func writeFindings(w io.Writer, list []diagnosis.Finding) error {
	t := output.NewTable(w, "NAME\tSUBJECT\tSEVERITY\tACCEPTED\tCAUSE")
	for _, f := range list {
		accepted := "no"
		if f.Accepted {
			accepted = "yes"
		}
		output.Printf(t, "%s\t%s\t%s\t%s\t%s\n", f.Name, output.Dash(f.Subject), f.Severity, accepted, f.Cause)
	}
	return t.Flush()
}

func endOf(period string, s *fs.Status) (fs.Time, error) {
	until, err := manage.EndOf(period, s)
	if err != nil {
		return 0, admin.UsageError("--for: %v", err)
	}
	return until, nil
}

func noteAndPrint(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, s *fs.Status, entries []fs.HistoryEntry) error {
	if err := manage.Note(cluster.AsOperator(ctx), c, s, entries); err != nil {
		return err
	}
	return output.Show(cmd, entries, func(w io.Writer) (err error) {
		for i := 0; i < len(entries) && err == nil; i++ {
			err = output.Printf(w, "%s\n", entries[i].Text)
		}
		return err
	})
}

const maintenanceLong = `Announces that nodes will be down for a while. Until the end of that time, the cluster does not copy
their data to other nodes, and does not report them as down. Their data has fewer copies meanwhile.
That is reported only if another node fails, too, or if files cannot be read or written. Ask "dfs
node ok-to-stop" before you stop a node.`

// MaintenanceCommand returns the command "dfs node maintenance".
func MaintenanceCommand(a *admin.Options) *cobra.Command {
	period, end := "2h", false
	cmd := &cobra.Command{
		Use:   "maintenance NODE...",
		Short: "Keep nodes from being replaced while they are down",
		Long:  maintenanceLong,
		Args:  cli.Args(cobra.MinimumNArgs(1)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			s, err := survey.CurrentStatus(ctx, c)
			if err != nil {
				return err
			}
			until, err := endOf(period, s)
			if err != nil || until == 0 {
				return cmp.Or(err, admin.UsageError("--for: give a time, such as 2h"))
			}
			if end {
				until = 0
			}
			var entries []fs.HistoryEntry
			for _, node := range args {
				e, err := manage.Maintenance(s, node, until)
				if err != nil {
					return err
				}
				entries = append(entries, e)
			}
			return noteAndPrint(ctx, cmd, c, s, entries)
		}),
	}
	cmd.Flags().StringVar(&period, "for", period, "the `time` after which the maintenance ends by itself")
	cmd.Flags().BoolVar(&end, "end", false, "end the maintenance now")
	return output.PrintsJSON[[]fs.HistoryEntry](cmd)
}
