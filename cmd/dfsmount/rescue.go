package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"dfs/cmd/dfsmount/delivery"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/supervisor"
	"dfs/fs/fusefs"
	"dfs/fs/vfs"
)

// rescueDirs returns the places for unsynced files that the mount can no longer flush, the best
// first.
func (m *mounter) rescueDirs() ([]string, error) {
	switch {
	case m.RescueDir == config.NoRescue:
		return nil, nil
	case m.RescueDir != "" && m.isSuccessor() && !m.worker.Upgrade:
		return []string{m.RescueDir}, nil // a restart after a crash must not fail
	case m.RescueDir != "":
		if err := vfs.CheckRescueDir(m.RescueDir, m.Dir); err != nil {
			return nil, fmt.Errorf("%w: --rescue-dir %s: %v", config.ErrUsage, m.RescueDir, err)
		}
		return []string{m.RescueDir}, nil
	}
	return config.DefaultRescueDirs(), nil
}

// startDelivery starts to deliver the files that earlier mounts have saved.
func (m *mounter) startDelivery(ctx context.Context, f *vfs.FS, log *slog.Logger) (stop func()) {
	own, err1 := supervisor.MountAt(m.Dir)
	all, err2 := supervisor.Mounts() // unlike m.Dir, their paths have no symlinks
	i := slices.IndexFunc(all, func(other supervisor.Mount) bool { return other.Device == own.Device })
	if err := cmp.Or(err1, err2); err != nil || i < 0 {
		log.Info("this process delivers no saved files, because it cannot find its mount point", "err", err)
		return func() {}
	}
	return m.delivery.Start(ctx, delivery.Mount{FS: f, Dir: all[i].Dir, Device: own.Device})
}

// describeRescues returns a line of the status file for each of the last rescues.
func describeRescues(f *vfs.FS) string {
	var text strings.Builder
	for _, r := range f.Rescues() {
		text.WriteString(fusefs.RescuePrefix + r.String() + "\n")
	}
	return text.String()
}

// withRescues adds to the error at exit where unsynced files are saved. f is closed.
func withRescues(err error, f *vfs.FS) error {
	if err == nil || f == nil {
		return err
	}
	for _, r := range f.Rescues() {
		err = fmt.Errorf("%w\n%s", err, r)
	}
	return err
}

// describeOutage says what a hard mount waits for; "" if nothing.
func describeOutage(f *vfs.FS) string {
	o, is := f.Outage()
	if !is {
		return ""
	}
	return fmt.Sprintf("%s%s; system calls have waited for up to %s; run dfs doctor to find out why",
		fusefs.WaitsPrefix, o.Cause, time.Since(o.Since).Round(time.Second))
}
