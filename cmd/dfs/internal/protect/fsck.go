package protect

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/fsck"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

const fsckLong = `Checks the whole filesystem while it is in use. The command finds

    * copies of file data that are missing on a node, or differ from the metadata
    * data that has fewer copies than it should have, or none any more; then it names the files,
      also those in snapshots
    * contradictions in the metadata

It also counts copies that are not needed any more. These are no problem: the nodes delete them
within some minutes.

The command changes nothing. With --repair it asks the cluster to replace missing and damaged
copies, waits for that, and checks again. It never deletes anything itself. The nodes also repair
their data without this command, but may need some minutes to notice the damage. They read all of
their data regularly to find damaged bytes; this command reports what they have found.

The exit code is 0 if there are no problems, or none are left after the repair. It is 1 if there are
problems, and 2 if the command was used wrongly.`

// fsckRepairWait is how long the cluster may take to make a missing copy. Usually it needs some
// seconds.
const fsckRepairWait = 75 * time.Second

// FsckCommand returns the command "dfs fsck".
func FsckCommand(a *admin.Options) *cobra.Command {
	repair := false
	cmd := &cobra.Command{
		Use:   "fsck",
		Short: "Check all metadata and all copies of file data, and repair them",
		Long:  fsckLong,
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var r *fsck.Report
			err := a.WithClient(cmd.Context(), func(c *metarpc.Client, credentials *pki.Credentials) (err error) {
				r, err = checkFiles(cmd.Context(), a, c, credentials, repair, cmd.ErrOrStderr())
				return err
			})
			if err != nil {
				return err
			}
			err = output.Show(cmd, r, func(w io.Writer) error { return writeReport(w, r) })
			if err == nil && !r.Clean() {
				err = admin.ErrFindings
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&repair, "repair", false, "have the cluster replace missing and damaged copies")
	return output.PrintsJSON[fsck.Report](cmd)
}

// checkFiles checks the cluster, and shows the progress.
func checkFiles(ctx context.Context, a *admin.Options, c *metarpc.Client, credentials *pki.Credentials, repair bool,
	stderr io.Writer) (r *fsck.Report, err error) {
	s, err := awaitLeader(ctx, c, a.Timeout)
	if err != nil {
		return nil, err
	}
	dialer, err := a.NewDialer(credentials)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dialer.Close()) }()
	if s.Cluster != "" { // another cluster's node may have a member's address by now
		if err := dialer.SetCluster(s.Cluster); err != nil {
			return nil, err
		}
	}
	p := output.NewProgress(stderr, "", -1)
	p.Units = output.Count
	cfg := fsck.Config{Metadata: currentMetadata{c, s}, Total: s.Blobs.Count, Patience: fsckRepairWait,
		Progress: func(step string, done, all uint64) {
			p.What = step
			p.Update(done, all)
		}}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Member {
			continue
		}
		conn, err := dialer.DialGRPC(n.Addr)
		if err != nil {
			return nil, err
		}
		cfg.Nodes = append(cfg.Nodes, fsck.Node{ID: n.ID,
			Blobs: &retryingLister{blobrpc.NewClient(conn, n.ID), a.Timeout}, Storing: n.Storing && !n.Draining})
	}
	check := fsck.Check
	if repair {
		ctx, check = cluster.AsOperator(ctx), fsck.Repair
	}
	r, err = check(ctx, cfg)
	p.End()
	return r, err
}

// retryingLister repeats a call to a node until the node responds or the timeout is over.
type retryingLister struct {
	store   *blobrpc.Client
	timeout time.Duration
}

var _ fsck.DropCounter = (*retryingLister)(nil)

// List implements fsck.Lister.
func (l *retryingLister) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	return untilAvailable(ctx, l.timeout, func(ctx context.Context) ([]blob.Entry, error) {
		return l.store.List(ctx, after, limit)
	})
}

// Drops implements fsck.DropCounter.
func (l *retryingLister) Drops(ctx context.Context) (uint64, error) {
	return untilAvailable(ctx, l.timeout, l.store.Drops)
}

