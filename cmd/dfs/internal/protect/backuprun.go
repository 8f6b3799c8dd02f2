package protect

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/bulk"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfsmount/mount"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// backupJob makes one backup, or one in each period.
type backupJob struct {
	cmd      *cobra.Command
	admin    *admin.Options
	place    string
	cfg      backup.CreateConfig
	period   time.Duration
	snapshot bool
	newPlace bool
	rate     uint64 // bytes a second; 0: no limit

	log     *slog.Logger
	secret  string
	to      *backup.Repository // without the secret
	watched bool               // the cluster knows the schedule
}

func (j *backupJob) run(ctx context.Context) error {
	j.log = slog.New(slog.NewTextHandler(j.cmd.ErrOrStderr(), nil))
	if err := j.open(ctx); err != nil {
		return err
	}
	if j.period == 0 {
		return j.round(ctx)
	}
	if _, err := j.to.WithSecret(ctx, j.secret); errors.Is(err, backup.ErrKey) { // the schedule waits out other errors
		return err
	}
	defer j.admin.KeepRenewed(ctx)()
	backup.Schedule(ctx, j.period, func(ctx context.Context) (*backup.Repository, error) {
		j.tellCluster(ctx, nil) // so that a service that never succeeds is noticed, too
		err := j.open(ctx)
		return j.to, err
	}, j.round, j.log)
	return nil
}

// open reads the secret and the storage's credentials anew. After an error, both are as before.
func (j *backupJob) open(ctx context.Context) (err error) {
	secret := j.secret
	if secret == "" || !isPipe(j.cmd.Flag("key-file").Value.String()) {
		if secret, err = secretOf(j.cmd); err != nil {
			return err
		}
	}
	to, err := backup.Open(ctx, j.place)
	if err == nil {
		j.secret, j.to = secret, to
	}
	return err
}

// isPipe reports whether a file can be read only once.
func isPipe(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular()
}

func (j *backupJob) round(ctx context.Context) error {
	if !j.snapshot {
		return j.mountAndCreate(ctx)
	}
	return j.admin.WithClient(ctx, func(c *metarpc.Client, _ *pki.Credentials) error {
		j.cfg.Snapshots = c
		return j.mountAndCreate(ctx)
	})
}

func (j *backupJob) mountAndCreate(ctx context.Context) error {
	return j.admin.WithMount(ctx, fs.BackupPath, mount.Deps{ReadOnly: true}, j.cmd.ErrOrStderr(),
		func(c *mount.Client, log *slog.Logger) (err error) {
			if err := j.requireSamePlace(ctx); err != nil {
				return err
			}
			if err := requireElsewhere(ctx, j.to, j.place, c.FS, log); err != nil {
				return err
			}
			to := j.to
			if j.secret == "" {
				warnOfPlainBackup(ctx, c, log)
			} else if to, err = to.Encrypt(ctx, j.secret); err != nil {
				return err
			}
			return j.create(ctx, c, to)
		})
}

func warnOfPlainBackup(ctx context.Context, c *mount.Client, log *slog.Logger) {
	if s, err := c.Admin().Status(ctx); err == nil && s.Encrypted {
		log.Warn("The cluster encrypts its disks, but this backup is NOT ENCRYPTED. Back up to a new place with --key-file")
	}
}

// announceRules lists what the flags will delete, if they differ from the stored rules. If they keep
// less, a single backup at a terminal then asks for consent.
func (j *backupJob) announceRules(ctx context.Context, to *backup.Repository) error {
	keep := j.cfg.Retention
	if keep == (backup.Retention{}) {
		return nil
	}
	p, err := to.Preview(ctx, keep, true)
	if changes := p.Stored != keep && p.Stored != (backup.Retention{}); err != nil || !changes && !p.Tighter {
		return err
	}
	out := output.Prose(j.cmd)
	err = errors.Join(printPreview(out, p, keep),
		output.Printf(out, "these flags become the rules of the place, and later backups delete by them, too\n"))
	if err != nil || !p.Tighter || j.period > 0 {
		return err
	}
	return output.Confirm(j.cmd)
}

func (j *backupJob) create(ctx context.Context, c *mount.Client, to *backup.Repository) error {
	if err := j.announceRules(ctx, to); err != nil {
		return err
	}
	ahead, err := clusterAhead(ctx, j.admin)
	if err != nil {
		return fmt.Errorf("ask the cluster for the time: %w", err)
	}
	cfg, p := j.cfg, output.NewProgress(j.cmd.ErrOrStderr(), "backup", -1)
	cfg.Cluster, cfg.ClusterAhead, cfg.Sessions, cfg.Progress = c.Cluster, ahead, c.Sessions(), p.Update
	cfg.From = countedClient{c, bulk.NewRate(j.rate)}
	r, err := to.Create(ctx, cfg)
	p.End()
	if r == nil {
		return err
	}
	if len(r.Missing) > 0 {
		err = errors.Join(err, fmt.Errorf("%w: %d blobs could not be read from the cluster; "+
			"\"dfs fsck\" names their files; no backups are deleted until these files are readable again or "+
			"removed", errIncomplete, len(r.Missing)))
	}
	if err == nil { // one of the late errors is that the new manifest cannot be read back
		j.tellCluster(ctx, r)
	}
	printed := output.Write(output.Prose(j.cmd), describeBackup(r)) // JSON lacks its warnings
	return errors.Join(err, printed, output.ShowLine(j.cmd, madeBackupOf(r, err), ""))
}
