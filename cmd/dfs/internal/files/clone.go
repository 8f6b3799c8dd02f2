package files

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	iofs "io/fs"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/fusefs"
	"dfs/fs/rest"
)

const cloneLong = `Copies a file, or a directory with everything in it, to the new name TARGET. The copy shares the data of
SOURCE, so it is fast, and takes little space until one of the two changes. Quotas count it in full.

The copy has one moment of SOURCE, with all that programs on any mount have written before. SOURCE may
also be in .snapshots. TARGET appears when it is complete. If the command fails or is killed before,
nothing is left.

You must be allowed to read everything in SOURCE. The copy keeps what "cp -a" would keep for you: links,
permissions, ACLs, extended attributes and times, and for root also the owners.

` + treesHelp

type cloned struct{ Source, Target string }

func cloneCommand(a *admin.Options) *cobra.Command {
	f := &config.Files{}
	cmd := &cobra.Command{
		Use:     "clone SOURCE TARGET",
		Short:   "Copy a tree within the cluster, without copying its data",
		Long:    cloneLong,
		Example: "  dfs clone /mnt/x/dataset /mnt/x/experiment\n  dfs clone dfs:/www/.snapshots/monday dfs:/www-monday",
		Args:    cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			p := output.NewProgress(cmd.ErrOrStderr(), "files", -1)
			p.Units = output.Count
			defer p.Clear()
			err := clone(a, cmd, f, args, p.Reporter())
			switch {
			case err == nil:
				p.Clear()
				return output.Show(cmd, cloned{args[0], args[1]}, nil)
			case errors.Is(err, iofs.ErrExist) || remote.HasCode(err, "already_exists"):
				return fmt.Errorf("%s exists: TARGET is the name of the copy, and must be new", args[1])
			case cmd.Context().Err() != nil:
				err = errors.New("interrupted")
			}
			return fmt.Errorf("clone %s to %s: %w", args[0], args[1], err)
		},
	}
	f.Register(cmd.Flags())
	return output.PrintsJSON[cloned](cmd)
}

func clone(a *admin.Options, cmd *cobra.Command, f *config.Files, args []string, report func(done, total uint64)) error {
	mounted, err := inOneMount(args)
	if err != nil {
		return err
	}
	isPast := slices.Contains(strings.Split(args[0], "/"), fs.SnapshotDir) // the mount may not show it
	if mounted && !isPast && f.TokenFile == "" {
		err := fusefs.Clone(cmd.Context(), args[0], strings.TrimRight(args[1], "/"), report)
		if !errors.Is(err, fusefs.ErrCannotClone) {
			return err
		}
	}
	return withRemote(a, cmd, f, args, func(s remoteSide, names []string) error {
		return cloneAtNode(cmd.Context(), s.Client, names[0], names[1], withEstimate(cmd.Context(), s.Client, names[0], report))
	})
}

// withEstimate gives report a total from the start. The exact one needs a second walk, which ends
// when much of the clone is done. A node adds up its metadata far sooner.
func withEstimate(ctx context.Context, c *remote.Client, from string, report func(done, total uint64)) func(done, total uint64) {
	if report == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	usage, err := usageOverHTTP(ctx, c, &fs.DiskUsageRequest{Path: from, Order: fs.OrderSize})
	if err != nil { // the clone meets it too, if it matters
		return report
	}
	estimate := usage.Top.Files + usage.Top.Dirs
	report(0, estimate)
	return func(done, total uint64) { report(done, cmp.Or(total, max(done, estimate))) }
}

// cloneAtNode has the node make a clone. The node reports its progress all the time, so silence for longer
// than the time-out is an error.
func cloneAtNode(ctx context.Context, c *remote.Client, from, to string, report func(done, total uint64)) error {
	query := "clone=" + url.QueryEscape(to) + "&progress"
	if report != nil {
		query += "=total"
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(c.Timeout, func() { cancel(errors.New("the node does not respond")) })
	defer silence.Stop()
	resp, err := c.Call(ctx, http.MethodPost, remote.Href(from), query, nil, 0)
	if remote.HasCode(err, "method_not_allowed") {
		return errors.New("the node runs an older version of dfs, which cannot clone")
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close() // errors do not matter after reading
	for lines := json.NewDecoder(resp.Body); ; silence.Reset(c.Timeout) {
		var s rest.CloneStatus
		switch err := lines.Decode(&s); {
		case err != nil:
			return fmt.Errorf("lost the node, so the copy is either complete or missing: %w", err)
		case s.Code != "":
			return &remote.Error{Code: s.Code, Message: s.Message, Path: from}
		case s.Complete:
			return nil
		case report != nil:
			report(s.Done, s.Total)
		}
	}
}
