package inspect

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// RaftCommand returns the command "dfs raft".
func RaftCommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "raft",
		Short: "Show how the nodes replicate the metadata",
	}, raftStatusCommand(a))
}

func raftStatusCommand(a *admin.Options) *cobra.Command {
	return admin.ReportCommand(a, &cobra.Command{
		Use:   "status",
		Short: "Show Raft's term, leader and log, and how far each node is",
		Long: `Shows the state of Raft according to the node that answers. Only the leader knows how far the logs
of the other nodes are and when they last answered. If another node answers (see --addr), these
columns are question marks.`,
		Args: cli.Args(cobra.NoArgs),
	}, writeRaft, func(ctx context.Context, c *metarpc.Client, _ []string) (*fs.RaftStatus, error) {
		return c.Raft(ctx)
	})
}

func writeRaft(w io.Writer, s *fs.RaftStatus) error {
	out := &strings.Builder{}
	output.WriteNoQuorum(out, s.Quorum, s.Node)
	output.Printf(out, "node %s is %s in term %d; leader %s%s\n", s.Node, s.State, s.Term, leaderName(s.Leader), contact(s))
	output.Printf(out, "log entries %d to %d (term %s), committed %d, applied %d, snapshot up to %d\n\n",
		s.First, s.Last, output.NumberOrUnknown(s.LastTerm), s.Commit, s.Applied, s.Snapshot)
	t := output.NewTable(out, "NODE\tADDRESS\tROLE\tLAST ENTRY\tBEHIND\tAPPLIED\tLAST CONTACT")
	for _, m := range s.Servers {
		role := "learner"
		switch {
		case m.ID == s.Leader:
			role = "leader"
		case m.Voter:
			role = "voter"
		}
		behind := "?"
		if m.Last > 0 {
			behind = fmt.Sprint(s.Last - min(m.Last, s.Last))
		}
		output.Printf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			m.ID, m.Addr, role, output.NumberOrUnknown(m.Last), behind, output.NumberOrUnknown(m.Applied), ago(m.ContactMillis))
	}
	_ = t.Flush() // a strings.Builder does not fail
	return output.Write(w, out.String())
}

func contact(s *fs.RaftStatus) string {
	if s.Leader == s.Node || s.Leader == "" {
		return ""
	}
	return ", last contact " + ago(s.ContactMillis)
}

func ago(millis int64) string {
	switch {
	case millis < 0:
		return "?"
	case millis == 0:
		return "now"
	}
	return fmt.Sprintf("%.1fs ago", float64(millis)/1000)
}
