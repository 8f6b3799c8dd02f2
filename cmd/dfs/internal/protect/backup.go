package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/printable"
)

const backupLong = `Copies the whole filesystem, as it is at one moment, to PLACE: a directory on this machine, or
s3://BUCKET/PREFIX. The cluster can be used meanwhile. The backup has everything that programs on
any mount have written before the command began, synced or not; it waits until the mounts have stored
that. It does not have the snapshots.

The first backup copies everything. Further backups to the same place copy only new data and metadata, and
share the rest. Old data also counts as new if the cluster has moved it to save disk space (dfsnode
--compact-every). If a backup is interrupted, the earlier ones are still complete, and the next one
continues it. A directory must be on a local disk or another reliable filesystem, but not in the
cluster itself.

If PLACE is empty although the cluster has made backups there, the command fails: the disk is probably
not mounted. Give --new-place once for each new disk, and for a second machine with the same path.

Each backup also reads a share of the data that PLACE has already (--check), at least 256 MiB, and
copies damaged data again. By default that is 5 %, but at most 64 GiB. "dfs status" says how long it
takes until all data was checked. "dfs backup verify" checks all of it at once.

If some data cannot be read from any node, the backup is made without it and marked as incomplete,
and the exit code is 1. Older backups are not deleted then, because they may have the data.

PLACE stores the --keep flags as its rules, and a backup without any follows them. Other flags replace
all of them; if they keep less, the command first lists what will go, and asks if it runs at a terminal.
Without flags, a new place keeps the last 7 backups, and 7 daily, 5 weekly, 12 monthly and 5 yearly
ones. A history that an earlier version of dfs has left without its rules stays, too.

With --every the command keeps running, and makes a backup whenever the newest one is older than
that. It logs errors and tries again. The packages have a service for this: set the options in
/etc/default/dfs-backup, and run "systemctl enable --now dfs-backup". Each round reads the key file,
the files with AWS credentials, and the certificates anew.

"dfs status" shows the last good backup to each place, and raises an alarm when the next one is
overdue. Without --every it expects one a day, or as often as the last backups were made.

The name of a backup is its time, in UTC. With TLS, the command needs a certificate with the role
mount for the whole filesystem.

If the first backup to a place gets --key-file, or a passphrase in DFS_BACKUP_PASSPHRASE, all backups
there are encrypted. Nothing can restore them without the key, so keep a copy of it elsewhere.

S3

The bucket must exist. It can be in any S3-compatible storage whose lists are up to date after each
change. The credentials, the region and the address come from the variables and files that all AWS
programs use:

    AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY   the credentials
    AWS_PROFILE                                or the name of a profile in ~/.aws
    AWS_REGION                                 the region of the bucket
    AWS_ENDPOINT_URL                           the address, if the storage is not that of AWS

docs/backup-storage.md describes other vendors than AWS, and buckets that lock, archive or expire their
objects, or keep their old versions.`

const tempDirHelp = "local directory for temporary files, which are deleted at the end (default: $TMPDIR or /var/tmp)"

var (
	errIncomplete = errors.New("the backup is incomplete")
	errDamaged    = errors.New("the backup is damaged")
)

// BackupCommand returns the command "dfs backup".
func BackupCommand(a *admin.Options) *cobra.Command {
	var keep *keepFlags
	var rate config.Bytes
	var renewAfter time.Duration
	check, every, snapshot, newPlace := percentFlag(backup.DefaultCheckPercent), time.Duration(0), false, false
	cmd := &cobra.Command{
		Use:   "backup PLACE",
		Short: "Copy the whole filesystem to a local directory or to S3",
		Long:  backupLong,
		Example: `  dfs backup /backups/dfs --keep 30
  dfs backup s3://backups/dfs --every 24h --keep-daily 7 --keep-weekly 5 --keep-monthly 12
  dfs backup ls s3://backups/dfs
  dfs backup verify /backups/dfs`,
		Args: backupArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			retention, err := keep.retention()
			if err != nil {
				return err
			}
			if every < 0 {
				return admin.UsageError("--every %v: want a positive duration", every)
			}
			if renewAfter < 0 {
				return admin.UsageError("--renew-after %v: want a positive duration", renewAfter)
			}
			if newPlace && every > 0 {
				return admin.UsageError("--new-place is for one backup; make that without --every, and then start the schedule")
			}
			if err := checkPlaceArg(cmd, args[0]); err != nil {
				return err
			}
			if err := a.CheckFileAccess(); err != nil { // --every would only log it
				return err
			}
			cfg := backup.CreateConfig{Retention: retention, RenewAfter: renewAfter}
			if cmd.Flags().Changed("check") {
				cfg.CheckPercent = cmp.Or(int(check), -1)
			}
			job := &backupJob{cmd: cmd, admin: a, place: args[0], cfg: cfg, period: every, snapshot: snapshot, rate: uint64(rate),
				newPlace: newPlace}
			return job.run(cmd.Context())
		},
	}
	keep = addKeepFlags(cmd)
	cmd.Flags().DurationVar(&every, "every", 0, "keep running, and make a backup whenever the newest one is older than this")
	cmd.Flags().Var(&rate, "rate", rateHelp)
	cmd.Flags().Var(&check, "check",
		"how much of the stored data to read and check, by default at most 64 GiB; 0: only what is known to be damaged")
	cmd.Flags().BoolVar(&newPlace, "new-place", false,
		"begin anew if PLACE is empty, although the cluster has made backups there; for a new or wiped disk")
	cmd.Flags().DurationVar(&renewAfter, "renew-after", 0,
		"copy stored data again at this age (default: half the age at which the bucket says that it expires)")
	cmd.Flags().BoolVar(&snapshot, "snapshot", false,
		"back up a new snapshot, for \"dfs backup verify --compare\"; the next such backup removes it; needs the role admin, too")
	cmd.PersistentFlags().String("key-file", "", keyFileHelp)
	cmd.AddCommand(backupLsCommand(), backupFilesCommand(), backupVerifyCommand(a), backupPruneCommand(), backupKeyCommand(),
		backupUnwatchCommand(a))
	return output.PrintsJSONLines[madeBackup](cmd, "backup")
}

