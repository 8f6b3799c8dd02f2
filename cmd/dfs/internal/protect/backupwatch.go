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
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// requireSamePlace refuses a place that only looks like the usual one, because its disk is not mounted.
// Several disks may take turns at one path, so any place that has begun counts as the usual one.
// A place on another host counts, too, because a container has another name in each run.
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
		s, err := survey.CurrentStatus(ctx, c)
		if err != nil {
			return err
		}
		for _, b := range s.Backups {
			if b.Complete && b.IsAt(publicName(j.to.String())) {
				return fmt.Errorf("%s has no backups, but the cluster has made one to %s on %s; check that its disk is "+
					"mounted; to begin on a new disk or on a second machine, make one backup with --new-place, "+
					"and with your --keep flags, if any",
					publicName(j.to.String()), b.Place, b.Time.Std().Format(time.DateOnly))
			}
		}
		return nil
	})
}

// tellCluster records the schedule, and a complete backup unless made is nil. A failure does the backup no harm.
func (j *backupJob) tellCluster(ctx context.Context, made *backup.Result) {
	err := j.admin.WithRole(ctx, pki.RoleMount, func(c *metarpc.Client, _ *pki.Credentials) error {
		s, err := survey.CurrentStatus(ctx, c)
		if err != nil || s.Level < state.LevelBackups {
			return err
		}
		name, err := j.nameAt(ctx, s.Level)
		if err != nil {
			return err
		}
		b, known := fs.BackupStatus{Place: name, Every: j.period, Complete: made != nil}, time.Duration(0)
		if i := slices.IndexFunc(s.Backups, func(old fs.BackupStatus) bool { return old.Place == name }); i >= 0 {
			known = s.Backups[i].Every
		}
		if made == nil && j.watched && (known == j.period || known == 0) {
			return nil // nothing has changed, or an operator has given the place up
		}
		if made != nil && j.period == 0 {
			b.Every = observedPeriod(made.Period, known)
		}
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

// nameAt returns the name of the place in a cluster at a feature level.
func (j *backupJob) nameAt(ctx context.Context, level uint64) (string, error) {
	name := publicName(j.to.String())
	if level < state.LevelBackupHosts {
		return name, nil
	}
	host, err := j.to.Host(ctx)
	if err != nil || host == "" {
		return name, err
	}
	return host + ":" + name, nil
}

// observedPeriod returns what a backup without --every tells the cluster as its period. 0 keeps the known
// one, which may be that of a service.
func observedPeriod(usual, known time.Duration) time.Duration {
	if max(usual, known) <= fs.BackupPeriodDefault {
		return 0
	}
	return max(usual, fs.BackupPeriodDefault)
}

// findPlace returns the full name of a place. The host may be left out if only one has the path.
func findPlace(all []fs.BackupStatus, name string) (string, error) {
	var found []string
	for _, b := range all {
		if b.Place == name {
			return name, nil
		}
		if b.IsAt(name) {
			found = append(found, b.Place)
		}
	}
	switch len(found) {
	case 0:
		return "", fmt.Errorf(`the cluster knows no backups to %q; "dfs status" lists the places`, name)
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("several hosts have backups at %q; name one of %q", name, found)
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
does; the host may be left out if only one has that path. No backup is deleted.`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				s, err := survey.CurrentStatus(ctx, c)
				if err != nil {
					return err
				}
				place, err := findPlace(s.Backups, args[0])
				if err != nil {
					return err
				}
				if err := c.UnwatchBackups(ctx, place); err != nil {
					return err
				}
				return output.Printf(cmd.OutOrStdout(), "the cluster no longer expects backups to %s\n", place)
			})
		},
	}
}
