// Package protect has the commands for snapshots, checks, backups and disaster recovery.
package protect

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const snapshotLong = `Manage snapshots: the whole tree as it was at one moment.

A snapshot takes no time and, at first, no space. Space is used by what is changed or deleted later,
because the snapshot keeps the old content.

"dfs undelete" finds the newest snapshot that has a file, or the one that you name, and copies the file
back. The top directory of a mount of the whole filesystem has .snapshots, for root. Listings do not
show it. "dfs ls" and "dfs cp" find it in every directory:

  dfs undelete --snapshot monday --to old.pdf report.pdf
  dfs cp dfs:/docs/.snapshots/monday/report.pdf .`

// SnapshotCommand returns the command "dfs snapshot".
func SnapshotCommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "snapshot",
		Short: "Make, list and remove snapshots of all files",
		Long:  snapshotLong,
	}, snapshotCreateCommand(a), snapshotLsCommand(a), snapshotRmCommand(a),
		snapshotHoldCommand(a), snapshotReleaseCommand(a), snapshotDiffCommand(a), snapshotScheduleCommand(a))
}

type newSnapshot struct {
	Name string
	Time fs.Time
}

func snapshotCreateCommand(a *admin.Options) *cobra.Command {
	return output.PrintsJSON[newSnapshot](&cobra.Command{
		Use:   "create [NAME]",
		Short: "Make a snapshot; without a name it gets the present time as its name",
		Args:  cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := manage.SnapshotName(time.Now())
			if len(args) > 0 {
				name = args[0]
			}
			return a.ConnectLong(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				made := newSnapshot{name, fs.TimeOf(time.Now())}
				if err := c.CreateSnapshot(ctx, name, made.Time); err != nil {
					return explainNewName(name, err)
				}
				return output.Showf(cmd, made, "%s\n", output.ListedName(cmd.OutOrStdout(), name))
			})
		},
	})
}

// explainNewName explains why the cluster has refused the name of a new snapshot.
func explainNewName(name string, err error) error {
	switch {
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf(`there is a snapshot %q already; choose another name, or remove it with "dfs snapshot rm"`, name)
	case errors.Is(err, fs.ErrInvalid) && (strings.Contains(name, "/") || name == "." || name == ".."):
		return fmt.Errorf(`the name of a snapshot must not contain a slash, or be "." or "..": %q would be no directory in %s`,
			name, fs.SnapshotDir)
	}
	return err
}

// noSnapshot explains fs.ErrNotExist from a call about some snapshots, and returns other errors
// unchanged.
func noSnapshot(ctx context.Context, c *metarpc.Client, err error, names ...string) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	list, _, failed := c.Snapshots(fs.WithoutSnapshotSizes(ctx))
	var known []string
	for _, s := range list {
		known = append(known, s.Name)
	}
	for _, name := range names {
		if failed == nil && !slices.Contains(known, name) {
			return manage.Refuse(fs.ErrNotExist, `there is no snapshot %q%s; see "dfs snapshot ls"`, name,
				config.Suggest(name, known))
		}
	}
	return err
}

func snapshotRmCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "rm NAME...",
		Short: "Remove snapshots; their space is freed in the background",
		Args:  cli.Args(cobra.MinimumNArgs(1)),
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			return eachSnapshot(ctx, c, args, func(name string) error { return c.RemoveSnapshot(ctx, name) })
		}),
	}
}

// eachSnapshot calls change for each name. A snapshot that is held or missing does not stop the others.
func eachSnapshot(ctx context.Context, c *metarpc.Client, names []string, change func(name string) error) (failed error) {
	for _, name := range names {
		err := noSnapshot(ctx, c, change(name), name)
		if failed = errors.Join(failed, err); err != nil && !errors.Is(err, fs.ErrBusy) && !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return failed
}

func snapshotLsCommand(a *admin.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List the snapshots, oldest first",
		Args:  cli.NoArgs,
		RunE: a.RunLongReport(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, _ []string) error {
			list, schedule, err := c.Snapshots(ctx)
			if err != nil {
				return err
			}
			return output.Show(cmd, list, func(w io.Writer) error { return writeSnapshots(w, list, schedule) })
		}),
	}
	return output.PrintsJSON[[]fs.Snapshot](cmd)
}

