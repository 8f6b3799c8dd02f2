package health

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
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
			entries, err := acceptances(x.Judge(), args, until, undo)
			if err != nil {
				return err
			}
			for i := 0; i < len(entries) && x.Status.Level < state.LevelAlerts; i++ {
				entries[i].Seen = fs.Gravity{}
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

// endOf parses the value of --for, and adds it to the time of the cluster. It returns 0 for an
// empty value.
func endOf(period string, s *fs.Status) (fs.Time, error) {
	if period == "" {
		return 0, nil
	}
	d, err := config.ParseDuration(period)
	if err != nil || d <= 0 || d > periodMax {
		return 0, admin.UsageError("--for: %q is no time of up to a year, such as 2h or 7d", period)
	}
	return s.Time + fs.Time(d), nil
}

const periodMax = 366 * 24 * time.Hour

func describeEnd(until fs.Time) string {
	if until == 0 {
		return ""
	}
	return " until " + until.Std().Local().Format(time.DateTime+" MST")
}

// acceptances returns the entries for the findings that args name.
func acceptances(list []diagnosis.Finding, args []string, until fs.Time, undo bool) (entries []fs.HistoryEntry, err error) {
	for _, f := range list {
		if f.Name != args[0] || len(args) > 1 && f.Subject != args[1] {
			continue
		}
		what := strings.TrimSpace(f.Name + " " + f.Subject)
		e := fs.HistoryEntry{Kind: fs.HistoryAccepted, Name: f.Name, Subject: f.Subject, Until: until, Seen: f.Gravity(),
			Text: what + " is accepted" + describeEnd(until)}
		switch {
		case undo:
			e.Seen = fs.Gravity{}
			e.Kind, e.Until, e.Text = fs.HistoryUnaccepted, 0, what+" is reported again"
		case f.Severity != diagnosis.Warning && until == 0:
			return nil, admin.UsageError("%s is %s, and can only be accepted for some time: give --for", f.Name, f.Severity)
		}
		if !slices.Contains(entries, e) {
			entries = append(entries, e)
		}
	}
	if entries == nil {
		return nil, fmt.Errorf(`the cluster has no finding %q; "dfs accept" lists those that it has`, strings.Join(args, " "))
	}
	return entries, nil
}

func noteAndPrint(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, s *fs.Status, entries []fs.HistoryEntry) error {
	if err := note(ctx, c, s, entries); err != nil {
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
			s, err := admin.LeaderStatus(ctx, c)
			if err != nil {
				return err
			}
			until, err := endOf(period, s)
			if err != nil || until == 0 {
				return cmp.Or(err, admin.UsageError("--for: give a time, such as 2h"))
			}
			var entries []fs.HistoryEntry
			for _, node := range args {
				if _, err := manage.AddrOf(s, fs.NodeID(node)); err != nil {
					return err
				}
				e := fs.HistoryEntry{Kind: fs.HistoryAccepted, Name: fs.NameMaintenance, Subject: node, Until: until,
					Text: "node " + node + " is under maintenance" + describeEnd(until)}
				if end {
					e.Kind, e.Until, e.Text = fs.HistoryUnaccepted, 0, "the maintenance of node "+node+" is over"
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
