package inspect

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const topLong = `Shows the activity of nodes and mounts at regular intervals: operations and errors per second, the
mean duration of an operation, operations in flight, and file data per second. For a node,
operations are RPCs for metadata and blobs. For a mount, they are requests of the kernel, and for a gateway
those of its clients. A name that does not exist is no error, and a wait for a lock or a limit takes no time.

The last table says who causes the load: programs and their users on mounts, and accounts on gateways.
It has the mean of the five seconds before each keepalive. Users have the names that this machine knows.
"dfs trace" shows the single calls, and "dfs limit" slows a mount or an account down.

Mounts report their activity with their keepalives, a few times per session timeout. With a shorter
--interval, the values of a mount alternate between 0 and the sum since the last keepalive. Without
a leader there is no activity of mounts. Nodes and mounts that have started since the last interval
show dashes, and so do mounts that have not reported any activity yet.`

// top holds the options of "dfs top".
type top struct {
	interval time.Duration
	by       string // a key of groupings, or empty
	once     bool
	asJSON   bool
	clear    bool // clear the screen before each output
}

// TopCommand returns the command "dfs top".
func TopCommand(a *admin.Options) *cobra.Command {
	t := &top{}
	cmd := &cobra.Command{
		Use:     "top",
		Short:   "Show the load of nodes and mounts, and who causes it",
		Long:    topLong,
		Example: "  dfs top\n  dfs top --by user\n  dfs top --once --interval 10s\n  dfs top --json | jq .Mounts",
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if t.interval < 100*time.Millisecond || t.interval > time.Hour {
				return admin.UsageError("--interval %s: want 100ms to 1h", t.interval)
			}
			if t.asJSON = output.WantsJSON(cmd); t.by != "" && t.asJSON {
				return admin.UsageError("give either --by or --json")
			}
			if t.by != "" && groupings[t.by] == nil {
				return admin.UsageError("--by %s: want machine, user, program or account", t.by)
			}
			t.clear = !t.asJSON && !t.once && printable.IsTerminal(cmd.OutOrStdout())
			return runTop(cmd.Context(), a, t, cmd.OutOrStdout(), output.Prose(cmd))
		},
	}
	cmd.Flags().DurationVar(&t.interval, "interval", 5*time.Second, "time between two samples")
	cmd.Flags().StringVar(&t.by, "by", "", "sum up the last table by `machine`, user, program or account")
	cmd.Flags().BoolVar(&t.once, "once", false, "show the activity of one interval and exit")
	return output.PrintsJSONLines[activity](cmd, "interval")
}

// runTop shows the activity of each interval until ctx ends, which is no error.
func runTop(ctx context.Context, a *admin.Options, t *top, w, errs io.Writer) error {
	last, err := takeSample(ctx, a)
	if err != nil {
		return err
	}
	tick := time.NewTicker(t.interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		next, err := takeSample(ctx, a)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && t.once {
			return err
		}
		if err != nil { // show the error and go on, because the cluster may come back
			if err := output.Printf(errs, "%s: %v\n", time.Now().Format(time.TimeOnly), err); err != nil {
				return err
			}
			continue
		}
		if err := t.show(w, compare(last, next)); err != nil || t.once {
			return err
		}
		last = next
	}
}

// sample holds the counters of all nodes and mounts at one time.
type sample struct {
	at     time.Time
	status *fs.Status // see survey.BestStatus
	nodes  []diagnosis.NodeAnswer
}

func takeSample(ctx context.Context, a *admin.Options) (l *sample, err error) {
	err = a.Connect(ctx, func(ctx context.Context, c *metarpc.Client) error {
		s, err := c.Status(ctx)
		if err != nil {
			return err
		}
		l = &sample{at: time.Now(), nodes: survey.AskMembers(ctx, c, s)}
		l.status = survey.BestStatus(s, l.nodes)
		return nil
	})
	return l, err
}

// activity is what happened between two samples. All rates are per second.
type activity struct {
	At        time.Time
	Seconds   float64
	Cluster   string
	Quorum    bool
	Leader    fs.NodeID
	Nodes     []rate
	Mounts    []rate
	Consumers []manage.Consumer
}

// rate is the activity of one node or mount.
type rate struct {
	Name       string       // name of a node, or path of a mount
	Host       string       // only for mounts
	Session    fs.SessionID // only for mounts
	Known      bool         // both samples contain its counters; otherwise the rates are 0
	Ops        float64
	Errors     float64
	MeanMillis float64 // mean duration of an operation; 0 if there was none
	InFlight   uint64
	Read       float64 // bytes
	Written    float64
}

