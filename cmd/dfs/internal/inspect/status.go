// Package inspect has the commands that show what a cluster is doing.
package inspect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/mounts"
	"dfs/cmd/dfs/internal/nodes"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/space"
)

// StatusCommand returns the command "dfs status".
func StatusCommand(a *admin.Options) *cobra.Command {
	var ready bool
	cmd := admin.ReportCommand(a, &cobra.Command{
		Use:   "status",
		Short: "Show the cluster on one screen: problems, nodes, mounts, blobs, snapshots",
		Long: `Shows the cluster according to the node that the first line names after "seen by". Problems follow
in the next lines, the worst first. Without a majority the first line says NO QUORUM, and the rest
is the last state that the node knows.`,
		Args: cli.NoArgs,
	}, writeStatus, func(ctx context.Context, c *metarpc.Client, _ []string) (*statusReport, error) {
		s, err := c.Status(ctx)
		if err != nil {
			return nil, err
		}
		r := &statusReport{Status: *s, CatchingUp: s.CatchingUp()}
		if ready {
			return r, diagnosis.Ready(s)
		}
		asking, cancel := context.WithTimeout(ctx, examineMax)
		defer cancel()
		x := survey.Examine(asking, c, s, a.Insecure)
		if x.Status.Quorum {
			// Only the leader lists quotas. If it fails now, the rest of the status matters all the more.
			ctx, cancel := survey.Half(ctx)
			defer cancel()
			_ = x.ReadQuotas(diagnosis.QuotasOf(ctx, c))
		}
		r.rootReplicas = diagnosis.PolicyAt(x.Policies, "/").Replicas
		r.Relocation, r.FullQuotas, r.Findings = x.Status.Relocation, x.FullQuotas, x.Findings()
		return r, nil
	})
	cmd.Flags().BoolVar(&ready, "ready", false,
		"for probes: ask one node only, and exit with 1 unless it reaches a leader and has opened its disks")
	return cmd
}

// examineMax bounds the wait for a node that hangs. survey.AskMembers takes half of it.
const examineMax = 6 * time.Second

// statusReport is what "dfs status" shows.
type statusReport struct {
	fs.Status
	FullQuotas []fs.Quota          // see diagnosis.FullQuotas; empty without a leader
	Findings   []diagnosis.Finding `json:",omitempty"`
	CatchingUp bool                `json:",omitempty"` // see fs.Status.CatchingUp

	rootReplicas int // of the root's policy, or 0
}

// writeStatus prints r as text.
func writeStatus(w io.Writer, r *statusReport) error {
	out, s := &strings.Builder{}, &r.Status
	writeHead(out, r)
	fmt.Fprintln(out)
	writeNodes(out, s)
	if s.Cluster == "" || s.CatchingUp() {
		output.Printf(out, "\nnode %s does not know the files, mounts and snapshots yet\n", s.Node)
		return output.Write(w, out.String())
	}
	writeMaintenance(out, s)
	writeSessions(out, s.Sessions)
	writeBlobs(out, s, cmp.Or(r.rootReplicas, s.Replicas))
	writeSnapshotsStatus(out, s)
	writeMirrorStatus(out, s)
	writeBackups(out, s)
	writeDeletions(out, s)
	out.WriteString(nodes.DescribeRepair(s))
	return output.Write(w, out.String())
}

func writeHead(out *strings.Builder, r *statusReport) {
	s := &r.Status
	if s.Cluster == "" {
		output.Printf(out, "node %s belongs to no cluster yet; \"dfs doctor\" also asks the other nodes that it knows\n", s.Node)
		return
	}
	quorum := "quorum ok"
	if !s.Quorum {
		quorum = "NO QUORUM"
	}
	output.Printf(out, "cluster %s   %s   leader %s (term %d)   seen by %s\n",
		s.Cluster, quorum, leaderName(s.Leader), s.Term, s.Node)
	writeAlarms(out, r.Findings)
}

// alarmsShown limits the alarms so that the status fits on one screen. "dfs doctor" shows all of
// them.
const alarmsShown = 6

func writeAlarms(out *strings.Builder, list []diagnosis.Finding) {
	for _, a := range list[:min(len(list), alarmsShown)] {
		output.Printf(out, "! %s\n", printable.Line(a.Cause))
	}
	switch more := len(list) - alarmsShown; {
	case more > 0:
		output.Printf(out, "! … and %d more; \"dfs doctor\" lists all problems, and what to do\n", more)
	case len(list) > 0:
		output.Printf(out, "  \"dfs doctor\" says what to do\n")
	}
}

