// Package mounts has the commands that list, upgrade, sync, trace, limit and end mounts, and that
// put their saved files back.
package mounts

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// Command returns the command "dfs mount".
func Command(a *admin.Options) *cobra.Command {
	cmd := admin.ParentCommand(&cobra.Command{
		Use:   "mount",
		Short: "List and upgrade the mounts, or end the session of one",
		Long:  "Lists the mounts of the cluster, and upgrades those of this machine. To mount the filesystem use dfsmount.",
	}, mountLsCommand(a), mountUpgradeCommand(a), endCommand(a))
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		isPath := func(arg string) bool { return strings.Contains(arg, "/") }
		if len(args) > 0 && (areAddresses(args[0]) || isPath(args[0])) {
			return admin.UsageError("the program dfsmount mounts the filesystem; run: dfsmount %s [OPTIONS]",
				strings.Join(args, " "))
		}
		err := cli.NoArgs(cmd, args)
		if slices.ContainsFunc(args, isPath) { // the first word may be the name of a node
			err = fmt.Errorf("%w; to mount the filesystem, use dfsmount", err)
		}
		return err
	}
	return cmd
}

func mountLsCommand(a *admin.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List the mounts with their open files, leases and last contact",
		Long: `Lists the mounts of the cluster. Only the leader knows their open files, leases and last contact.
Without a leader these columns are question marks, and the list shows the mounts that the answering
node knows from the log.

In the column LEASES, "asked back" counts leases that the leader has revoked and the mount has not
released yet. A mount that is "away" has been silent for longer than its session timeout. It keeps its
work for 24 hours, unless another mount changes that.`,
		Args: cli.Args(cobra.NoArgs),
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, _ []string) error {
			s, err := survey.CurrentStatus(ctx, c)
			if err != nil {
				return err
			}
			return output.Show(cmd, s.Sessions, func(w io.Writer) error { return writeMountList(w, s) })
		}),
	}
	return output.PrintsJSON[[]fs.SessionStatus](cmd)
}

func writeMountList(w io.Writer, s *fs.Status) error {
	out := &strings.Builder{}
	output.WriteNoQuorum(out, s.Quorum, s.Node)
	t := output.NewTable(out, "MOUNT\tHOST\tSESSION\tSINCE\tOPEN FILES\tLAST CONTACT\tLEASES\tVERSION")
	for i := range s.Sessions {
		WriteSession(t, &s.Sessions[i], leases(&s.Sessions[i]), output.Dash(s.Sessions[i].Mount.Version))
	}
	_ = t.Flush() // a strings.Builder does not fail
	return output.Write(w, out.String())
}

// WriteSession writes the line of a mount. Values that only the leader knows are question marks
// elsewhere.
func WriteSession(t io.Writer, m *fs.SessionStatus, more ...string) {
	openFiles, contact := "?", "?"
	if m.IdleMillis >= 0 {
		openFiles, contact = fmt.Sprint(m.Pins), fmt.Sprintf("%.1fs ago", float64(m.IdleMillis)/1000)
	}
	if m.Away {
		contact = fmt.Sprint("away for ", (time.Duration(m.IdleMillis) * time.Millisecond).Round(time.Second))
	}
	cells := append([]string{m.Mount.Path, fmt.Sprintf("%s, pid %d", m.Mount.Host, m.Mount.PID), fmt.Sprint(m.ID),
		m.Mount.Opened.Std().Format("2006-01-02 15:04:05"), openFiles, contact}, more...)
	output.Printf(t, "%s\n", output.Cells(cells...))
}

// leases returns the number of a mount's leases. If the leader has revoked some of them and the
// mount has not released them yet, it adds their number, the time since then, and whether the mount
// is flushing data.
func leases(m *fs.SessionStatus) string {
	switch {
	case m.IdleMillis < 0:
		return "?"
	case m.Recalls > 0:
		text := fmt.Sprintf("%d, %d asked back", m.Leases, m.Recalls)
		if m.RecallMillis > 0 { // leaders of older versions do not report it
			text += fmt.Sprintf(" %.1fs ago", float64(m.RecallMillis)/1000)
		}
		if m.Flushing {
			text += ", flushing"
		}
		return text
	}
	return fmt.Sprint(m.Leases)
}
