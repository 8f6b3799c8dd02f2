package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

func (a *admin) mountCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "mount",
		Short: "List and upgrade the mounts",
		Long:  "Lists the mounts of the cluster, and upgrades those of this machine. To mount the filesystem use dfsmount.",
	}, a.mountLsCommand(), a.mountUpgradeCommand())
}

func (a *admin) mountLsCommand() *cobra.Command {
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
		RunE: a.run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, _ []string) error {
			s, err := leaderStatus(ctx, c)
			if err != nil {
				return err
			}
			return show(cmd, s.Sessions, func(w io.Writer) error { return writeMountList(w, s) })
		}),
	}
	return withJSON(cmd)
}

func writeMountList(w io.Writer, s *fs.Status) error {
	out := &strings.Builder{}
	writeNoQuorum(out, s.Quorum, s.Node)
	t := newTable(out, "MOUNT\tHOST\tSESSION\tSINCE\tOPEN FILES\tLAST CONTACT\tLEASES\tVERSION")
	for i := range s.Sessions {
		writeSession(t, &s.Sessions[i], leases(&s.Sessions[i]), dash(s.Sessions[i].Mount.Version))
	}
	_ = t.Flush() // a strings.Builder does not fail
	return printf(w, "%s", out)
}

// writeSession writes the line of a mount. Values that only the leader knows are question marks
// elsewhere.
func writeSession(t io.Writer, m *fs.SessionStatus, more ...string) {
	openFiles, contact := "?", "?"
	if m.IdleMillis >= 0 {
		openFiles, contact = fmt.Sprint(m.Pins), fmt.Sprintf("%.1fs ago", float64(m.IdleMillis)/1000)
	}
	if m.Away {
		contact = fmt.Sprint("away for ", (time.Duration(m.IdleMillis) * time.Millisecond).Round(time.Second))
	}
	cells := append([]string{m.Mount.Path, fmt.Sprintf("%s, pid %d", m.Mount.Host, m.Mount.PID), fmt.Sprint(m.ID),
		m.Mount.Opened.Std().Format("2006-01-02 15:04:05"), openFiles, contact}, more...)
	fmt.Fprintln(t, strings.Join(cells, "\t"))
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

// writeNoQuorum writes a warning if the reply was given without a quorum.
func writeNoQuorum(out *strings.Builder, quorum bool, node fs.NodeID) {
	if !quorum {
		fmt.Fprintf(out, "! NO QUORUM: this is the last state that node %s knows, and may be out of date\n", node)
	}
}
