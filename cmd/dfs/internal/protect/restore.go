package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/identity"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const restoreLong = `Restores a backup that "dfs backup" has made into a new, empty cluster: all files with their data,
owners, permissions, times, extended attributes and links, and the quotas and policies. All data is
checked against its checksums. A file whose data is damaged is reported, and its name gets the ending
.dfs-damaged; the exit code is then 1.

The files appear when all of them are restored. Until then they are in a directory .dfs-restore-…,
which "dfs status" names. After an interruption, the same command goes on where it stopped. To give a
restore up, remove that directory.

With --path it restores one file or directory, into a cluster that may be in use. Nothing is
overwritten: if the path exists, name another one with --to. The path appears when all of it is
restored. Missing directories above it are restored, too, without their other entries.

With --local DIR it restores into a directory of this machine, and needs no cluster. --path then begins
at the root, as "dfs backup files" prints it, and becomes an entry of DIR. Without --path, DIR must be
new or empty. Only root restores owners, devices and the extended attributes trusted.* and security.*.

` + paths.Help + `

PLACE is a directory, or s3://BUCKET/PREFIX; see "dfs backup --help" for the credentials.

Without --backup, the command takes the newest complete backup. If there is a newer, incomplete one,
the exit code is 1, because the restored files are not the newest ones.

The new cluster gets the list of machines and gateways that the old one had; see "dfs machine ls".
Certificates that were revoked are revoked in the new cluster, too, unless it already uses their names.
Backups have no accounts and no snapshots.

A restored cluster needs a new place for its own backups. With TLS, --tls-dir must have two
certificates, one with the role mount for the files and one with the role admin for the quotas.`

var errOlder = errors.New("the restored files are not the newest ones")

// RestoreCommand returns the command "dfs restore".
func RestoreCommand(a *admin.Options) *cobra.Command {
	var cfg backup.RestoreConfig
	var local string
	cmd := &cobra.Command{
		Use:   "restore PLACE",
		Short: "Copy a backup, or a part of it, into a cluster or a local directory",
		Long:  restoreLong,
		Example: `  dfs restore /backups/dfs
  dfs restore s3://backups/dfs --backup 2026-03-01T04-00-00.000Z
  dfs restore /backups/dfs --path /projects/report.pdf --to /projects/report.old.pdf
  dfs restore /backups/dfs --path /projects --local ~/rescued`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			for name, value := range map[string]string{"path": cfg.Path, "to": cfg.As} {
				if cmd.Flags().Changed(name) && (value == "" || value == remote.Prefix) {
					return admin.UsageError("--%s is empty; the root is /", name)
				}
			}
			if cfg.As != "" && cfg.Path == "" {
				return admin.UsageError("--to needs --path")
			}
			if cmd.Flags().Changed("local") && (local == "" || cfg.As != "") {
				return admin.UsageError("--local needs a directory, and does not go with --to")
			}
			from, err := openBackups(cmd, args[0])
			if err != nil {
				return err
			}
			if local != "" {
				return restoreLocally(cmd, from, cfg, local)
			}
			return a.WithClient(cmd.Context(), func(client *metarpc.Client, self *pki.Credentials) (err error) {
				for _, name := range []*string{&cfg.Path, &cfg.As} {
					if *name, err = paths.InTree(cmd.Context(), client, *name); err != nil {
						return err
					}
				}
				return a.WithMount(cmd.Context(), fs.RestorePath, mount.Deps{}, cmd.ErrOrStderr(),
					func(c *mount.Client, log *slog.Logger) error {
						cfg.To, cfg.Quotas, cfg.Logger = c.FS, client, log
						if self != nil {
							cfg.Access = func(ctx context.Context, m fs.Machines, r []fs.RevokedCertificate) error {
								return identity.RestoreAccess(ctx, client, self, m, r, cmd.ErrOrStderr())
							}
						}
						return restoreBackup(cmd, from.Restore, cfg, path.Join("/", cmp.Or(cfg.As, cfg.Path)))
					})
			})
		},
	}
	cmd.Flags().StringVar(&cfg.Name, "backup", "", backupNameHelp)
	cmd.Flags().StringVar(&local, "local", "", "restore into this `directory` of this machine, without a cluster")
	cmd.Flags().StringVar(&cfg.Path, "path", "", "restore only this file or directory")
	cmd.Flags().StringVar(&cfg.As, "to", "", "new path for --path in the cluster (default: the old one)")
	cmd.Flags().StringVar(&cfg.Temp, "temp-dir", "", tempDirHelp)
	cmd.Flags().String("key-file", "", keyFileHelp)
	return output.PrintsJSON[restoredBackup](cmd)
}

func restoreLocally(cmd *cobra.Command, from *backup.Repository, cfg backup.RestoreConfig, dir string) error {
	cfg.Path, cfg.Logger = strings.TrimPrefix(cfg.Path, remote.Prefix), slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	if os.Geteuid() != 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "the files will be yours: only root restores owners, and attributes such as capabilities")
	}
	return restoreBackup(cmd, func(ctx context.Context, cfg backup.RestoreConfig) (*backup.Restored, error) {
		return from.RestoreLocal(ctx, cfg, dir)
	}, cfg, path.Join(dir, path.Base(path.Join("/", cfg.Path))))
}

// restoreBackup shows the progress and the result of a restore. as is the new name of cfg.Path.
func restoreBackup(cmd *cobra.Command, restore func(context.Context, backup.RestoreConfig) (*backup.Restored, error),
	cfg backup.RestoreConfig, as string) error {
	stderr := cmd.ErrOrStderr()
	p := output.NewProgress(io.Discard, "", -1)
	phase := func(what string, units func(uint64) string) func(done, all uint64) {
		return func(done, all uint64) {
			if p.What != what {
				p.End()
				p = output.NewProgress(stderr, what, -1)
				p.Units, p.Before = units, int64(done)
			}
			p.Update(done, all)
		}
	}
	cfg.DataProgress, cfg.Progress = phase("data", humanize.IBytes), phase("files", output.Count)
	cfg.Report = func(err error) { _ = output.Printf(stderr, "\rdamaged: %v\n", err) } // the exit code tells it, too
	r, err := restore(cmd.Context(), cfg)
	p.End()
	if err != nil {
		return err
	}
	what := "backup " + r.Name + " is restored"
	if cfg.Path != "" {
		what = fmt.Sprintf("%s of backup %s is restored as %s", path.Join("/", cfg.Path), r.Name, as)
	}
	things := "files and directories"
	if r.Inodes == 1 {
		things = "file or directory"
	}
	err = output.Showf(cmd, restoredBackup{*r, as}, "%s: %s %s\n", what, output.Count(r.Inodes), things)
	if r.Newer != "" {
		err = errors.Join(err, fmt.Errorf("%w: backup %s is newer, but lacks some data; "+
			"\"dfs backup verify\" names these files, and --backup restores it", errOlder, r.Newer))
	}
	if r.Damaged > 0 {
		err = errors.Join(err, fmt.Errorf("%s incomplete", printable.Agree(r.Damaged, "file is", "files are")))
	}
	return err
}
