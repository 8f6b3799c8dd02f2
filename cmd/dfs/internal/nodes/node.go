// Package nodes has the commands that manage nodes, their disks and their load.
package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/health"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/space"
)

// Command returns the command "dfs node".
func Command(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "node",
		Short: "List, drain, replace and remove nodes",
		Long:  nodeLong,
	}, nodeLsCommand(a), health.OkToStopCommand(a), health.MaintenanceCommand(a), nodeDrainCommand(a), nodeUndrainCommand(a),
		nodeReplaceCommand(a), nodeRemoveCommand(a), diskCommand(a))
}

func nodeLsCommand(a *admin.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List the nodes",
		Args:  cli.NoArgs,
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, node *metarpc.Client, _ []string) error {
			s, err := node.Status(ctx)
			if err != nil {
				return err
			}
			return output.Show(cmd, s.Nodes, func(w io.Writer) error { return writeNodeList(w, s) })
		}),
	}
	return output.PrintsJSON[[]fs.NodeStatus](cmd)
}

func writeNodeList(w io.Writer, s *fs.Status) error {
	t := output.NewTable(w, "NODE\tADDRESS\tZONE\tROLE\tSTATE\tSTORES\tFREE\tSIZE\tVERSION")
	for _, n := range s.Nodes {
		stores := "not yet"
		switch {
		case !n.Member:
			stores = "no"
		case n.Storing && n.Witness:
			stores = "if needed"
		case n.Storing:
			stores = "yes"
		}
		output.Printf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			n.ID, n.Addr, output.Dash(n.Zone), Role(s, &n), NodeState(&n), stores,
			humanize.IBytes(n.Load.DiskFreeBytes), humanize.IBytes(n.Load.DiskTotalBytes), output.Dash(n.Version))
	}
	return t.Flush()
}

// errRefused is returned when removeNode refuses to remove a node.
var errRefused = errors.New("not removed")

func nodeRemoveCommand(a *admin.Options) *cobra.Command {
	force := false
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node for good",
		Long:  nodeRemoveLong,
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			return removeNode(ctx, confirmedRemoval{c, cmd, a.Timeout}, fs.NodeID(args[0]), force, cmd.OutOrStdout())
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false,
		"remove the node even if it is alive, or may have the last replica of a blob, which is then lost")
	output.YesFlag(cmd)
	return cmd
}

// confirmedRemoval asks the user before it removes a node.
type confirmedRemoval struct {
	*metarpc.Client
	cmd     *cobra.Command
	timeout time.Duration
}

// RemoveNode implements fs.Membership.
func (c confirmedRemoval) RemoveNode(ctx context.Context, id fs.NodeID, force bool) error {
	if !force {
		s, err := survey.CurrentStatus(ctx, c.Client)
		if err != nil {
			return err
		}
		s.Nodes = slices.DeleteFunc(s.Nodes, func(n fs.NodeStatus) bool { // a newer leader asks them itself
			return n.ID == id || !n.State.Works() || diagnosis.HasHistory(s)
		})
		asking, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		if err := checkNoneLacks(survey.AskMembers(asking, c.Client, s)); err != nil {
			return err
		}
	}
	if err := output.Confirm(c.cmd); err != nil {
		return err
	}
	return c.Client.RemoveNode(ctx, id, force)
}

// checkNoneLacks refuses a removal while the copies of another node are in doubt. An older leader counts
// these as present.
func checkNoneLacks(others []diagnosis.NodeAnswer) error {
	if doubts := slices.Sorted(maps.Values(diagnosis.Doubts(others))); len(doubts) > 0 {
		return fmt.Errorf("%w: %s, and this node may have the only other copies; wait until "+
			`"dfs doctor" no longer reports that, or use --force`, errRefused, strings.Join(doubts, "; "))
	}
	return nil
}

// forcedCountMax is how long a forced removal waits for the count of the blobs, which it only prints.
const forcedCountMax = 10 * time.Second

