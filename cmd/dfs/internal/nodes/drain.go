package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/manage"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// drainPoll is the time between two questions about the progress.
const drainPoll = time.Second

// recountPolls is how often the blobs of the node are counted while the cluster is copying any.
const recountPolls = 15

// recountRest is the least pause after such a count, as a multiple of the time that it took.
const recountRest = 20

func nodeDrainCommand(a *admin.Options) *cobra.Command {
	background := false
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all file data of a node to others",
		Long:  nodeDrainLong,
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			id := fs.NodeID(args[0])
			if background {
				_, err := manage.BeginDrain(ctx, c, id)
				return err
			}
			return drainNode(ctx, c, id, cmd.OutOrStdout())
		}),
	}
	cmd.Flags().BoolVar(&background, "background", false, "return at once; \"dfs status\" shows the progress")
	return cmd
}

func nodeUndrainCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "undrain NODE",
		Short: "Let a node that was drained store file data again",
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			return undrainNode(ctx, c, fs.NodeID(args[0]))
		}),
	}
}

// undrainNode explains the refusal for a witness, of which the leader sends only the code.
func undrainNode(ctx context.Context, c *metarpc.Client, id fs.NodeID) error {
	err := c.DrainNode(ctx, id, false)
	if errors.Is(err, fs.ErrInvalid) {
		isWitness := func(n fs.NodeStatus) bool { return n.ID == id && n.Witness }
		if s, failed := survey.CurrentStatus(ctx, c); failed == nil && slices.ContainsFunc(s.Nodes, isWitness) {
			return fmt.Errorf("node %s is a witness; to let it store file data like a server, start it without --witness", id)
		}
	}
	return manage.NoNode(id, err)
}

func nodeReplaceCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "replace NODE",
		Short: "Move all file data of a node to others, and then remove it",
		Long:  nodeReplaceLong,
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			id := fs.NodeID(args[0])
			if err := drainNode(ctx, c, id, cmd.OutOrStdout()); err != nil {
				return err
			}
			return removeNode(ctx, drainedRemoval{c}, id, true, cmd.OutOrStdout()) // it has no data any more
		}),
	}
}

// drainedRemoval removes a node only if it is still draining. Counting its blobs may have taken a while.
type drainedRemoval struct{ *metarpc.Client }

// RemoveNode implements fs.Membership.
func (c drainedRemoval) RemoveNode(ctx context.Context, id fs.NodeID, force bool) error {
	s, err := survey.CurrentStatus(ctx, c.Client)
	if err != nil {
		return err
	}
	if err := checkDraining(s, id); err != nil {
		return err
	}
	return c.Client.RemoveNode(ctx, id, force)
}

// checkDraining returns an error if the drain of a node was cancelled.
func checkDraining(s *fs.Status, id fs.NodeID) error {
	if slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == id && n.Member && !n.Draining }) {
		return fmt.Errorf(`cancelled by "dfs node undrain": node %s stays a member, and stores file data again`, id)
	}
	return nil
}

// drainNode has a node drained, and shows the progress until no blob has a replica on it.
func drainNode(ctx context.Context, c *metarpc.Client, id fs.NodeID, w io.Writer) error {
	before, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return err
	}
	began := before.Relocation.Began
	isNew, err := manage.BeginDrain(ctx, c, id)
	if err != nil {
		return err
	}
	err = awaitDrain(ctx, c, id, began, w)
	if !isNew || !errors.Is(err, errStranded) {
		return err
	}
	if failed := c.DrainNode(ctx, id, false); failed != nil {
		return errors.Join(err, failed)
	}
	return fmt.Errorf("the drain is taken back, because no other node can take all data of node %s. Start or add "+
		"a node, or free space; files in the trash count, too. Then run this command again", id)
}

