package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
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

// firstRoundMax bounds how long a new mount delays its start for saved work.
const firstRoundMax = 10 * time.Second

// delivery is a goroutine that delivers saved work.
type delivery struct {
	cancel     context.CancelFunc
	idle, done chan struct{}
}

func startDelivery(ctx context.Context, f *vfs.FS) *delivery {
	ctx, cancel := context.WithCancel(ctx)
	d := &delivery{cancel: cancel, idle: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(d.done)
		f.DeliverSaved(ctx, sync.OnceFunc(func() { close(d.idle) }))
	}()
	return d
}

// awaitFirstRound lets the programs that start after the mount find the saved work in place.
func (d *delivery) awaitFirstRound() {
	select {
	case <-d.idle:
	case <-d.done:
	case <-time.After(firstRoundMax):
	}
}

// stop may be repeated.
func (d *delivery) stop() {
	d.cancel()
	<-d.done
}

// describeDelivery returns the lines of the status file about saved work that is not delivered.
func describeDelivery(s vfs.SavedStatus) (text string) {
	if len(s.Waiting) > 0 {
		text += "delivering: the saved work in " + nameSome(s.Waiting) + "\n"
	}
	if len(s.Failed) > 0 {
		why := "the log of the mount says why"
		if s.IsReadOnly {
			why = "the mount is read-only"
		}
		text += diagnosis.UndeliveredPrefix + "the saved work in " + nameSome(s.Failed) + "; " + why + "\n"
	}
	return text
}

func nameSome(dirs []string) string {
	const namedMax = 3
	if len(dirs) <= namedMax {
		return strings.Join(dirs, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(dirs[:namedMax], ", "), len(dirs)-namedMax)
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
