package protect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/fsck"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

const recoverLong = `For a cluster that has lost most of its voters for good, so that nothing can be changed any more. The
command asks the members that are left, and finds the one with the newest metadata. It says since when
changes are missing if the cluster continues from there, and changes nothing.

With --accept-loss the cluster does continue from there: the other members that are left copy the
metadata of that one, and then all files are checked as with "dfs fsck". Mounts go on working.

Never do that while the lost nodes may still run somewhere, only cut off from this machine. As soon
as they reach the others, they join them, too, and what only they knew is not visible any more. They
keep their old metadata in DIR/meta/before-… in their data directory, and file data that only it lists.

Name the nodes that are left with --addr. The exit code is 0 if the cluster works again and all
files can be read.`

// recoverTimeout is how long the nodes may take to start again and copy the metadata.
const recoverTimeout = 5 * time.Minute

var errNotRecovered = errors.New("the cluster was not recovered")

// RecoverCommand returns the command "dfs recover".
func RecoverCommand(a *admin.Options) *cobra.Command {
	accept := false
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Continue after most voters were lost for good",
		Long:  recoverLong,
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd.Context(), func(c *metarpc.Client, credentials *pki.Credentials) error {
				ctx, out := cmd.Context(), output.Prose(cmd)
				s, err := survey.CurrentStatus(ctx, c)
				if err != nil {
					return err
				}
				plan := planRecovery(askRaft(ctx, c, s))
				if _, err := io.WriteString(out, plan.text); err != nil {
					return err
				}
				report := plan.report()
				if plan.from == nil {
					return output.Show(cmd, report, nil)
				}
				if !accept {
					return output.Showf(cmd, report, "\nNothing was changed. To continue like this, add --accept-loss.\n")
				}
				if err := plan.carryOut(ctx, c, out); err != nil {
					return err
				}
				r, err := checkFiles(ctx, a, c, credentials, false, cmd.ErrOrStderr())
				if err != nil {
					return err
				}
				report.Recovered, report.Check = true, r
				return errors.Join(output.Show(cmd, report, func(w io.Writer) error { return writeReport(w, r) }), unreadable(r))
			})
		},
	}
	cmd.Flags().BoolVar(&accept, "accept-loss", false, "continue without the lost nodes, and without what only they knew")
	return output.PrintsJSON[recoveryReport](cmd)
}

// survivor is a member, with its view of Raft. Raft is nil if the member does not respond, and that of
// another node if the member has no metadata.
type survivor struct {
	fs.NodeStatus
	Raft *fs.RaftStatus
}

// askRaft asks all members for their view of Raft at the same time.
func askRaft(ctx context.Context, c *metarpc.Client, s *fs.Status) []survivor {
	ctx, cancel := survey.Half(ctx)
	defer cancel()
	var list []survivor
	for i := range s.Nodes {
		if s.Nodes[i].Metadata {
			list = append(list, survivor{NodeStatus: s.Nodes[i]})
		}
	}
	var requests sync.WaitGroup
	for i := range list {
		requests.Go(func() {
			if r, err := c.Admin(list[i].Addr).Raft(ctx); err == nil {
				list[i].Raft = r
			}
		})
	}
	requests.Wait()
	return list
}

// recovery is the way in which a cluster can continue with the members that respond.
type recovery struct {
	text string
	from *survivor // has the newest metadata; nil if there is nothing to recover, or no way
	left []survivor
	lost []fs.NodeID
}

// recoveryReport is the result of "dfs recover".
type recoveryReport struct {
	Left, Lost   []fs.NodeID
	From         fs.NodeID // empty if there is nothing to recover, or no way
	MissingSince fs.Time   // the time of the last entry of its log; 0: unknown
	Recovered    bool
	Check        *fsck.Report `json:",omitempty"`
}

func (p *recovery) report() recoveryReport {
	r := recoveryReport{Lost: p.lost}
	for _, m := range p.left {
		r.Left = append(r.Left, m.ID)
	}
	if p.from != nil {
		r.From, r.MissingSince = p.from.ID, p.from.Raft.LastTime
	}
	return r
}