// awaitDrain follows a drain. began is fs.Relocation.Began from before it.
func awaitDrain(ctx context.Context, c *metarpc.Client, id fs.NodeID, began fs.Time, w io.Writer) error {
	line := func(text string) {
		if printable.IsTerminal(w) {
			_, _ = fmt.Fprint(w, text) // an error of the terminal does not matter here
		}
	}
	progress := func(text string) {
		if printable.IsTerminal(w) {
			output.Redraw(w, "moving the data of "+string(id), text)
		}
	}
	var stall stall
	var nextCount time.Time
	for polls := 1; ; polls++ {
		if err := retry.Sleep(ctx, drainPoll); err != nil {
			return fmt.Errorf("%w; the cluster continues to move the data, see \"dfs status\"", err)
		}
		s, err := survey.CurrentStatus(ctx, c)
		if err != nil {
			return err
		}
		if err := checkDraining(s, id); err != nil && s.Leader == s.Node && s.Quorum { // others may be behind
			line("\n")
			return err
		}
		r := s.Relocation
		if r.Running && (polls%recountPolls != 0 || time.Now().Before(nextCount)) {
			progress(relocationLine(&r))
			continue
		}
		asked := time.Now()
		plan, err := c.Removal(ctx, id)
		if err != nil {
			return fmt.Errorf("%w; the cluster continues to move the data, see \"dfs status\"", err)
		}
		nextCount = time.Now().Add(recountRest * time.Since(asked))
		if plan.Blobs == 0 {
			line("\n")
			return output.Printf(w, "node %s has no file data any more\n", id)
		}
		if r.Running {
			continue
		}
		// Began stays if the node was being drained already.
		if err := checkStuck(plan, s, r.Began != began || polls > recountPolls); err != nil {
			line("\n")
			return err
		}
		if err := stall.explain(w, plan.Blobs, blobsLeft(plan, s)+"\n"+r.Obstacles); err != nil {
			return err
		}
		progress(blobsLeft(plan, s))
	}
}

// errStranded is errNoPlace for blobs of a draining node.
var errStranded = fmt.Errorf("%w", errNoPlace)

// checkStuck returns an error if a drain cannot end without the operator. noticed says that the
// leader's counts in s include the drain.
func checkStuck(plan *fs.Removal, s *fs.Status, noticed bool) error {
	if err := unmovable(plan); err != nil {
		return err
	}
	var why error
	switch r := &s.Relocation; {
	case noticed && r.Stranded > 0:
		why = errStranded
	case noticed && r.Stuck > 0 && s.Level < state.LevelAlerts: // an older leader does not say where they are
		why = errNoPlace
	case noticed && r.Unmovable >= plan.Blobs:
		why = errDamaged
	case s.Repair.IsPaused(s.Time):
		why = errPaused
	default:
		return nil
	}
	return fmt.Errorf("%s still on node %s: %w", printable.Agree(plan.Blobs, "blob is", "blobs are"), plan.Node, why)
}

// A drain that makes no progress says why after stallAfter, and then at intervals of stallRepeat.
const stallAfter, stallRepeat = 20 * time.Second, 5 * time.Minute

// stall notices that a drain makes no progress.
type stall struct {
	left uint64 // blobs
	next time.Time
}

// explain prints the reasons, which are lines, if the number of blobs has not changed for a while.
func (s *stall) explain(w io.Writer, left uint64, reasons string) error {
	if left != s.left {
		*s = stall{left, time.Now().Add(stallAfter)}
	}
	if reasons == "" || time.Now().Before(s.next) {
		return nil
	}
	s.next = time.Now().Add(stallRepeat)
	return output.Printf(w, "\nthe drain waits: %s\n", strings.ReplaceAll(strings.TrimSpace(reasons), "\n", "; "))
}

// blobsLeft says how many blobs are still on a node that is drained, and which nodes may be the
// reason. The cluster removes a replica only after the other nodes have shown that they have the
// blob. If one of them does not work, this takes until the cluster replaces its replicas, too.
func blobsLeft(plan *fs.Removal, s *fs.Status) string {
	var down []string
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Member && n.ID != plan.Node && n.State.IsGone() {
			down = append(down, string(n.ID))
		}
	}
	text := printable.Plural(int(plan.Blobs), "blob") + " left"
	if len(down) > 0 {
		text += fmt.Sprintf("; start or remove %s, or wait until the cluster replaces them (dfsnode --replace-after)",
			strings.Join(down, ", "))
	}
	return text
}

// unmovable returns an error if the cluster cannot move any blob away from a node, because the node
// does not work and has the last replica of each.
func unmovable(plan *fs.Removal) error {
	if plan.Alive || plan.Blobs > plan.Last {
		return nil
	}
	return fmt.Errorf("node %[1]s does not work, and %[2]d blobs have no replica on any other node that does. "+
		"Start node %[1]s: the cluster then moves them. "+
		"If its disk is lost, their data is lost, too: \"dfs fsck\" names the files, "+
		"and \"dfs node remove --force %[1]s\" removes the node", plan.Node, plan.Last)
}

var errDamaged = errors.New(`the data is damaged or missing, and no working node has an intact copy. ` +
	`Start the nodes that are down, or delete the files that "dfs fsck" names, also from the trash and from snapshots. ` +
	`The drain then continues by itself`)

var errPaused = errors.New(`the repair is paused. The drain continues when the pause ends; ` +
	`"dfs repair set --pause 0" ends it now`)

var errNoPlace = errors.New("no other node can take them. Add a node or free space; files in the trash count, too. " +
	"The cluster then continues by itself. \"dfs node undrain\" takes the command back")
