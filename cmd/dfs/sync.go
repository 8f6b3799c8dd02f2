package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/mountpath"
	"dfs/fs/fusefs"
)

const syncLong = `Commits everything that programs have written through a mount on this machine, and returns when it is
durable. DIR is any path in the mount, or dfs:/PATH for all mounts that show this path. Without DIR, it
commits all mounts of this machine.

The command fails if the cluster does not answer, or if the mount has lost changes since the last
sync. DIR/.dfs/status then names the files.

sync(1) and "sync -f" do the same only from Linux 6.18 on, and only for mounts of root. Otherwise
the kernel does not pass them on to the mount; .dfs/status says so.`

func (a *admin) syncCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "sync [DIR...]",
		Short: "Make all changes of a mount durable",
		Long:  syncLong,
		RunE: func(cmd *cobra.Command, args []string) error {
			var paths []string
			for _, arg := range args {
				places, err := a.localPaths(cmd.Context(), arg)
				if err != nil {
					return err
				}
				paths = append(paths, places...)
			}
			points, err := mountPointsOf(paths)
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

// mountPointsOf returns the directories in which the mounts of some paths have their status files.
// Without paths, it returns those of all mounts.
func mountPointsOf(paths []string) (points []string, err error) {
	if len(paths) == 0 {
		mounts, err := readMounts()
		for _, m := range mounts {
			if m.DFS && m.Root == "/" {
				points = append(points, m.Dir)
			}
		}
		return points, err
	}
	for _, path := range paths {
		l, err := locate(path)
		if err != nil {
			return nil, err
		}
		if l == nil {
			return nil, usageError("%s is not in a mount of dfs on this machine", path)
		}
		whole := slices.IndexFunc(l.All, func(m mountpath.Mount) bool { return m.Device == l.Mount.Device && m.Root == "/" })
		if whole < 0 {
			return nil, fmt.Errorf("%s is a bind mount of a part of a mount: run dfs sync where the whole mount is visible", path)
		}
		points = append(points, l.All[whole].Dir)
	}
	return points, nil
}
