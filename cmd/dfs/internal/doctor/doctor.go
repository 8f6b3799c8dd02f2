// Package doctor has the commands that look for problems and collect information for bug reports.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const doctorLong = `Checks the cluster and this machine. For each problem it prints the cause and what to do. It changes
nothing. The exit code is 0 if there are no problems and 1 otherwise. What is not known yet counts as a
problem. What an operator has accepted ("dfs accept") does not.

In the cluster it checks the quorum, redundancy, nodes that are dead or behind, full disks and
quotas, missing and damaged replicas, different versions and clocks, mounts that do not answer or have
lost unsynced changes, and traffic without TLS.

On this machine it checks /dev/fuse, the limit for open files, dead mounts, mounts whose certificate
is revoked or has expired, and the filesystem of a node's data directory. Notes at the end say what the
mounts here lack, because of the kernel or without root. They are not problems.

Advice is no problem either, and neither the exit code nor --json has it. It names what a cluster in
service may lack: chosen names, backups, zones, a policy for different classes of disks, and on this
machine allow_other and metrics that other machines can read. There is none for a cluster on
loopback, while a node is down, or beside a critical problem. The whole list is in
` + productionPage + "."

// Command returns the command "dfs doctor".
func Command(a *admin.Options) *cobra.Command {
	dir := ""
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Find problems of the cluster and this machine, and say what to do",
		Long:  doctorLong,
		Args:  cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			x, err := examine(cmd.Context(), a, dir)
			if err != nil {
				return err
			}
			list := diagnose(x)
			err = output.Show(cmd, list, func(w io.Writer) error { return writeFindings(w, x, list) })
			if err == nil && len(list) > 0 {
				err = fmt.Errorf("%w: %s", admin.ErrFindings, printable.Plural(len(list), "finding"))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&dir, "dir", config.DefaultDir(), "data directory of the node on this machine, if there is one")
	return output.PrintsJSON[[]diagnosis.Finding](cmd)
}

// examine examines this machine and asks every node for its status.
func examine(ctx context.Context, a *admin.Options, dir string) (*examination, error) {
	m, err := examineMachine(dir)
	if err != nil {
		return nil, err
	}
	x := &examination{Examination: diagnosis.Examination{Insecure: a.Insecure}, Machine: m, Reports: readMountReports(m.Mounts)}
	x.Unreachable = a.Connect(ctx, func(ctx context.Context, c *metarpc.Client) error {
		s, err := c.Status(ctx)
		if err != nil {
			return err
		}
		x.Examination = *survey.Examine(ctx, c, s, a.Insecure)
		if x.Status.Quorum {
			x.Down, x.Uncounted = survey.AskDown(ctx, c, x.Status)
			err = x.ReadQuotas(diagnosis.QuotasOf(ctx, c))
			x.KnowsPolicies = err == nil
		}
		return err
	})
	if x.Status != nil {
		x.Unreachable = nil // an error while closing the connection says nothing about the cluster
	}
	if errors.Is(x.Unreachable, config.ErrUsage) {
		return nil, x.Unreachable
	}
	if errors.Is(x.Unreachable, fs.ErrNotExist) && a.Lacks(a.ReportRole()) && !a.Lacks(pki.RoleMount) {
		// The usual error would ask for an admin's certificate, which this machine should not have.
		x.MountsOnly, x.Unreachable = true, fmt.Errorf(`%w: the certificate in %s is only for files, so only this machine `+
			`was examined; for the cluster, run "dfs doctor" on a node or on the operator's machine`, fs.ErrPermission, a.TLS.Dir)
	}
	return x, nil
}

func writeFindings(w io.Writer, x *examination, list []diagnosis.Finding) error {
	out := &strings.Builder{}
	for i := range list {
		out.WriteString(list[i].String())
	}
	if len(list) == 0 {
		output.Printf(out, "no problems found on this machine and in cluster %s with %s\n",
			x.Status.Cluster, printable.Plural(len(x.Nodes), "node"))
	}
	for _, f := range x.Accepted() {
		output.Printf(out, "accepted: %s\n", f.Cause)
	}
	return output.Write(w, out.String()+limitNotes(x)+adviceText(x, list))
}