func leaderName(id fs.NodeID) string { return cmp.Or(string(id), "none") }

func writeNodes(out *strings.Builder, s *fs.Status) {
	t := output.NewTable(out, "NODE\tADDRESS\tZONE\tROLE\tSTATE\tAPPLIED\tFREE\tSIZE\tCPU\tMEM\tIN FLIGHT\tVERSION")
	for _, n := range s.Nodes {
		applied := "?"
		switch {
		case n.Applied > 0:
			applied = fmt.Sprint(n.Applied)
		case !n.Metadata:
			applied = "-"
		}
		output.Printf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%.0f%%\t%.0f%%\t%d\t%s\n",
			n.ID, n.Addr, output.Dash(n.Zone), nodes.Role(s, &n),
			nodes.NodeState(&n), applied, humanize.IBytes(n.Load.DiskFreeBytes), humanize.IBytes(n.Load.DiskTotalBytes),
			100*n.Load.CPU, 100*n.Load.Memory, n.Load.InFlight, output.Dash(n.Version))
	}
	_ = t.Flush() // a strings.Builder does not fail
	writeClasses(out, s)
}

// writeClasses prints the space of each class of disks, if the working nodes have several.
func writeClasses(out *strings.Builder, s *fs.Status) {
	sums := map[string]fs.ClassSpace{}
	for _, n := range s.Nodes {
		for _, c := range n.Load.Classes.List() {
			if sum := sums[c.Class]; n.Member && space.Of(&n.NodeInfo).Serves {
				sums[c.Class] = fs.ClassSpace{TotalBytes: sum.TotalBytes + c.TotalBytes, FreeBytes: sum.FreeBytes + c.FreeBytes}
			}
		}
	}
	if len(sums) < 2 {
		return
	}
	for _, class := range slices.Sorted(maps.Keys(sums)) {
		output.Printf(out, "disks of class %s: %s free of %s\n", class, humanize.IBytes(sums[class].FreeBytes),
			humanize.IBytes(sums[class].TotalBytes))
	}
}

// writeMaintenance also names nodes that are back, because their next failure would raise no alarm.
func writeMaintenance(out *strings.Builder, s *fs.Status) {
	nodesUntil := map[fs.Time][]string{} // one line for a whole rack
	for _, n := range s.Nodes {
		if id := string(n.ID); n.Member && s.Standing.Accepts(fs.NameMaintenance, id, s.Time) {
			until := s.Standing[s.Standing.Find(fs.HistoryAccepted, fs.NameMaintenance, id)].Until
			nodesUntil[until] = append(nodesUntil[until], id)
		}
	}
	for _, until := range slices.Sorted(maps.Keys(nodesUntil)) {
		output.Printf(out, "under maintenance until %s: %s\n",
			until.Std().Local().Format(time.DateTime), strings.Join(nodesUntil[until], ", "))
	}
}

// mountsShown limits the mounts so that the status fits on one screen. "dfs mount ls" lists all of
// them.
const mountsShown = 8

func writeSessions(out *strings.Builder, sessions []fs.SessionStatus) {
	if len(sessions) == 0 {
		return
	}
	fmt.Fprintln(out)
	t := output.NewTable(out, "MOUNT\tHOST\tSESSION\tSINCE\tOPEN FILES\tLAST CONTACT")
	for i := range sessions[:min(len(sessions), mountsShown)] {
		mounts.WriteSession(t, &sessions[i])
	}
	_ = t.Flush() // a strings.Builder does not fail
	if more := len(sessions) - mountsShown; more > 0 {
		output.Printf(out, "… and %d more, see \"dfs mount ls\"\n", more)
	}
}

