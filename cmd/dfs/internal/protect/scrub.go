package protect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const scrubLong = `Shows how far each node is with the check of its file data. Each node reads and checks all of its
copies once a week, and replaces damaged ones by copies from other nodes.

With --now all nodes begin such a check at once. It is faster than the weekly one, and may slow down
mounts.`

// ScrubCommand returns the command "dfs scrub".
func ScrubCommand(a *admin.Options) *cobra.Command {
	now := false
	cmd := &cobra.Command{
		Use:   "scrub",
		Short: "Show how the nodes check their file data, or make them do it now",
		Long:  scrubLong,
		Args:  cli.NoArgs,
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, _ []string) error {
			s, err := diagnosis.CurrentStatus(ctx, c)
			if err != nil {
				return err
			}
			if now {
				return scrubNow(ctx, c, s, cmd.OutOrStdout())
			}
			return writeScrubs(cmd.OutOrStdout(), diagnosis.AskMembers(ctx, c, s))
		}),
	}
	cmd.Flags().BoolVar(&now, "now", false, "begin a check on all nodes")
	return cmd
}

func scrubNow(ctx context.Context, c *metarpc.Client, s *fs.Status, w io.Writer) (err error) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Member {
			continue
		}
		if e := c.Scrub(ctx, n.Addr); e != nil {
			err = errors.Join(err, fmt.Errorf("node %s: %w", n.ID, e))
			continue
		}
		if e := output.Printf(w, "node %s checks its data\n", n.ID); e != nil {
			return e
		}
	}
	return err
}

func writeScrubs(w io.Writer, nodes []diagnosis.NodeAnswer) error {
	for _, n := range nodes {
		line := fmt.Sprintf("does not answer: %v", n.Err)
		if n.Err == nil {
			u := &n.Status.Upkeep
			line = fmt.Sprintf("%3.0f%% checked since %s; "+
				"%d damaged or missing copies were replaced since the node was started, %d could not be",
				100*u.ScrubDone, u.ScrubBegan.Std().Local().Format(time.DateTime), u.Healed, u.Missing)
			if u.Lost > 0 {
				line += `; "dfs fsck" names the files`
			}
		}
		if err := output.Printf(w, "%s  %s\n", n.ID, line); err != nil {
			return err
		}
	}
	return nil
}
