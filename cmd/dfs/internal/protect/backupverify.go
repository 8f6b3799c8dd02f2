package protect

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/printable"
	"dfs/fs"
)

const backupVerifyLong = `Reads everything that a restore would read, and checks it against its checksums. The command needs no
cluster. Backups can be made meanwhile.

It names the files that each backup cannot restore completely; the exit code is then 1. It also notes
the damage in PLACE, and the next "dfs backup" copies that data again, if files of the cluster still
have it. That mends the older backups, too.

A drill

--compare compares the files of a backup with the moment that it was made from, which the cluster has
if the backup was made with --snapshot. --mirror compares a mirror with its source, and the argument
is then the SOURCE of "dfs mirror follow". Both print each difference, and exit with 1 if there is any.
With TLS they need certificates with the roles admin and mount.`

func backupVerifyCommand(a *admin.Options) *cobra.Command {
	var d drill
	var cfg backup.VerifyConfig
	cmd := &cobra.Command{
		Use:   "verify PLACE",
		Short: "Check that the backups at a place can be restored",
		Long:  backupVerifyLong,
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if d.compare || d.mirror || cmd.Flags().Changed("sample") || strings.HasPrefix(args[0], clusterScheme) {
				return d.run(cmd, a, args[0], cfg.Name)
			}
			cfg.Temp = d.source.temp
			r, err := openBackups(cmd, args[0])
			if err != nil {
				return err
			}
			p := output.NewProgress(cmd.ErrOrStderr(), "verify", -1)
			cfg.Progress, cfg.Total = p.Advance, p.TotalSetter()
			cfg.Logger = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
			p.Counting()
			v, err := r.Verify(cmd.Context(), cfg)
			p.End()
			if err != nil {
				return err
			}
			return showVerified(cmd, v)
		},
	}
	cmd.Flags().StringVar(&cfg.Name, "backup", "", "check only this backup, from \"dfs backup ls\" (default: all)")
	d.register(cmd)
	output.PrintsJSON[verifiedPlace](cmd)
	return output.PrintsJSON[comparedCopy](cmd)
}

// showVerified prints the findings, and returns errDamaged if there are any.
func showVerified(cmd *cobra.Command, v *backup.Verified) error {
	out, damaged := &strings.Builder{}, 0
	for _, b := range v.Backups {
		switch {
		case b.Intact() && b.WeakPieces > 0:
			output.Printf(out, "%s  intact, but one of two copies is DAMAGED for %s of its metadata\n", b.Name,
				printable.Plural(int(b.WeakPieces), "piece"))
			continue
		case b.Intact():
			output.Printf(out, "%s  intact\n", b.Name)
			continue
		case b.LostPieces > 0:
			output.Printf(out, "%s  DAMAGED, it lacks %s of its metadata; at most some paths can be restored\n", b.Name,
				printable.Plural(int(b.LostPieces), "piece"))
		case b.Dump != nil:
			output.Printf(out, "%s  DAMAGED, no file can be restored: %v\n", b.Name, b.Dump)
		case b.Incomplete:
			output.Printf(out, "%s  INCOMPLETE, it lacks %s of these files:\n", b.Name, printable.Plural(int(b.Blobs), "blob"))
		default:
			output.Printf(out, "%s  DAMAGED, it lacks %s of these files:\n", b.Name, printable.Plural(int(b.Blobs), "blob"))
		}
		damaged++
		for _, path := range b.Files {
			output.Printf(out, "    %q\n", path)
		}
		if len(b.Files) == fs.LostFilesMax {
			fmt.Fprintln(out, "    … and perhaps more")
		}
	}
	for _, name := range v.DamagedCopies {
		output.Printf(out, "%s  DAMAGED or missing\n", name)
	}
	output.Printf(out, "checked %s with %s of file data\n", printable.Plural(len(v.Backups), "backup"), humanize.IBytes(v.Bytes))
	err := output.Showf(cmd, verifiedPlaceOf(v), "%s", output.Verbatim(out.String()))
	switch {
	case v.NotRecorded != nil:
		return errors.Join(err, fmt.Errorf("%w, and that could not be noted (%v); "+
			"run \"dfs backup --check 100\" to copy again what the cluster still has", errDamaged, v.NotRecorded))
	case damaged > 0:
		return errors.Join(err, fmt.Errorf("%w: %d of %d backups cannot be restored completely; "+
			"run \"dfs backup\" to copy again what the cluster still has", errDamaged, damaged, len(v.Backups)))
	case len(v.DamagedCopies) > 0:
		return errors.Join(err, fmt.Errorf("%w, but all files can be restored; "+
			"\"dfs backup\" replaces these objects from their intact copies, or says what to do", errDamaged))
	}
	return err
}
