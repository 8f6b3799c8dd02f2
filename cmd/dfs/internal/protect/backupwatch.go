package protect

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/localfs"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// requireSamePlace refuses a place that only looks like the usual one, because its disk is not mounted.
// Several disks may take turns at one path, so any place that has begun counts as the usual one.
func (j *backupJob) requireSamePlace(ctx context.Context) error {
	if place := j.to.String(); filepath.IsAbs(place) {
		if err := localfs.CheckMounted(place); err != nil {
			return err
		}
	}
	exists, err := j.to.Exists(ctx)
	if err != nil || exists || j.newPlace {
		return err
	}
	return j.admin.WithRole(ctx, pki.RoleMount, func(c *metarpc.Client, _ *pki.Credentials) error {
		s, err := admin.LeaderStatus(ctx, c)
		if err != nil {
			return err
		}
		for _, b := range s.Backups {
			if b.Complete && b.Place == publicName(j.to.String()) {
				return fmt.Errorf("%s has no backups, but the cluster has made one there on %s; check that its disk is "+
					"mounted, and that this is the right machine; to begin on a new disk, make one backup with "+
					"--new-place, and give the --keep flags again; for a second backup on another machine, choose "+
					"another path, because the cluster tells places apart by their paths",
					b.Place, b.Time.Std().Format(time.DateOnly))
			}
		}
		return nil
	})
}

// tellCluster records the schedule, and a complete backup unless made is nil. A failure does the backup no harm.
func (j *backupJob) tellCluster(ctx context.Context, made *backup.Result) {
	err := j.admin.WithRole(ctx, pki.RoleMount, func(c *metarpc.Client, _ *pki.Credentials) error {
		s, err := admin.LeaderStatus(ctx, c)
		if err != nil || s.Level < state.LevelBackups {
			return err
		}
		b := fs.BackupStatus{Place: publicName(j.to.String()), Every: j.period, Complete: made != nil}
		if made != nil && s.Level >= state.LevelCheckBackups {
			b.CheckBackups = made.CheckBackups
		}
		err = c.NoteBackup(ctx, b)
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
