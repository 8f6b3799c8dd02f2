package protect

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/fs"
)

const backupNameHelp = `name of the backup, from "dfs backup ls" (default: the newest complete one)`

func backupFilesCommand() *cobra.Command {
	var cfg backup.RestoreConfig
	depth, long, versions := -1, false, false
	cmd := &cobra.Command{
		Use:   "files PLACE [PATH]",
		Short: "List the files in a backup; needs no cluster",
		Long: `Lists PATH and everything below it, or all files. Paths begin at the root of the filesystem, and are
not sorted. "dfs restore --local" copies files to this machine.

With --versions it lists PATH itself in all backups: one line for each version, with the first and the last
backup that has it.`,
		Example: `  dfs backup files /backups/dfs | grep report
  dfs backup files /backups/dfs /projects --depth 1 -l
  dfs backup files /backups/dfs /projects/report.pdf --versions`,
		Args: cli.Args(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if versions && (len(args) < 2 || cfg.Name != "" || cmd.Flags().Changed("depth")) {
				return admin.UsageError("--versions needs a PATH, and works without --backup and --depth")
			}
			r, err := openBackups(cmd, args[0])
			if err != nil {
				return err
			}
			if len(args) > 1 {
				cfg.Path = strings.TrimPrefix(args[1], remote.Prefix)
			}
			if versions {
				return listVersions(cmd, r, cfg.Path, cfg.Temp)
			}
			cfg.Logger = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			out := bufio.NewWriter(cmd.OutOrStdout())
			err = r.ListFiles(cmd.Context(), cfg, depth, func(f *backup.File) error {
				if output.WantsJSON(cmd) {
					return output.WriteJSONLine(out, backedUpFileOf(f))
				}
				if long {
					return writeLongFile(out, f)
				}
				return output.Printf(out, "%s\n", output.ListedName(cmd.OutOrStdout(), f.Path))
			})
			return cmp.Or(err, out.Flush())
		},
	}
	cmd.Flags().StringVar(&cfg.Name, "backup", "", backupNameHelp)
	cmd.Flags().IntVar(&depth, "depth", depth, "how many levels below PATH to list; -1: all")
	cmd.Flags().BoolVarP(&long, "long", "l", false, "also show type, mode, owner, group, size and time of modification")
	cmd.Flags().StringVar(&cfg.Temp, "temp-dir", "", tempDirHelp)
	cmd.Flags().BoolVar(&versions, "versions", false, "list the versions of PATH in all backups")
	output.PrintsJSONLines[backedUpFile](cmd, "file")
	return output.PrintsJSONLines[backedUpVersion](cmd, "version")
}

// listVersions fails if a backup cannot be read, or if none has the path.
func listVersions(cmd *cobra.Command, r *backup.Repository, path, temp string) error {
	out, isFound := cmd.OutOrStdout(), false
	var unreadable error
	err := r.Versions(cmd.Context(), path, temp, func(v backup.Version) error {
		isFound, unreadable = isFound || v.File != nil, cmp.Or(unreadable, v.Err)
		if output.WantsJSON(cmd) {
			line := backedUpVersion{First: v.First, Last: v.Last, Error: output.ErrorText(v.Err)}
			if v.File != nil {
				line.File = new(backedUpFileOf(v.File))
			}
			return output.WriteJSONLine(out, line)
		}
		err := output.Printf(out, "%s to %s  ", v.First, v.Last)
		switch {
		case v.Err != nil:
			return cmp.Or(err, output.Printf(out, "UNREADABLE\n"))
		case v.File == nil:
			return cmp.Or(err, output.Printf(out, "not there\n"))
		}
		return cmp.Or(err, writeLongFile(out, v.File))
	})
	if err = cmp.Or(err, unreadable); err == nil && !isFound {
		return fmt.Errorf("no backup has %q; paths begin at the root of the filesystem: %w", path, fs.ErrNotExist)
	}
	return err
}

var typeLetters = map[fs.FileType]string{fs.TypeRegular: "-", fs.TypeDir: "d", fs.TypeSymlink: "l", fs.TypeFIFO: "p",
	fs.TypeChar: "c", fs.TypeBlock: "b", fs.TypeSocket: "s"}

func writeLongFile(w io.Writer, f *backup.File) error {
	a, name := &f.Attr, output.Cells(f.Path)
	if a.Type == fs.TypeSymlink {
		name += " -> " + output.Cells(f.Target)
	}
	return output.Printf(w, "%s %04o %5d %5d %12d %s %s\n", typeLetters[a.Type], a.Mode, a.UID, a.GID, a.Size,
		a.Mtime.Std().Format(time.DateTime), name)
}
