package health

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const eventsLong = `Shows what has happened, the oldest first: findings that began and ended, starts of nodes, changes of
the leader, the acts of operators, and snapshots and deleted files that were removed before their time.
A finding is shown if it lasts for about ten seconds.

The cluster keeps the last 8000 events in its metadata. The command works without a quorum, too. The
nodes add what they have seen meanwhile when the quorum is back.`

// EventsCommand returns the command "dfs events".
func EventsCommand(a *admin.Options) *cobra.Command {
	since := "7d"
	var cmd *cobra.Command
	cmd = admin.ReportCommand(a, &cobra.Command{
		Use:   "events",
		Short: "Show what has happened in the cluster",
		Long:  eventsLong,
		Args:  cli.NoArgs,
	}, writeEvents, func(ctx context.Context, c *metarpc.Client, _ []string) ([]fs.HistoryEntry, error) {
		age, err := ageOf(since)
		if err != nil {
			return nil, admin.UsageError("--since: %v", err)
		}
		s, err := survey.CurrentStatus(ctx, c)
		if err != nil {
			return nil, err
		}
		if !s.CatchingUp() && !diagnosis.HasHistory(s) {
			return nil, manage.ErrNoHistory
		}
		if !s.Quorum {
			output.Printf(cmd.ErrOrStderr(), "the cluster has no quorum, so the newest events are missing\n")
		}
		return manage.History(ctx, c, s, age)
	})
	cmd.Flags().StringVar(&since, "since", since,
		"show the events of this `time`, such as 12h or 30d, or from a date on, such as 2027-01-31; 0: all")
	return cmd
}

// ageOf parses a duration, or returns the time since a moment in the local time zone.
func ageOf(since string) (time.Duration, error) {
	for _, layout := range []string{time.DateOnly, time.DateTime, "2006-01-02 15:04", time.RFC3339} {
		if t, err := time.ParseInLocation(layout, since, time.Local); err == nil {
			return max(time.Since(t), 1), nil
		}
	}
	return config.ParseDuration(since)
}

func writeEvents(w io.Writer, list []fs.HistoryEntry) error {
	t := output.NewTable(w, "TIME\tEVENT\tWHAT")
	for _, e := range list {
		output.Printf(t, "%s\t%s\t%s\n", e.Time.Std().Local().Format(time.DateTime), e.Kind, e.Text)
	}
	return t.Flush()
}
