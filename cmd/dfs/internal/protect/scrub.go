package protect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/survey"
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
			s, err := survey.CurrentStatus(ctx, c)
			if err != nil {
				return err
			}
			if now {
				return scrubNow(ctx, cmd, c, s)
			}
			nodes := survey.AskMembers(ctx, c, s)
			return output.Show(cmd, scrubsOf(nodes), func(w io.Writer) error { return writeScrubs(w, nodes) })
		}),
	}
	cmd.Flags().BoolVar(&now, "now", false, "begin a check on all nodes")
	output.PrintsJSON[[]nodeScrub](cmd)
	return output.PrintsJSON[[]scrubOrder](cmd)
}

// scrubOrder says whether a node has begun a check.
type scrubOrder struct {
	Node  fs.NodeID
	Error string
}

func scrubNow(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, s *fs.Status) (failed error) {
	var orders []scrubOrder
	out := &strings.Builder{}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Member {
			continue
		}
		err := c.Scrub(ctx, n.Addr)
		if orders = append(orders, scrubOrder{n.ID, output.ErrorText(err)}); err != nil {
			failed = errors.Join(failed, fmt.Errorf("node %s: %w", n.ID, err))
		} else {
			output.Printf(out, "node %s checks its data\n", n.ID)
		}
	}
	return errors.Join(failed, output.Showf(cmd, orders, "%s", output.Verbatim(out.String())))
}

// nodeScrub says how far a node is with its check. The numbers are those of fs.Upkeep.
type nodeScrub struct {
	Node                  fs.NodeID
	Error                 string // why the node has not replied
	Began                 fs.Time
	Done                  float64
	Healed, Missing, Lost uint64
}

func scrubsOf(nodes []diagnosis.NodeAnswer) (list []nodeScrub) {
	for _, n := range nodes {
		if n.Err != nil {
			list = append(list, nodeScrub{Node: n.ID, Error: n.Err.Error()})
			continue
		}
		u := &n.Status.Upkeep
		list = append(list, nodeScrub{n.ID, "", u.ScrubBegan, u.ScrubDone, u.Healed, u.Missing, u.Lost})
	}
	return list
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