func writeSnapshots(w io.Writer, list []fs.Snapshot, schedule fs.SnapshotSchedule) error {
	t := output.NewTable(w, "NAME\tMADE\t\tONLY HERE\tORIGIN")
	for _, s := range list {
		origin := snapshotOrigin(&s)
		if s.Held {
			origin += ", held"
		}
		output.Printf(t, "%s\t%s\t%s\t%s\t%s\n", s.Name, s.Time.Std().Format(time.DateTime), humanize.Time(s.Time.Std()),
			humanize.IBytes(s.Bytes), origin)
	}
	fmt.Fprintln(t)
	return errors.Join(t.Flush(), writeSchedule(w, schedule))
}

func snapshotOrigin(s *fs.Snapshot) string {
	switch {
	case s.Origin.Automatic():
		return "schedule"
	case s.By != "":
		return fmt.Sprintf("%s, by %s", s.Origin, s.By)
	}
	return output.Dash(string(s.Origin))
}

func writeSchedule(w io.Writer, s fs.SnapshotSchedule) error {
	return output.Printf(w, "automatic snapshots: %d hourly and %d daily ones are kept\n", s.Hourly, s.Daily)
}

// snapshotChange is a line of "dfs snapshot diff --json".
type snapshotChange struct{ Change, Path, Type string }

var changeNames = map[fs.DiffKind]string{fs.DiffAdded: "added", fs.DiffRemoved: "removed", fs.DiffChanged: "changed"}

func snapshotDiffCommand(a *admin.Options) *cobra.Command {
	return output.PrintsJSONLines[snapshotChange](&cobra.Command{
		Use:   "diff FROM [TO]",
		Short: "List what differs between two snapshots, or between a snapshot and now",
		Long: `List what differs between two snapshots, or between a snapshot and now.

Each line begins with + for an added, - for a removed, and M for a changed file. The content of
added and removed directories is not listed.`,
		Args: cli.Args(cobra.RangeArgs(1, 2)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			to := ""
			if len(args) > 1 {
				to = args[1]
			}
			out := bufio.NewWriter(cmd.OutOrStdout())
			for at := (fs.DiffPosition{}); ; {
				list, next, err := c.SnapshotDiff(ctx, args[0], to, at)
				if err != nil {
					return errors.Join(noSnapshot(ctx, c, err, args...), out.Flush())
				}
				for _, one := range list {
					if output.WantsJSON(cmd) {
						output.WriteJSONLine(out, snapshotChange{changeNames[one.Kind], one.Path, typeNames[one.Type]})
						continue
					}
					slash := ""
					if one.Type == fs.TypeDir {
						slash = "/"
					}
					output.Printf(out, "%c %s%s\n", one.Kind, output.ListedName(cmd.OutOrStdout(), one.Path), slash)
				}
				if at = next; at == (fs.DiffPosition{}) {
					return out.Flush()
				}
			}
		}),
	}, "change")
}

func snapshotScheduleCommand(a *admin.Options) *cobra.Command {
	var wanted fs.SnapshotSchedule
	cmd := &cobra.Command{
		Use:     "schedule",
		Short:   "Show or set how many automatic snapshots are kept",
		Long:    snapshotScheduleLong,
		Example: "  dfs snapshot schedule --hourly 24 --daily 14\n  dfs snapshot schedule --hourly 0 --daily 0",
		Args:    cli.NoArgs,
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, _ []string) error {
			_, schedule, err := c.Snapshots(fs.WithoutSnapshotSizes(ctx))
			if err != nil {
				return err
			}
			hourly, daily := cmd.Flags().Changed("hourly"), cmd.Flags().Changed("daily")
			if hourly {
				schedule.Hourly = wanted.Hourly
			}
			if daily {
				schedule.Daily = wanted.Daily
			}
			if hourly || daily {
				if err := c.ScheduleSnapshots(ctx, schedule); err != nil {
					return err
				}
			}
			return output.Show(cmd, schedule, func(w io.Writer) error { return writeSchedule(w, schedule) })
		}),
	}
	cmd.Flags().IntVar(&wanted.Hourly, "hourly", 0, "how many hourly snapshots to keep; 0: make none")
	cmd.Flags().IntVar(&wanted.Daily, "daily", 0, "how many daily snapshots to keep; 0: make none")
	return output.PrintsJSON[fs.SnapshotSchedule](cmd)
}

const snapshotScheduleLong = `Show or set how many automatic snapshots are kept.

The cluster makes a snapshot every hour and every day, and removes the oldest ones. It never
removes a snapshot that somebody else has made, whatever its name is, nor one that is held.

Snapshots keep the space of deleted files. So while too few nodes have free space for all replicas, or
a node has none for metadata, the cluster makes no snapshots, and removes automatic ones early if that
helps. "dfs events" shows each of these removals.`