// percentFlag is the value of a flag, 0 … 100.
type percentFlag int

func (p *percentFlag) String() string { return strconv.Itoa(int(*p)) }

func (p *percentFlag) Type() string { return "percent" }

func (p *percentFlag) Set(text string) error {
	n, err := strconv.Atoi(strings.TrimSpace(strings.TrimSuffix(text, "%")))
	if err != nil || n < 0 || n > 100 {
		return errors.New("want a whole number from 0 to 100")
	}
	*p = percentFlag(n)
	return nil
}

func backupLsCommand() *cobra.Command {
	return output.PrintsJSON[[]listedBackup](&cobra.Command{
		Use:     "ls PLACE",
		Aliases: []string{"list"},
		Short:   "List the backups at a place, the oldest first",
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := backup.Open(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			all, err := r.Backups(cmd.Context())
			if err != nil {
				return err
			}
			if len(all) == 0 {
				return fmt.Errorf("%s has no finished backup", r)
			}
			expires, err := r.MayHaveExpired(cmd.Context())
			if err != nil {
				return err
			}
			withKey := sync.OnceValues(func() (*backup.Repository, error) { return openBackups(cmd, args[0]) })
			var list []listedBackup
			out := &strings.Builder{}
			for _, b := range all {
				state, detail := "complete", ""
				if b.Incomplete {
					state = "incomplete"
				} else if expires {
					state, detail = stateAfterExpiry(cmd.Context(), withKey, b.Name)
				}
				if list = append(list, listedBackup{b.Name, b.Date(), state, detail}); detail != "" {
					state += " (" + detail + ")"
				}
				output.Printf(out, "%s  %s%s\n", b.Name, state, dateNote(b))
			}
			return output.Showf(cmd, list, "%s", output.Verbatim(out.String()))
		},
	})
}

// stateAfterExpiry says what is left of a backup that was complete.
func stateAfterExpiry(ctx context.Context, open func() (*backup.Repository, error), name string) (state, detail string) {
	r, err := open()
	lacks := false
	if err == nil {
		lacks, err = r.LacksData(ctx, name)
	}
	switch {
	case err != nil:
		return "unchecked", fmt.Sprintf("its data may have expired: %v", err)
	case lacks:
		return "damaged", `data has expired or is lost; "dfs backup verify" names the files`
	}
	return "complete", ""
}

// describeBackup says what a backup has copied, checked and deleted.
func describeBackup(r *backup.Result) string {
	state := "complete"
	if len(r.Missing) > 0 {
		state = "incomplete"
	}
	out := &strings.Builder{}
	output.Printf(out, "backup %s is %s: %s of file data, of which %s were copied now\n",
		r.Name, state, humanize.IBytes(r.Bytes), humanize.IBytes(r.CopiedBytes))
	if r.DateInDoubt != nil {
		output.Printf(out, "A CLOCK MAY BE WRONG: %v\n", r.DateInDoubt)
	}
	if r.Made != "" {
		output.Printf(out, "its name continues from one in the future; the rules go by its time, %s\n", r.Made)
	}
	if r.Unflushed {
		fmt.Fprintln(out,
			"it may lack the last second's writes that were not synced, because some nodes run an older version of dfs")
	}
	if r.CheckedBytes > 0 {
		output.Printf(out, "checked %s that earlier backups have stored\n", humanize.IBytes(r.CheckedBytes))
	}
	if r.Mended > 0 {
		output.Printf(out, "DAMAGED and copied again: %s; check the backup's disk, and run \"dfs backup verify\"\n",
			printable.Plural(r.Mended, "blob"))
	}
	if r.MendedPieces > 0 {
		output.Printf(out, "DAMAGED and stored again: %s of the metadata; check the backup's disk\n",
			printable.Plural(r.MendedPieces, "piece"))
	}
	if r.DamagedPieces > 0 {
		output.Printf(out, "DAMAGED, and cannot be stored again: %s of the metadata; \"dfs backup verify\" names the backups\n",
			printable.Plural(r.DamagedPieces, "piece"))
	}
	for _, name := range r.DoubtfulKeys {
		output.Printf(out, "the key %s %s\n", name, onlySpareAdvice)
	}
	if r.Lifetime > 0 {
		output.Printf(out, "the bucket deletes data after %s, whatever --keep says; see --renew-after\n",
			printable.Plural(int(r.Lifetime.Hours()/24), "day"))
	}
	out.WriteString(describeDeleted(backup.Pruned{Deleted: r.Deleted, DeletedBlobs: r.DeletedBlobs,
		DeletedPieces: r.DeletedPieces, KeepsVersions: r.KeepsVersions}, r.Retention))
	if r.Unruled > 0 {
		output.Printf(out, "kept %s whose rules are not known; give one backup the --keep flags, and the place stores them\n",
			printable.Plural(r.Unruled, "earlier backup"))
	}
	if r.Postponed != nil {
		output.Printf(out, "NOT PRUNED, some old data stays: %v\n", r.Postponed)
	}
	return out.String()
}
