package protect

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/printable"
)

const backupPruneLong = `Deletes the backups that the --keep flags do not ask for, and all data that no backup needs, such as
that of an interrupted one. The command needs no cluster, and works if PLACE is full.

The newest backup that has all its data always stays. If a backup is being read, or the bucket
refuses a deletion, the exit code is 1.`

func backupPruneCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "prune PLACE",
		Short:   "Delete old backups without making a new one",
		Long:    backupPruneLong,
		Example: "  dfs backup prune /backups/dfs --keep 3",
		Args:    cli.Args(cobra.ExactArgs(1)),
	}
	flags := addKeepFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !flags.given() {
			return admin.UsageError("say which backups stay, for example with --keep 3")
		}
		keep, err := flags.retention()
		if err != nil {
			return err
		}
		r, err := openBackups(cmd, args[0])
		if err != nil {
			return err
		}
		p, err := r.Prune(cmd.Context(), keep)
		text := describeDeleted(p.Deleted, p.DeletedBlobs, keep)
		if p.Postponed != nil {
			err = errors.Join(err, fmt.Errorf("some old data stays: %w", p.Postponed))
		}
		if text == "" && err == nil {
			text = "there is nothing to delete\n"
		}
		_, printed := io.WriteString(cmd.OutOrStdout(), text)
		return errors.Join(err, printed)
	}
	return cmd
}

func describeDeleted(backups []string, blobs uint64, keep backup.Retention) string {
	out := &strings.Builder{}
	for _, name := range backups {
		output.Printf(out, "deleted backup %s, because of %v\n", name, keep)
	}
	if blobs > 0 {
		output.Printf(out, "deleted %s that no backup needs\n", printable.Plural(int(blobs), "blob"))
	}
	return out.String()
}
