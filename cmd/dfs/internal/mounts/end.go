package mounts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/localfs"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

const mountHelp = `MOUNT is the number of a session, or HOST:PATH, as "dfs top" shows them. For a mount of this machine,
the mount point is enough.`

const endLong = `Ends the session of a mount, so that others get its file locks and leases.

The mount first gets three seconds to commit its work. It saves the rest on its machine, and reports
that as lost; see "dfs rescue". The session ends when its leases have run out, which takes a little
more than the session timeout. Programs on the mount wait meanwhile. If any of them had a file lock, all
files that are locked or open for writing there fail with EIO until they are opened again.

A mount that still runs then opens a new session. To keep a machine out, use "dfs ca revoke".

` + mountHelp

func endCommand(a *admin.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "end MOUNT",
		Short:   "End the session of a mount, and free its locks",
		Long:    endLong,
		Example: "  dfs mount end 17\n  dfs mount end lab3:/mnt/x --yes",
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			var m *fs.SessionStatus
			err := a.Timed(ctx, func(ctx context.Context) error {
				s, err := survey.CurrentStatus(ctx, c)
				if err == nil {
					m, err = onlySession(s, args[0])
				}
				return err
			})
			if err != nil {
				return err
			}
			output.Printf(cmd.ErrOrStderr(), "This ends session %d of %s. Its locks end, and its open files may fail.\n",
				m.ID, nameOf(&m.Mount))
			if err := output.Confirm(cmd); err != nil {
				return err
			}
			if err := endSession(ctx, a, c, m.Session); err != nil {
				return err
			}
			return output.Printf(cmd.OutOrStdout(), "session %d has ended\n", m.ID)
		}),
	}
	output.YesFlag(cmd)
	cmd.Flag("yes").Usage = "do not ask first"
	return cmd
}

func endSession(ctx context.Context, a *admin.Options, c *metarpc.Client, s fs.Session) (err error) {
	for err == nil {
		if err = a.Timed(ctx, func(ctx context.Context) error { return c.EndSession(ctx, s) }); err == nil {
			err = retry.Sleep(ctx, 200*time.Millisecond)
		}
	}
	switch {
	case errors.Is(err, fs.ErrFenced):
		return nil
	case errors.Is(err, fs.ErrNotSupported):
		return fmt.Errorf("the leader runs an older version of dfs; upgrade the nodes first: %w", err)
	}
	return err
}

func nameOf(m *fs.Mount) string { return m.Host + ":" + m.Path }

// isNameOf reports whether an argument means a mount point; see mountHelp.
func isNameOf(arg, host, path string) bool {
	here, _ := os.Hostname()     // without it, the argument needs the host
	local, _ := localfs.Abs(arg) // likewise
	return strings.TrimRight(arg, "/") == host+":"+path || host == here && local == path
}

// findSessions returns the sessions that an argument means, at least one.
func findSessions(s *fs.Status, arg string) (found []*fs.SessionStatus, err error) {
	for i := range s.Sessions {
		m := &s.Sessions[i]
		if arg == fmt.Sprint(m.ID) {
			return []*fs.SessionStatus{m}, nil
		}
		if isNameOf(arg, m.Mount.Host, m.Mount.Path) {
			found = append(found, m)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf(`there is no mount %q; give a session's number or HOST:PATH from "dfs mount ls"`, arg)
	}
	return found, nil
}

func onlySession(s *fs.Status, arg string) (*fs.SessionStatus, error) {
	found, err := findSessions(s, arg)
	if err != nil {
		return nil, err
	}
	if len(found) > 1 {
		return nil, fmt.Errorf(`%q has %d sessions; give the number of one, from "dfs mount ls"`, arg, len(found))
	}
	return found[0], nil
}
