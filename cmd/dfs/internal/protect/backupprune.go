package protect

import (
	"cmp"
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

The flags apply only once, and the rules that PLACE has stored stay. Without flags, those rules apply.
If the flags keep less, the command first lists what will go, and asks if it runs at a terminal.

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
	dryRun := cmd.Flags().Bool("dry-run", false, "only list the backups that would be deleted")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		keep, err := flags.retention()
		if err != nil {
			return err
		}
		r, err := openBackups(cmd, args[0])
		if err != nil {
			return err
		}
		preview, err := r.Preview(cmd.Context(), keep, false)
		switch keep = cmp.Or(keep, preview.Stored); {
		case err != nil:
			return err
		case keep == backup.Retention{}:
			return admin.UsageError("%s has no rules that can be read; say which backups stay, with the --keep flags", r)
		case *dryRun:
			return output.Show(cmd, plannedPruning{preview.Old},
				func(w io.Writer) error { return printPreview(w, preview, keep) })
		case preview.Tighter:
			if err := printPreview(output.Prose(cmd), preview, keep); err != nil {
				return err
			}
			if err := output.Confirm(cmd); err != nil {
				return err
			}
		}
		bar := output.NewProgress(cmd.ErrOrStderr(), "blobs", -1)
		bar.Units = output.Count
		bar.Counting()
		p, err := r.PruneWithProgress(cmd.Context(), keep, bar.Reporter())
		bar.Clear()
		text := describeDeleted(p, keep)
		if p.Postponed != nil {
			err = errors.Join(err, fmt.Errorf("some old data stays: %w", p.Postponed))
		}
		if text == "" && err == nil {
			text = "there is nothing to delete\n"
		}
		pruned := prunedBackups{p.Deleted, p.DeletedBlobs, output.ErrorText(p.Postponed)}
		return errors.Join(err, output.Showf(cmd, pruned, "%s", output.Verbatim(text)))
	}
	output.PrintsJSON[prunedBackups](cmd)
	return output.PrintsJSON[plannedPruning](cmd)
}

func printPreview(to io.Writer, p backup.Preview, keep backup.Retention) error {
	out := &strings.Builder{}
	output.Printf(out, "the stored rules of the place: %s\n", cmp.Or(p.Stored.String(), "none"))
	output.Printf(out, "with %v, %s will go\n", keep, printable.Plural(len(p.Old), "backup"))
	for _, name := range p.Old {
		output.Printf(out, "  %s\n", name)
	}
	_, err := io.WriteString(to, out.String())
	return err
}

func describeDeleted(p backup.Pruned, keep backup.Retention) string {
	out := &strings.Builder{}
	for _, name := range p.Deleted {
		output.Printf(out, "deleted backup %s, because of %v\n", name, keep)
	}
	if p.DeletedBlobs > 0 {
		output.Printf(out, "deleted %s that no backup needs\n", printable.Plural(p.DeletedBlobs, "blob"))
	}
	if p.DeletedPieces > 0 {
		output.Printf(out, "deleted %s of metadata that no backup needs\n", printable.Plural(p.DeletedPieces, "piece"))
	}
	if p.KeepsVersions && out.Len() > 0 {
		out.WriteString("the bucket keeps deleted objects as old versions; they take space until a lifecycle rule expires them\n")
	}
	return out.String()
}
