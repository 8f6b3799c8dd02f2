package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

const okToStopLong = `Says whether some nodes, disks or zones may stop now, all together. The exit code is 0 if the cluster
would keep its quorum, could read all data, and could store new data. Otherwise it is 1, and the
command says why. It changes nothing.

Only copies count that are known to be there: not those of a node that is opening a disk, lacks
replicas, or has not checked its copies since its start. A disk is written NODE:PATH. It counts as all
disks of its node, unless it is drained, or has failed and was refilled. The disk with the data
directory counts as the whole node.

With --each the question is whether any one node may stop, whichever it is. That is for a tool that
chooses the next node itself, such as Kubernetes.

With --for-good the question is whether they may be removed without losing data. "dfs node remove"
asks that again when it acts. The command reads the records of all blobs of the nodes.`

// askAgainAfter is the least pause of --wait. It is also at least as long as the last answer took.
const askAgainAfter = time.Second

var errUnsafe = errors.New("it is not safe")

// verdict is the JSON form of the answer.
type verdict struct {
	Safe       bool
	Objections []string
}

// OkToStopCommand returns the command "dfs node ok-to-stop".
func OkToStopCommand(a *admin.Options) *cobra.Command {
	q, wait := question{}, "0"
	cmd := &cobra.Command{
		Use:   "ok-to-stop [NODE | NODE:DISK]...",
		Short: "Say whether nodes, disks or zones may stop, or go for good",
		Long:  okToStopLong,
		Args:  cli.Args(cobra.ArbitraryArgs),
		RunE: a.RunLongReport(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			patience, err := config.ParseDuration(wait)
			if err != nil {
				return admin.UsageError("--wait: %v", err)
			}
			if q.parts = args; q.each == (len(args)+len(q.zones) > 0) {
				return admin.UsageError("name a node, a disk or a --zone; or give --each without these")
			}
			objections, err := q.await(ctx, a, c, time.Now().Add(patience))
			if err != nil {
				return err
			}
			v := verdict{len(objections) == 0, append([]string{}, objections...)}
			if err := output.Show(cmd, v, v.write); err != nil || v.Safe {
				return err
			}
			return errUnsafe
		}),
	}
	cmd.Flags().StringSliceVar(&q.zones, "zone", nil, "all nodes of these `zones`")
	cmd.Flags().BoolVar(&q.each, "each", false, "ask for each node of the cluster whether it alone may stop")
	cmd.Flags().BoolVar(&q.forGood, "for-good", false, "ask whether they may be removed")
	cmd.Flags().BoolVar(&q.allowsSingle, "allow-single-copies", false,
		"do not mind that files with a policy of one replica cannot be read meanwhile")
	cmd.MarkFlagsMutuallyExclusive("for-good", "allow-single-copies")
	cmd.Flags().StringVar(&wait, "wait", wait, "ask again until it is safe, for up to this `time`, such as 30m")
	return output.PrintsJSON[verdict](cmd)
}

func (v verdict) write(w io.Writer) error {
	if v.Safe {
		return output.Write(w, "it is safe\n")
	}
	out := &strings.Builder{}
	for _, why := range v.Objections {
		output.Printf(out, "! %s\n", why)
	}
	return output.Write(w, out.String())
}

// question is what the user has typed.
type question struct {
	parts, zones                []string
	each, forGood, allowsSingle bool
}

// await asks until there is no objection, or the time is up.
func (q *question) await(ctx context.Context, a *admin.Options, c *metarpc.Client, until time.Time) ([]string, error) {
	for {
		began := time.Now()
		objections, err := q.ask(ctx, a, c)
		if isFinal := err == nil && len(objections) == 0 || err != nil && !mayPass(err); isFinal || time.Now().After(until) {
			return objections, err
		}
		if err := retry.Sleep(ctx, min(max(askAgainAfter, time.Since(began)), time.Until(until))); err != nil {
			return nil, err
		}
	}
}

func mayPass(err error) bool { return fs.MayRetry(err) || errors.Is(err, context.DeadlineExceeded) }

