package health

import (
	"context"
	"io"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/growth"
	"dfs/cmd/internal/manage"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// GrowthCommand returns the command "dfs growth".
func GrowthCommand(a *admin.Options) *cobra.Command {
	return admin.ReportCommand(a, &cobra.Command{
		Use:   "growth",
		Short: "Show how the used space has grown, and when the disks will be full",
		Long: `Shows the figures of df for the first day of each month, and for the last week. --json has each day of
the last year. The finding space-runs-out comes six weeks before the disks will be full.`,
		Args: cli.NoArgs,
	}, writeGrowth, func(ctx context.Context, c *metarpc.Client, _ []string) (growth.History, error) {
		history, err := manage.Decode[growth.History](c.Document(ctx, fs.DocumentSpace))
		return history, manage.NeedsDocuments(err)
	})
}

func writeGrowth(w io.Writer, h growth.History) error {
	if len(h) == 0 {
		return output.Write(w, "there are no figures yet; the leader records them once a day\n")
	}
	t := output.NewTable(w, "DAY\tUSED\tSIZE\tINODES")
	for i, d := range h {
		if i == 0 || d.Date.Month() != h[i-1].Date.Month() || i >= len(h)-7 {
			output.Printf(t, "%s\t%s\t%s\t%s\n", d.Date.Format(time.DateOnly), humanize.IBytes(d.UsedBytes),
				humanize.IBytes(d.TotalBytes), output.Count(d.Inodes))
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if h.FullInDays() == 0 {
		return output.Write(w, "the figures show no steady growth\n")
	}
	return output.Printf(w, "the data grows by %s a day, so the disks will be full in about %s\n",
		humanize.IBytes(uint64(h.BytesPerDay())), printable.Plural(int(h.FullInDays()), "day"))
}
