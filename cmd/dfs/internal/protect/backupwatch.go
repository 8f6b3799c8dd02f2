package protect

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// tellCluster records the schedule, and perhaps a complete backup. A failure does the backup no harm.
func (j *backupJob) tellCluster(ctx context.Context, complete bool) {
	err := j.admin.WithRole(ctx, pki.RoleMount, func(c *metarpc.Client, _ *pki.Credentials) error {
		s, err := admin.LeaderStatus(ctx, c)
		if err != nil || s.Level < state.LevelBackups {
			return err
		}
		err = c.NoteBackup(ctx, fs.BackupStatus{Place: publicName(j.to.String()), Every: j.period, Complete: complete})
		j.watched = err == nil
		return err
	})
	if err != nil && ctx.Err() == nil {
		j.log.Warn("Cannot update what dfs status says about these backups", "err", err)
	}
}

var (
	urlPassword = regexp.MustCompile(`^s3://[^/]*:.*@`) // a secret key may contain slashes
	urlQuery    = regexp.MustCompile(`^(s3://[^?]*)\?.*=.*`)
)

// publicName hides credentials that a user has written into a place, as other programs want them.
// The cluster stores the name, and shows it to all mounts.
func publicName(place string) string {
	return urlPassword.ReplaceAllString(urlQuery.ReplaceAllString(place, "$1?..."), "s3://...@")
}

func backupUnwatchCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "unwatch PLACE",
		Short: "End the alarms about a place that gets no more backups",
		Long: `Removes PLACE from "dfs status" and the metrics, until the next backup to it. Spell it as "dfs status"
does. No backup is deleted.`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				s, err := admin.LeaderStatus(ctx, c)
				if err != nil {
					return err
				}
				if !slices.ContainsFunc(s.Backups, func(b fs.BackupStatus) bool { return b.Place == args[0] }) {
					return fmt.Errorf(`the cluster knows no backups to %q; "dfs status" lists the places`, args[0])
				}
				if err := c.UnwatchBackups(ctx, args[0]); err != nil {
					return err
				}
				return output.Printf(cmd.OutOrStdout(), "the cluster no longer expects backups to %s\n", args[0])
			})
		},
	}
}
