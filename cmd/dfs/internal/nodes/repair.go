package nodes

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

const repairLong = `Shows how much file data lacks copies, how fast the nodes copy it, when they will be done, and why
any of the work waits.`

const repairSetLong = `Changes how the nodes copy file data in the background: for repairs, drains, balancing, erasure coding
and compaction. By default they use what is idle, and give way to reads and writes.

All nodes follow within seconds. The settings survive restarts. A pause also stops the repair of last
copies, and ends by itself.`

// RepairCommand returns the command "dfs repair".
func RepairCommand(a *admin.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "repair",
		Short: "Show, limit or pause the copying of file data between nodes",
		Long:  repairLong,
		Args:  cli.NoArgs,
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, _ []string) error {
			s, err := leaderStatus(ctx, c)
			if err != nil {
				return err
			}
			work := cmp.Or(describeWork(&s.Relocation), "nothing to repair; \"dfs doctor\" also asks each node about its disks\n")
			if !s.Relocation.Counted {
				work = "the data at risk is not known: the leader is still counting, or runs an older version\n" +
					describeWork(&s.Relocation)
			}
			return showRepair(cmd, s, work)
		}),
	}
	cmd.AddCommand(repairSetCommand(a))
	return output.PrintsJSON[repairReport](cmd)
}

// repairReport has the fields of the status that concern the repair.
type repairReport struct {
	Relocation fs.Relocation
	Repair     fs.RepairSettings
	Paused     bool
}

// showRepair prints the settings. As text, they follow the description of the work.
func showRepair(cmd *cobra.Command, s *fs.Status, work string) error {
	report := repairReport{s.Relocation, s.Repair, s.Repair.IsPaused(s.Time)}
	return output.Showf(cmd, report, "%s", output.Verbatim(work+describeSettings(s)))
}

func repairSetCommand(a *admin.Options) *cobra.Command {
	var limit, pause string
	cmd := &cobra.Command{
		Use:     "set",
		Short:   "Limit the rate of each node, or pause the work",
		Long:    repairSetLong,
		Example: "  dfs repair set --limit 50MiB\n  dfs repair set --pause 2h\n  dfs repair set --limit none --pause 0",
		Args:    cli.NoArgs,
		PreRunE: func(*cobra.Command, []string) error { return changeSettings(&fs.Status{}, limit, pause) },
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, _ []string) error {
			s, err := leaderStatus(ctx, c)
			if err != nil {
				return err
			}
			if s.Level < state.LevelRepair {
				return fmt.Errorf("this needs feature level %d, and the cluster has level %d: upgrade all nodes first",
					state.LevelRepair, s.Level)
			}
			if err := changeSettings(s, limit, pause); err != nil {
				return err
			}
			if err := c.SetRepair(ctx, s.Repair); err != nil {
				return err
			}
			return showRepair(cmd, s, "")
		}),
	}
	cmd.Flags().StringVar(&limit, "limit", "", "`bytes` per second that each node may send, and receive: at least 1MiB, or none")
	cmd.Flags().StringVar(&pause, "pause", "", "begin no work for this `duration`, at most 30 days; 0 ends a pause")
	return output.PrintsJSON[repairReport](cmd)
}

// leaderStatus fails if the leader does not answer. Only the leader knows of the repair.
func leaderStatus(ctx context.Context, c *metarpc.Client) (*fs.Status, error) {
	s, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return nil, err
	}
	if s.Node != s.Leader || !s.Quorum {
		return nil, fmt.Errorf(`no leader answers; see "dfs doctor": %w`, fs.ErrUnavailable)
	}
	return s, nil
}

const pauseMax = 30 * 24 * time.Hour

// changeSettings applies the flags to s.Repair. A pause counts from s.Time, because the clock of this
// machine may be wrong.
func changeSettings(s *fs.Status, limit, pause string) error {
	if limit == "" && pause == "" {
		return fmt.Errorf("%w: give --limit, --pause or both", config.ErrUsage)
	}
	if limit != "" {
		var bytes config.Bytes
		if !strings.EqualFold(limit, "none") {
			if err := bytes.Set(strings.TrimSuffix(limit, "/s")); err != nil || bytes < fs.RepairRateMin {
				return fmt.Errorf("%w: --limit %q: want at least 1MiB, such as 50MiB, or none", config.ErrUsage, limit)
			}
		}
		s.Repair.BytesPerSecond = uint64(bytes)
	}
	if pause != "" {
		d, err := config.ParseDuration(pause)
		if err != nil || d < 0 || d > pauseMax {
			return fmt.Errorf("%w: --pause %q: want a duration of at most 30 days, such as 2h, or 0", config.ErrUsage, pause)
		}
		if s.Repair.PausedUntil = 0; d > 0 {
			s.Repair.PausedUntil = fs.TimeOf(s.Time.Std().Add(d))
		}
	}
	return nil
}

// DescribeRepair returns lines about the repair, or "" if there is no work and no limit.
func DescribeRepair(s *fs.Status) string {
	text := describeWork(&s.Relocation)
	if s.Repair.BytesPerSecond > 0 || s.Repair.IsPaused(s.Time) {
		text += describeSettings(s)
	}
	return text
}

func describeWork(r *fs.Relocation) (text string) {
	var risks []string
	for i, left := range [...]string{"NO COPY", "ONE COPY", "two copies", "three or more copies"} {
		if r.AtRiskBytes[i] > 0 {
			risks = append(risks, fmt.Sprintf("%s with %s left", humanize.IBytes(r.AtRiskBytes[i]), left))
		}
	}
	if risks != nil {
		text += "at risk: " + strings.Join(risks, ", ") + "\n"
	}
	if r.Running && (r.Copied > 0 || r.LeftBytes > 0) {
		text += "copying replicas to their places  " + relocationLine(r) + "\n"
	}
	for line := range strings.Lines(r.Obstacles) {
		text += "waiting: " + printable.Line(strings.TrimSpace(line)) + "\n"
	}
	return text
}

func describeSettings(s *fs.Status) string {
	text := "repair limit: none; nodes use what users leave idle"
	if limit := s.Repair.BytesPerSecond; limit > 0 {
		text = fmt.Sprintf("repair limit: %s/s for each node", humanize.IBytes(limit))
	}
	if s.Repair.IsPaused(s.Time) {
		text += "; PAUSED until " + s.Repair.PausedUntil.Std().Local().Format(time.DateTime)
	}
	return text + "\n"
}

func relocationLine(r *fs.Relocation) string {
	line := fmt.Sprintf("%s %3.0f%%  %s copied", output.ProgressBar(r.Done), 100*r.Done, humanize.IBytes(r.CopiedBytes))
	if r.BytesPerSecond > 0 {
		line += fmt.Sprintf("  %s/s", humanize.IBytes(r.BytesPerSecond))
	}
	if left := r.TimeLeft(); left > 0 {
		line += fmt.Sprintf("  about %s left", left)
	}
	return line
}