func writeBlobs(out *strings.Builder, s *fs.Status, replicas int) {
	b := s.Blobs
	output.Printf(out, "\n%s; %s of %s, %s of it in files; %s, at least %s\n",
		printable.Plural(s.Inodes, "inode"), printable.Plural(b.Count, "blob"), humanize.IBytes(b.Bytes),
		humanize.IBytes(b.LiveBytes-s.Snapshots.Bytes), printable.Plural(replicas, "replica"), minReplicas(s))
	if b.CodedBytes > 0 {
		output.Printf(out, "%s are erasure-coded instead of replicated\n", humanize.IBytes(b.CodedBytes))
	}
	output.Printf(out, "%s replicas; %s garbage and will be deleted; log applied to %d of %d; feature level %d",
		printable.Agree(b.UnderReplicated, "blob lacks", "blobs lack"), printable.Agree(b.Garbage, "is", "are"),
		s.Applied, s.Commit, s.Level)
	if len(s.LevelHeldBy) > 0 {
		output.Printf(out, ", held by %s", strings.ReplaceAll(nodeList(s.LevelHeldBy), ",", ", "))
	}
	fmt.Fprintln(out)
}

func writeMirrorStatus(out *strings.Builder, s *fs.Status) {
	m := &s.Mirror
	if !m.Active() {
		return
	}
	output.Printf(out, "read-only mirror of %q in cluster %s: ", m.Path, m.Source)
	switch lag := m.Lag(s.Time).Round(time.Second); {
	case m.Moment == 0:
		output.Printf(out, "in its first round for %v\n", lag)
	case m.Applying:
		output.Printf(out, "%v behind; a round is changing the files\n", lag)
	default:
		output.Printf(out, "%v behind\n", lag)
	}
}

func writeBackups(out *strings.Builder, s *fs.Status) {
	for _, b := range s.Backups {
		output.Printf(out, "last good backup to %s: ", b.Place)
		if b.Complete {
			output.Printf(out, "%s, %v ago", b.Time.Std().Format(time.DateTime), time.Duration(s.Time-b.Time).Round(time.Second))
		} else {
			out.WriteString("none known")
		}
		if b.Every > 0 {
			output.Printf(out, "; due every %v", b.Every)
		}
		if b.CheckBackups > 0 {
			output.Printf(out, "; checks all stored data in %s", checkPass(b))
		}
		out.WriteString("\n")
	}
}

// checkPass says how long it takes until the backups to a place have checked all its data.
func checkPass(b fs.BackupStatus) string {
	backups := printable.Plural(int(b.CheckBackups), "backup")
	days := math.Ceil(float64(b.CheckBackups) * b.Every.Hours() / 24)
	if b.Every == 0 || b.CheckBackups == 1 {
		return backups
	}
	return fmt.Sprintf("%s (%s)", backups, printable.Plural(int(days), "day"))
}

// writeSnapshotsStatus counts the snapshots, and names the last ones that the cluster has removed.
func writeSnapshotsStatus(out *strings.Builder, s *fs.Status) {
	if n := &s.Snapshots; n.Manual+n.Automatic > 0 {
		output.Printf(out, "%d manual and %d automatic snapshots keep %s of changed and deleted files\n",
			n.Manual, n.Automatic, humanize.IBytes(n.Bytes))
		if n.Held > 0 {
			output.Printf(out, "held until \"dfs snapshot release\": %d of them\n", n.Held)
		}
	}
	for _, early := range []bool{false, true} {
		list := slices.DeleteFunc(slices.Clone(s.Snapshots.Expired), func(e fs.ExpiredSnapshot) bool { return e.Early != early })
		if len(list) == 0 {
			continue
		}
		last, how := list[len(list)-1], "removed"
		if early {
			how = "removed EARLY"
		}
		output.Printf(out, "snapshot %s was %s at %s, because %s",
			last.Name, how, last.Time.Std().Format(time.DateTime), last.Reason)
		if early && len(list) > 1 {
			output.Printf(out, "; --json lists %d before it", len(list)-1)
		}
		fmt.Fprintln(out)
	}
}

// writeDeletions says what the responding node has deleted by itself.
func writeDeletions(out *strings.Builder, s *fs.Status) {
	if u := &s.Upkeep; u.Collected+u.Dropped > 0 {
		output.Printf(out, "since its start, %s has deleted %d blobs that nothing uses, "+
			"and %d copies that it does not need to keep\n", s.Node, u.Collected, u.Dropped)
	}
}

// minReplicas returns how many copies fsync waits for, and how many it should wait for if that
// differs.
func minReplicas(s *fs.Status) string {
	if s.MinReplicas == s.MinReplicasWanted {
		return fmt.Sprint(s.MinReplicas)
	}
	return fmt.Sprintf("%d (wanted: %d)", s.MinReplicas, s.MinReplicasWanted)
}
