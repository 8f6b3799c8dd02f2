package mounts

import (
	"errors"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/paths"
	"dfs/fs/fusefs"
)

const syncLong = `Commits everything that programs have written through a mount on this machine, and returns when it is
durable. DIR is any path in the mount, or dfs:/PATH for all mounts that show this path. Without DIR, it
commits all mounts of this machine.

The command fails if the cluster does not answer, or if the mount has lost changes since the last
sync. DIR/.dfs/status then names the files.

sync(1) and "sync -f" do the same only from Linux 6.18 on, and only for mounts of root. Otherwise
the kernel does not pass them on to the mount; .dfs/status says so.`

// SyncCommand returns the command "dfs sync".
func SyncCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "sync [DIR...]",
		Short: "Make all changes of a mount durable",
		Long:  syncLong,
		RunE: func(cmd *cobra.Command, args []string) error {
			var local []string
			for _, arg := range args {
				places, err := paths.LocalPaths(cmd.Context(), a, arg)
				if err != nil {
					return err
				}
				local = append(local, places...)
			}
			points, err := paths.MountPointsOf(local)
			if err != nil {
				return err
			}
			for _, point := range points {
				err = errors.Join(err, fusefs.Sync(point))
			}
			return err
		},
	}
}
