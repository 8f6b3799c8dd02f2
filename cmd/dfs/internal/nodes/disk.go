package nodes

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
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
)

func diskCommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "disk",
		Short: "List, drain and replace the disks of nodes",
		Long:  diskLong,
	}, diskLsCommand(a), diskDrainCommand(a), diskOpenCommand(a),
		diskChangeCommand(a, "undrain", "Let a disk that was drained store file data again", fs.DiskUndrain))
}

// nodeDisks are the disks of one node.
type nodeDisks struct {
	Node  fs.NodeID
	Error string // why the node has not replied
	Disks []fs.DiskStatus
}

func diskLsCommand(a *admin.Options) *cobra.Command {
	return admin.ReportCommand(a, &cobra.Command{
		Use:   "ls [NODE]",
		Short: "List the disks with file data",
		Args:  cli.Args(cobra.MaximumNArgs(1)),
	}, writeDisks, func(ctx context.Context, c *metarpc.Client, args []string) ([]nodeDisks, error) {
		s, err := survey.CurrentStatus(ctx, c)
		if err != nil {
			return nil, err
		}
		if len(args) > 0 {
			if _, err := manage.AddrOf(s, fs.NodeID(args[0])); err != nil {
				return nil, err
			}
		}
		list := []nodeDisks{}
		for _, n := range survey.AskMembers(ctx, c, s) {
			switch {
			case len(args) > 0 && string(n.ID) != args[0]:
			case n.Err != nil:
				list = append(list, nodeDisks{Node: n.ID, Error: n.Err.Error()})
			default:
				list = append(list, nodeDisks{Node: n.ID, Disks: n.Status.Disks})
			}
		}
		return list, nil
	})
}

func writeDisks(w io.Writer, list []nodeDisks) error {
	t := output.NewTable(w, "NODE\tDISK\tSTATE\tFREE\tSIZE\tBLOBS\tFAILURES\tCLASS\tERROR")
	for _, n := range list {
		if n.Error != "" {
			output.Printf(t, "%s\t-\t-\t-\t-\t-\t-\t-\tthe node does not answer: %s\n", n.Node, n.Error)
		}
		for _, d := range n.Disks {
			output.Printf(t, "%s\t%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\n", n.Node, d.Path, diskState(&d),
				humanize.IBytes(d.FreeBytes), humanize.IBytes(d.TotalBytes), d.Blobs, d.Failures, output.Dash(d.Class),
				output.Dash(d.Error))
		}
	}
	return t.Flush()
}

// diskState describes the state of a disk in a few words.
func diskState(d *fs.DiskStatus) string {
	switch {
	case d.State != fs.DiskWorks:
		return string(d.State)
	case d.Draining && d.Blobs == 0:
		return "drained"
	case d.Draining:
		return "draining"
	case d.ReadOnly:
		return "full"
	}
	return string(d.State)
}

func diskChangeCommand(a *admin.Options, use, short string, change fs.DiskChange) *cobra.Command {
	return &cobra.Command{
		Use:   use + " NODE DISK",
		Short: short,
		Args:  cli.Args(cobra.ExactArgs(2)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			_, err := manage.ChangeDisk(ctx, c, args[0], args[1], change)
			return err
		}),
	}
}

func diskDrainCommand(a *admin.Options) *cobra.Command {
	background := false
	cmd := &cobra.Command{
		Use:   "drain NODE DISK",
		Short: "Move all file data of a disk to other disks",
		Long:  diskDrainLong,
		Args:  cli.Args(cobra.ExactArgs(2)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			addr, err := manage.ChangeDisk(ctx, c, args[0], args[1], fs.DiskDrain)
			if err != nil || background {
				return err
			}
			return awaitDrained(ctx, c, addr, args[1], cmd.OutOrStdout())
		}),
	}
	cmd.Flags().BoolVar(&background, "background", false, "return at once; \"dfs node disk ls\" shows the progress")
	return cmd
}

// awaitDrained shows the progress until a disk has no blobs any more.
func awaitDrained(ctx context.Context, c *metarpc.Client, addr, path string, w io.Writer) error {
	p := output.NewProgress(w, "moving the blobs of "+path, -1)
	p.Units = output.Count
	defer p.End()
	most := uint64(0)
	var stall stall
	for {
		d, err := diskAt(ctx, c, addr, path)
		switch {
		case err != nil:
			return err
		case d.State == fs.DiskFailed:
			return fmt.Errorf("disk %s has failed: %s. The node copies its blobs from other nodes", path, d.Error)
		case !d.Draining:
			return fmt.Errorf("disk %s is not to be drained any more", path)
		case d.Blobs == 0 && d.State == fs.DiskWorks:
			return output.Printf(w, "disk %s has no file data any more\n", path)
		case d.Blobs <= d.Unmovable && d.State == fs.DiskWorks:
			return fmt.Errorf("disk %s still has %s: %w", path, printable.Plural(d.Blobs, "blob"), errDamaged)
		}
		if err := stall.explain(w, d.Blobs, d.Error); err != nil {
			return err
		}
		most = max(most, d.Blobs)
		p.Update(most-d.Blobs, most)
		if err := retry.Sleep(ctx, drainPoll); err != nil {
			return fmt.Errorf("%w; the node continues to move the blobs, see \"dfs node disk ls\"", err)
		}
	}
}

func diskAt(ctx context.Context, c *metarpc.Client, addr, path string) (*fs.DiskStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := c.Admin(addr).Status(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(s.Disks, func(d fs.DiskStatus) bool { return d.Path == printable.UTF8(path) })
	if i < 0 {
		return nil, fmt.Errorf("node %s has no disk %s any more", s.Node, path)
	}
	return &s.Disks[i], nil
}

func diskOpenCommand(a *admin.Options) *cobra.Command {
	fresh := false
	cmd := &cobra.Command{
		Use:   "open NODE DISK",
		Short: "Use a disk again after it has failed or was replaced",
		Long:  diskOpenLong,
		Args:  cli.Args(cobra.ExactArgs(2)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			change := fs.DiskOpen
			if fresh {
				change = fs.DiskNew
			}
			addr, err := manage.ChangeDisk(ctx, c, args[0], args[1], change)
			if err != nil {
				return err
			}
			return awaitOpened(ctx, c, addr, args[1], cmd.OutOrStdout())
		}),
	}
	cmd.Flags().BoolVar(&fresh, "new", false, "the disk was replaced by an empty one")
	return cmd
}

// awaitOpened waits until a disk works or has failed again.
func awaitOpened(ctx context.Context, c *metarpc.Client, addr, path string, w io.Writer) error {
	for {
		d, err := diskAt(ctx, c, addr, path)
		switch {
		case err != nil:
			return err
		case d.State == fs.DiskFailed:
			return fmt.Errorf("disk %s cannot be used: %s", path, d.Error)
		case d.State != fs.DiskOpening:
			return output.Printf(w, "disk %s is in use and has %d blobs\n", path, d.Blobs)
		}
		if err := retry.Sleep(ctx, 200*time.Millisecond); err != nil {
			return fmt.Errorf("%w; the node continues to open the disk, see \"dfs node disk ls\"", err)
		}
	}
}