func planRecovery(members []survivor) *recovery {
	p := &recovery{}
	var lost, present []string
	voters, alive := 0, 0
	var copies []string // voters that respond, but vote only together with all others
	for _, m := range members {
		if m.Voter {
			voters++
		}
		// It has no log, or another node responds for it; it joins by itself.
		if m.VoteLost || m.Raft != nil && m.Raft.Node != m.ID {
			p.lost, lost = append(p.lost, m.ID), append(lost, string(m.ID)+" (has lost its metadata)")
			continue
		}
		if m.Raft == nil {
			p.lost, lost = append(p.lost, m.ID), append(lost, string(m.ID))
			continue
		}
		p.left, present = append(p.left, m), append(present, string(m.ID))
		if m.Voter {
			alive++
		}
		if m.Voter && m.Raft.Restored {
			copies = append(copies, string(m.ID))
		}
	}
	switch {
	case alive == voters && alive > 0, alive-len(copies) > voters/2:
		p.text = fmt.Sprintf("%d of %d voters answer, which is a majority: there is nothing to recover. "+
			"\"dfs status\" shows the cluster.\n", alive, voters)
		return p
	case len(p.left) == 0:
		p.text = "No member answers. Start the nodes that are left, and name them with --addr.\n"
		return p
	}
	best := slices.MaxFunc(p.left, func(a, b survivor) int { return a.Raft.End().Compare(b.Raft.End()) })
	p.from = &best
	out := &strings.Builder{}
	without := ""
	if len(copies) > 0 {
		without = fmt.Sprintf(" without those that run on a copy of their data\ndirectory, which may be old (%s)",
			strings.Join(copies, ", "))
	}
	output.Printf(out, "%d of %d voters answer, which is no majority%s. These members are missing: %s.\n\n",
		alive, voters, output.Verbatim(without), strings.Join(lost, ", "))
	output.Printf(out, "If you can start them with the data that they had, do that, and stop here: then nothing is lost.\n\n")
	output.Printf(out, "Otherwise the cluster can continue from node %s. Of the nodes that answer (%s), "+
		"it has the newest\nmetadata: up to log entry %d of term %d.\n",
		best.ID, strings.Join(present, ", "), best.Raft.Last, best.Raft.LastTerm)
	fmt.Fprintln(out, diagnosis.MissingSince(best.Raft.LastTime, time.Now()))
	output.Printf(out, "Also missing: files whose data is on no node that is left, or was moved since: "+
		"\"dfs fsck\" lists these.\n")
	p.text = out.String()
	return p
}

// carryOut makes the chosen node the only voter, and waits until the other members that are left have
// joined it.
func (p *recovery) carryOut(ctx context.Context, c *metarpc.Client, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	if err := c.Recover(ctx, p.from.Addr, p.from.Raft.End()); err != nil {
		return err
	}
	if err := output.Printf(out, "\nNode %s starts again as the only voter.\n", p.from.ID); err != nil {
		return err
	}
	missing := []string{string(p.from.ID)}
	for len(missing) > 0 {
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return fmt.Errorf("%w within %s: %s not ready; see the logs of these nodes, and \"dfs doctor\"",
				errNotRecovered, recoverTimeout, strings.Join(missing, ", "))
		}
		if r, err := c.Admin(p.from.Addr).Raft(ctx); err == nil && r.Quorum {
			missing = p.notJoined(r)
		}
	}
	return output.Printf(out, "The cluster works again, with these members: %s. If the lost nodes come back, "+
		"they join it as\nnew members. Remove those that will not, because writes may need copies on them:\n"+
		"   dfs node remove NODE --force\n\n", p.names())
}

// votersMin is how many members vote soon, if there are so many.
const votersMin = 3

// notJoined returns the members that were left, but have not joined the recovered cluster yet, or do not
// vote yet although too few others do.
func (p *recovery) notJoined(r *fs.RaftStatus) []string {
	voters := map[fs.NodeID]bool{}
	for _, s := range r.Servers {
		voters[s.ID] = s.Voter
	}
	enough := len(slices.DeleteFunc(slices.Clone(r.Servers),
		func(s fs.RaftServer) bool { return !s.Voter })) >= min(len(p.left), votersMin)
	var missing []string
	for _, m := range p.left {
		if votes, joined := voters[m.ID]; !joined || !votes && !enough {
			missing = append(missing, string(m.ID))
		}
	}
	return missing
}

func (p *recovery) names() string {
	var names []string
	for _, m := range p.left {
		names = append(names, string(m.ID))
	}
	return strings.Join(names, ", ")
}

// unreadable returns admin.ErrFindings if some files cannot be read completely. Copies that are still missing
// are normal after a recovery.
func unreadable(r *fsck.Report) error {
	if r.Lost+r.OnlyOnSilentNodes == 0 && len(r.Metadata.Faults) == 0 {
		return nil
	}
	return admin.ErrFindings
}