func untilAvailable[T any](ctx context.Context, timeout time.Duration, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	wait := retry.Backoff{Min: 100 * time.Millisecond, Max: time.Second}
	for {
		reply, err := call(ctx)
		if err == nil || !errors.Is(err, fs.ErrUnavailable) || wait.Sleep(ctx) != nil {
			return reply, err
		}
	}
}

// Get implements fsck.Lister.
func (l *retryingLister) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	return l.store.Get(ctx, info, off, n)
}

// writeReport prints the findings, the worst last, where the reader looks first.
func writeReport(w io.Writer, r *fsck.Report) error {
	var all error
	line := func(format string, args ...any) {
		err := output.Printf(w, format+"\n", args...)
		all = errors.Join(all, err)
	}
	copies := uint64(0)
	for i := range r.Nodes {
		copies += r.Nodes[i].Copies
	}
	line("checked %s with %s, and the metadata of node %s at log index %d",
		printable.Plural(r.Blobs, "blob"), printable.Plural(copies, "copy"), r.Metadata.Node, r.Metadata.Index)
	if r.GivenUp > 0 {
		line("the cluster was asked to replace %s", printable.Plural(r.GivenUp, "copy"))
	}
	for i := range r.Nodes {
		n := &r.Nodes[i]
		if n.Error != "" {
			line("node %s: its copies could not be checked: %s", n.ID, n.Error)
		}
		if n.Uncertain > 0 {
			line("node %s: %s copies seem to be missing, but copies are moving away from it all the time; check again later",
				n.ID, output.Count(n.Uncertain))
		}
		if n.Unlisted > 0 {
			line("node %s: %s copies are not needed there; the node deletes them within some minutes",
				n.ID, output.Count(n.Unlisted))
		}
		if n.Missing+n.Damaged > 0 {
			line("node %s: %s copies are missing and %s are damaged; if there are intact ones, "+
				"\"dfs fsck --repair\" replaces them at once, the node itself within some minutes",
				n.ID, output.Count(n.Missing), output.Count(n.Damaged))
		}
	}
	if r.TooFewCopies > 0 {
		line("%s blobs have too few copies; the cluster makes more if there are enough nodes with free space "+
			"(see \"dfs status\")", output.Count(r.TooFewCopies))
	}
	if r.OnlyOnSilentNodes > 0 {
		line("UNREADABLE: %s blobs are only on nodes that do not answer or were removed; start these nodes",
			output.Count(r.OnlyOnSilentNodes))
	}
	for _, fault := range r.Metadata.Faults {
		line("METADATA: %s", fault)
	}
	if len(r.Metadata.Faults) > 0 {
		line("The metadata contradicts itself. Please report this with the output of \"dfs debug bundle\", " +
			"and make a backup (dfs backup).")
	}
	if r.Lost > 0 {
		line("LOST: no node has an intact copy of %s blobs; if a disk was replaced, the old one may have them",
			output.Count(r.Lost))
	}
	if len(r.Metadata.Files) > 0 {
		line("Files that cannot be read completely:")
		for _, path := range r.Metadata.Files {
			line("    %q", path)
		}
	}
	if len(r.Metadata.SnapshotFiles) > 0 {
		line("Files in snapshots that cannot be read completely:")
		for _, path := range r.Metadata.SnapshotFiles {
			line("    %q", path)
		}
		line("These snapshots keep such files until they are removed (dfs snapshot rm); backups do not need them:")
		for _, name := range r.Metadata.Snapshots {
			line("    %q", name)
		}
	}
	if len(r.Metadata.Files) > 1 && slices.ContainsFunc(r.Nodes, func(n fsck.NodeReport) bool { return n.Damaged > 0 }) {
		line("Files share blobs, so some of these may still be readable. Try to copy each file before you delete it.")
	}
	if r.Lost+r.OnlyOnSilentNodes > fs.LostBlobsMax ||
		max(len(r.Metadata.Files), len(r.Metadata.SnapshotFiles)) == fs.LostFilesMax {
		line("These are only the first such files. After you have restored or removed them, also from the trash, " +
			"this command names the next ones.")
	}
	if r.Clean() {
		line("no problems")
	}
	return all
}
