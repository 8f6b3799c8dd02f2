package protect

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/mirror"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/treediff"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// drill has the options with which "dfs backup verify" compares a copy with its original.
type drill struct {
	compare, mirror bool
	sample          percentFlag
	source          sourceFlags
}

func (d *drill) register(cmd *cobra.Command) {
	d.sample = 100
	cmd.Flags().BoolVar(&d.compare, "compare", false, "compare the newest backup with the snapshot that it was made from")
	cmd.Flags().BoolVar(&d.mirror, "mirror", false, "compare the mirror at --addr with its source, which is then the argument")
	cmd.Flags().Var(&d.sample, "sample", "compare the contents of this share of the files, chosen at random, and all metadata")
	d.source.register(cmd)
}

func (d *drill) run(cmd *cobra.Command, a *admin.Options, place, name string) error {
	switch {
	case !d.compare && !d.mirror:
		return admin.UsageError("--sample and %s need --compare or --mirror", clusterScheme)
	case d.mirror && (name != "" || d.compare):
		return admin.UsageError("--mirror compares the mirror's last moment, and takes neither --backup nor --compare")
	}
	var listed []difference
	p := output.NewProgress(cmd.ErrOrStderr(), "compare", -1)
	diff := &treediff.Comparison{SamplePercent: int(d.sample), Progress: p.Advance, Total: p.TotalSetter()}
	diff.Report = func(path, what string) {
		if !output.WantsJSON(cmd) {
			p.Clear()
			_ = output.Printf(cmd.OutOrStdout(), "%q %s\n", path, what) // the exit code tells it, too
		} else if len(listed) < differencesListedMax {
			listed = append(listed, difference{path, what})
		}
	}
	err := withCluster(cmd, a, state.LevelSnapshots, func(c *mirror.Cluster) (err error) {
		if !d.mirror {
			p.Counting()
			name, err = d.compareBackup(cmd, c, place, name, diff)
			return err
		}
		return d.source.with(cmd, a, place, c, func(from mirror.Source) (err error) {
			p.Counting()
			name, err = mirror.Verify(cmd.Context(), c, from, diff)
			return err
		})
	})
	if p.End(); err != nil {
		return err
	}
	compared := comparedCopy{name, diff.Names, diff.Bytes, diff.Differences, listed}
	err = output.Showf(cmd, compared, "%s has %s: compared %s and %s of file data\n", name,
		printable.Plural(diff.Differences, "difference"), printable.Plural(diff.Names, "name"), humanize.IBytes(diff.Bytes))
	if diff.Differences > 0 {
		return errors.New("the copy differs from its original")
	}
	return err
}

// compareBackup returns the name of the backup, which may be empty for the newest one.
func (d *drill) compareBackup(cmd *cobra.Command, c *mirror.Cluster, place, name string,
	diff *treediff.Comparison) (string, error) {
	ctx := cmd.Context()
	r, err := readBackups(cmd, place, d.source.temp)
	if err != nil {
		return "", err
	}
	b := backup.Backup{Name: cmp.Or(name, r.Backups[len(r.Backups)-1].Name)}
	all, _, err := c.Snapshots(fs.WithoutSnapshotSizes(ctx))
	n := slices.IndexFunc(all, b.IsFrom)
	if n < 0 {
		return "", cmp.Or(err, fmt.Errorf(`the cluster has no snapshot of backup %s; make a new one with "dfs backup --snapshot"`,
			b.Name))
	}
	return "backup " + b.Name, r.WithMetadata(ctx, b.Name, func(v state.View) error {
		return diff.Run(ctx, c.Tree(all[n].ID), treediff.OfBackup(v, r.ReadBlob))
	})
}
