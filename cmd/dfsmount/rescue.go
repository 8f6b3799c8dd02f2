package main

import (
	"fmt"
	"strings"
	"time"

	"dfs/cmd/internal/config"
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
