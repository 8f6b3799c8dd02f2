package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const lockLong = `File locks of flock(2) and fcntl(2) work across all mounts. The leader keeps them. A lock ends with
its process, or when the session of the process's mount expires.`

const lockLsLong = `Lists the file locks on PATH, or all of them, with the processes that hold them or wait for them.

` + pathHelp + `

PID is the process id on the mount's machine, in the PID namespace of the mount. AGE is the time
since the process requested the lock, or since a new leader learned about it.`

func (a *admin) lockCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lock",
		Short: "List file locks and the processes that hold them",
		Long:  lockLong,
		Args:  cli.Args(cobra.NoArgs),
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.lockLsCommand())
	return cmd
}

func (a *admin) lockLsCommand() *cobra.Command {
	limit, asJSON := 1000, false
	cmd := &cobra.Command{
		Use:     "ls [PATH]",
		Short:   "List file locks and the processes that hold or wait for them",
		Long:    lockLsLong,
		Example: "  dfs lock ls\n  dfs lock ls /d/f\n  dfs lock ls /mnt/x/d/f --json",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 1 || limit > fs.LocksListedMax {
				return fmt.Errorf("%w: --limit %d: want 1 to %d", config.ErrUsage, limit, fs.LocksListedMax)
			}
			return a.connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				ino, err := inodeOf(ctx, c, args)
				if err != nil {
					return err
				}
				list, err := c.Locks(ctx, ino, limit)
				if err != nil {
					return err
				}
				if asJSON {
					return writeJSON(cmd.OutOrStdout(), list)
				}
				return writeLocks(cmd.OutOrStdout(), list)
			})
		},
	}
	cmd.Flags().IntVar(&limit, "limit", limit, "most locks to list")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON for programs")
	return cmd
}

// inodeOf returns the inode of the path in args, or 0 if there is none.
func inodeOf(ctx context.Context, c *metarpc.Client, args []string) (fs.Ino, error) {
	if len(args) == 0 {
		return 0, nil
	}
	path, err := treePath(ctx, c, args[0])
	if err != nil {
		return 0, err
	}
	e, err := c.Explain(ctx, path)
	if err != nil {
		return 0, err
	}
	return e.Attr.Ino, nil
}

func writeLocks(w io.Writer, list *fs.LockList) error {
	out := &strings.Builder{}
	t := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "INODE\tKIND\tTYPE\tBYTES\tSTATE\tAGE\tPID\tSESSION\tMOUNT")
	for i := range list.Locks {
		l := &list.Locks[i]
		fmt.Fprintf(t, "%d\t%v\t%v\t%s\t%s\t%s\t%s\t%d\t%s\n", l.Ino, l.Kind, l.Type, lockBytes(l), lockState(l), lockAge(l, list.Time),
			numberOrUnknown(uint64(l.PID)), l.Session, l.Host+":"+l.Path)
	}
	_ = t.Flush() // a strings.Builder does not fail
	if list.More > 0 {
		fmt.Fprintf(out, "… and %d more; see --limit\n", list.More)
	}
	if list.Unreported > 0 {
		fmt.Fprintf(out, "the list is incomplete: %d mounts have not reported all their locks to the leader yet\n", list.Unreported)
	}
	_, err := io.WriteString(w, out.String())
	return err
}

func lockBytes(l *fs.LockStatus) string {
	switch {
	case l.Start == 0 && l.End == fs.LockEnd:
		return "all"
	case l.End == fs.LockEnd:
		return fmt.Sprintf("%d-", l.Start)
	}
	return fmt.Sprintf("%d-%d", l.Start, l.End)
}

func lockState(l *fs.LockStatus) string {
	if l.Waiting {
		return "waiting"
	}
	return "held"
}

func lockAge(l *fs.LockStatus, now fs.Time) string {
	return max(time.Duration(now-l.Since), 0).Truncate(100 * time.Millisecond).String()
}