// compare returns the activity between two samples.
func compare(last, next *sample) *activity {
	seconds := next.at.Sub(last.at).Seconds()
	f := &activity{At: next.at, Seconds: seconds, Cluster: next.status.Cluster, Quorum: next.status.Quorum,
		Leader: next.status.Leader, Consumers: manage.Consumers(next.status)}
	for i := range next.nodes {
		n := &next.nodes[i]
		r := rate{Name: string(n.ID)}
		before := slices.IndexFunc(last.nodes, func(l diagnosis.NodeAnswer) bool { return l.ID == n.ID && l.Err == nil })
		if n.Err == nil && before >= 0 {
			r.between(&last.nodes[before].Status.Activity, &n.Status.Activity, seconds)
		}
		f.Nodes = append(f.Nodes, r)
	}
	for i := range next.status.Sessions {
		m := &next.status.Sessions[i]
		r := rate{Name: m.Mount.Path, Host: m.Mount.Host, Session: m.ID}
		// A new leader has no counters of the mount yet. Compared with zero, everything that the
		// mount has ever done would count as done in this interval.
		before := slices.IndexFunc(last.status.Sessions, func(l fs.SessionStatus) bool {
			return l.ID == m.ID && l.IdleMillis >= 0 && l.Activity != fs.Activity{}
		})
		if m.IdleMillis >= 0 && before >= 0 {
			r.between(&last.status.Sessions[before].Activity, &m.Activity, seconds)
		}
		f.Mounts = append(f.Mounts, r)
	}
	return f
}

// between sets the rates from two values of the counters. It does nothing if the counters have
// restarted in between.
func (r *rate) between(a, b *fs.Activity, seconds float64) {
	d, ok := b.Since(*a)
	if !ok || seconds <= 0 {
		return
	}
	r.Known, r.InFlight = true, d.InFlight
	r.Ops, r.Errors = float64(d.Ops)/seconds, float64(d.Errors)/seconds
	r.Read, r.Written = float64(d.ReadBytes)/seconds, float64(d.WriteBytes)/seconds
	if d.Ops > 0 {
		r.MeanMillis = float64(d.BusyNanos) / float64(d.Ops) / 1e6
	}
}

func (t *top) show(w io.Writer, f *activity) error {
	if t.asJSON {
		return output.WriteJSONLine(w, f)
	}
	out := &strings.Builder{}
	if t.clear {
		out.WriteString("\x1b[H\x1b[2J")
	}
	quorum := ""
	if !f.Quorum {
		quorum = "   NO QUORUM"
	}
	output.Printf(out, "cluster %s%s   leader %s   %s, over %.1fs\n\n",
		f.Cluster, quorum, leaderName(f.Leader), f.At.Format(time.TimeOnly), f.Seconds)
	columns := tabwriter.NewWriter(out, 0, 0, 3, ' ', tabwriter.AlignRight)
	fmt.Fprintln(columns, "NODE\tOPS/S\tERRORS/S\tMEAN\tIN FLIGHT\tREAD/S\tWRITTEN/S\t")
	for i := range f.Nodes {
		output.Printf(columns, "%s%s\n", f.Nodes[i].Name, output.Verbatim(f.Nodes[i].cells()))
	}
	if len(f.Mounts) > 0 {
		fmt.Fprintln(columns, "\t\t\t\t\t\t\t\nMOUNT\tOPS/S\tERRORS/S\tMEAN\tIN FLIGHT\tREAD/S\tWRITTEN/S\t")
	}
	for i := range f.Mounts {
		output.Printf(columns, "%s:%s%s\n", f.Mounts[i].Host, f.Mounts[i].Name, output.Verbatim(f.Mounts[i].cells()))
	}
	_ = columns.Flush() // a strings.Builder does not fail
	out.WriteByte('\n')
	writeConsumers(out, f.Consumers, t.by)
	return output.Write(w, out.String())
}

func (r *rate) cells() string {
	if !r.Known {
		return "\t-\t-\t-\t-\t-\t-\t"
	}
	return fmt.Sprintf("\t%.1f\t%.1f\t%.2f ms\t%d\t%s\t%s\t", r.Ops, r.Errors, r.MeanMillis, r.InFlight,
		humanize.IBytes(uint64(r.Read)), humanize.IBytes(uint64(r.Written)))
}