// ask examines the cluster again after the count, which may take minutes.
func (q *question) ask(ctx context.Context, a *admin.Options, c *metarpc.Client) (objections []string, err error) {
	counts := map[string]*fs.Removal{}
	count := func(node fs.NodeID, d fs.Doubted) (r *fs.Removal, err error) {
		key := fmt.Sprintf("%q %q %v", node, d.Nodes, d.Copies)
		if counts[key] == nil {
			counts[key], err = c.RemovalDoubting(ctx, node, d)
		}
		return counts[key], err
	}
	for counted := -1; counted < len(counts) && len(objections) == 0; {
		counted = len(counts)
		x, err := examine(ctx, a, c)
		if err != nil {
			return nil, err
		}
		if x.Status.Quorum { // only for the names of directories
			_ = a.Timed(ctx, func(ctx context.Context) error { return x.ReadQuotas(diagnosis.QuotasOf(ctx, c)) })
		}
		if objections, err = q.objections(x, count); err != nil {
			return nil, err
		}
	}
	return objections, nil
}

func (q *question) objections(x *diagnosis.Examination, count diagnosis.Counter) ([]string, error) {
	switch {
	case x.Status.Cluster == "":
		return []string{"the cluster has not formed yet"}, nil
	case !x.Status.Quorum || x.Status.CatchingUp(): // it may not know all members
		return x.Objections(&diagnosis.Departure{}, count), nil
	case q.each:
		return q.objectionsToAny(x, count), nil
	}
	d, err := q.departure(x)
	if err != nil {
		return nil, err
	}
	return x.Objections(d, count), nil
}

// objectionsToAny returns the objections for the first member that may not stop. It has no blobs counted
// while a node starts, because Kubernetes asks every ten seconds.
func (q *question) objectionsToAny(x *diagnosis.Examination, count diagnosis.Counter) (list []string) {
	for _, f := range x.Judge() {
		if f.Is(kind.DiskOpening, kind.CopiesUnknown) {
			list = append(list, f.Cause)
		}
	}
	for _, n := range x.Status.Nodes {
		if n.Member && len(list) == 0 {
			d := &diagnosis.Departure{Nodes: []fs.NodeID{n.ID}, ForGood: q.forGood, AllowsSingle: q.allowsSingle}
			for _, why := range x.Objections(d, count) {
				list = append(list, fmt.Sprintf("without node %s: %s", n.ID, why))
			}
		}
	}
	return list
}

// departure refuses names that the cluster does not know: a mistyped one must not count as safe.
func (q *question) departure(x *diagnosis.Examination) (*diagnosis.Departure, error) {
	d := &diagnosis.Departure{ForGood: q.forGood, AllowsSingle: q.allowsSingle, Disks: map[fs.NodeID][]string{}}
	for _, zone := range q.zones {
		before := len(d.Nodes)
		for _, n := range x.Status.Nodes {
			if n.Member && n.Zone == zone {
				d.Nodes = append(d.Nodes, n.ID)
			}
		}
		if len(d.Nodes) == before {
			return nil, fmt.Errorf(`there is no zone %q, see "dfs node ls"`, zone)
		}
	}
	for _, part := range q.parts {
		name, path, isDisk := strings.Cut(part, ":")
		node := fs.NodeID(name)
		if _, err := manage.AddrOf(x.Status, node); err != nil {
			return nil, err
		}
		if !isDisk {
			d.Nodes = append(d.Nodes, node)
			continue
		}
		if path = filepath.Clean(path); slices.ContainsFunc(x.Nodes, func(n diagnosis.NodeAnswer) bool {
			return n.ID == node && n.Err == nil &&
				!slices.ContainsFunc(n.Status.Disks, func(d fs.DiskStatus) bool { return d.Path == path })
		}) {
			return nil, fmt.Errorf(`node %s has no disk %q, see "dfs node disk ls"`, node, path)
		}
		d.Disks[node] = append(d.Disks[node], path)
	}
	slices.Sort(d.Nodes)
	d.Nodes = slices.Compact(d.Nodes)
	return d, nil
}