// removeNode prints the consequences of removing a node, and then removes it or returns why not.
// The leader checks the conditions again.
func removeNode(ctx context.Context, c fs.Membership, id fs.NodeID, force bool, w io.Writer) error {
	counting := ctx
	if force {
		var cancel context.CancelFunc
		counting, cancel = context.WithTimeout(ctx, forcedCountMax)
		defer cancel()
	}
	plan, err := c.Removal(counting, id)
	if force && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, fs.ErrTimeout) || errors.Is(err, fs.ErrUnavailable)) {
		output.Printf(w, "removing node %s; its blobs were not counted in time, so it may have the last replica of some\n", id)
		return removeAndReport(ctx, c, id, force, w)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("nothing to remove: %w", manage.NoNode(id, err))
	}
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, describeRemoval(plan)); err != nil {
		return err
	}
	switch objections := plan.Objections(); {
	case plan.Removed: // its machine may still have access
		return c.RemoveNode(ctx, id, true)
	case !plan.Quorum():
		return fmt.Errorf("%w: there would be no quorum without it: only %d of the %d remaining voters answer",
			errRefused, plan.VotersAlive, plan.VotersLeft)
	case len(objections) > 0 && !force:
		return fmt.Errorf("%w: %s; use --force to remove it anyway", errRefused, strings.Join(objections, "; "))
	}
	return removeAndReport(ctx, c, id, force, w)
}

func removeAndReport(ctx context.Context, c fs.Membership, id fs.NodeID, force bool, w io.Writer) error {
	if err := c.RemoveNode(ctx, id, force); err != nil {
		return err
	}
	return output.Printf(w, "node %s is removed\n", id)
}

func describeRemoval(r *fs.Removal) string {
	if r.Removed {
		return fmt.Sprintf("node %s has been removed already\n", r.Node)
	}
	out := &strings.Builder{}
	output.Printf(out, "removing node %s:\n", r.Node)
	output.Printf(out, "  %s a replica on it and will be copied to other nodes\n",
		printable.Agree(r.Blobs-r.Last, "blob has", "blobs have"))
	if r.Bytes > 0 { // leaders of older versions do not count them
		output.Printf(out, "  %s of data have one replica less until then\n", humanize.IBytes(r.Bytes))
	}
	if r.Last > 0 {
		output.Printf(out, "  %s no replica on any other node that is alive\n", printable.Agree(r.Last, "blob has", "blobs have"))
	}
	if r.Voter {
		output.Printf(out, "  %d voters are left, %d of them answer\n", r.VotersLeft, r.VotersAlive)
	}
	if r.MinReplicas < r.MinReplicasNow {
		output.Printf(out, "  fsync will return with %s instead of %d, because no more nodes store blobs\n",
			printable.Plural(r.MinReplicas, "copy"), r.MinReplicasNow)
	}
	return out.String()
}

// Role returns a node's role, as tables show it.
func Role(s *fs.Status, n *fs.NodeStatus) string {
	if n.Witness {
		return raftRole(s, n) + ", witness"
	}
	return raftRole(s, n)
}

func raftRole(s *fs.Status, n *fs.NodeStatus) string {
	switch {
	case !n.Member:
		return "no member"
	case n.ID == s.Leader:
		return "leader"
	case n.Voter:
		return "voter"
	case !n.Metadata:
		return "storage"
	}
	return "learner"
}

// NodeState returns a node's state, as tables show it.
func NodeState(n *fs.NodeStatus) string {
	switch {
	case n.Load.MetaFull:
		return n.State.String() + ", no space for metadata"
	case n.Witness && !space.IsFull(&n.Load): // it is draining and read-only by design
	case n.Draining && !n.Witness:
		return n.State.String() + ", draining"
	case n.Load.ReadOnly:
		return n.State.String() + ", full"
	}
	return n.State.String()
}
