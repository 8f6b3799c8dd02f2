// Package service reports the state of a node to the service manager (systemd), with the messages
// of sd_notify(3): progress of the start, ready, status, watchdog keepalives, stopping. Without a
// manager, that is without NOTIFY_SOCKET, it sends nothing.
//
// It sends a watchdog keepalive only after a probe of the node has succeeded. While a probe hangs
// there is no keepalive and no second probe. When the manager gets none for WatchdogSec it restarts
// the process.
package service

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

const (
	keepalivesPerTimeout = 3                // keepalives in each watchdog timeout
	checkIntervalMax     = 10 * time.Second // between two checks; also the interval without a watchdog
	stopWait             = time.Second      // how long Run waits in the end for a check that is running
)

// Node is the node whose state is reported.
type Node interface {
	// Probe returns nil if the node works. It may block for ever.
	Probe(ctx context.Context) error
	// Describe returns the node's state in one line, within a few seconds.
	Describe(ctx context.Context) string
}

// Manager sends messages to the service manager, if there is one.
type Manager struct {
	notify   func(state string) error
	watchdog time.Duration // timeout of the watchdog; 0 if there is none
	log      *slog.Logger
	status   string // the last one sent
	extended bool   // the watchdog waits for longer; see Starting and Restarting

	transferred func() int64 // measures the progress of the start
}

// New finds the service manager through the environment.
func New(log *slog.Logger) (*Manager, error) {
	watchdog, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		return nil, fmt.Errorf("the service manager's watchdog: %w", err)
	}
	notify := func(state string) error {
		_, err := daemon.SdNotify(false, state)
		return err
	}
	return &Manager{notify: notify, watchdog: watchdog, log: log, transferred: Transferred}, nil
}

func (m *Manager) interval() time.Duration {
	if m.watchdog == 0 {
		return checkIntervalMax
	}
	return min(m.watchdog/keepalivesPerTimeout, checkIntervalMax)
}

type result struct {
	err    error // of the probe
	status string
}

// Run reports that the node is ready, and then checks the node and reports its state until ctx
// ends. It does not wait long for a check that hangs at the end, because the process is about to
// stop.
func (m *Manager) Run(ctx context.Context, n Node) {
	ready := "READY=1"
	if m.extended {
		ready, m.extended = fmt.Sprintf("%s\nWATCHDOG_USEC=%d", ready, m.watchdog.Microseconds()), false
	}
	m.send(ready, "serving")
	tick := time.NewTicker(m.interval())
	defer tick.Stop()
	results := make(chan result, 1)
	start := func() time.Time {
		go func() { results <- m.check(ctx, n) }()
		return time.Now()
	}
	began, checking := start(), true
	for {
		select {
		case <-ctx.Done():
			if checking {
				select {
				case <-results:
				case <-time.After(stopWait):
				}
			}
			return
		case r := <-results:
			checking = false
			m.report(ctx, r)
		case <-tick.C:
			if checking {
				m.send("", fmt.Sprintf("hangs: the disks, the blob store or the metadata have not answered for %s",
					time.Since(began).Round(time.Second)))
			} else {
				began, checking = start(), true
			}
		}
	}
}

// restartMax is how long the process may take to close the node and open it again.
const restartMax = time.Hour

// Restarting reports that the process closes the node and opens it again. There are no keepalives until
// Run is called the next time.
func (m *Manager) Restarting() {
	if m.watchdog > 0 {
		m.extended = true
		m.send(fmt.Sprintf("WATCHDOG_USEC=%d", restartMax.Microseconds()), statusStarting+" again")
	}
}

// Stopping reports that the node is stopping, whether it was asked to or has failed.
func (m *Manager) Stopping() { m.send("STOPPING=1", "stopping") }

func (m *Manager) check(ctx context.Context, n Node) result {
	if m.watchdog > 0 {
		// The timeout does not help against a disk that hangs, but bounds the other parts of the
		// probe.
		probeCtx, cancel := context.WithTimeout(ctx, m.watchdog)
		defer cancel()
		if err := n.Probe(probeCtx); err != nil {
			return result{err: err, status: "probe failed: " + err.Error()}
		}
	}
	return result{status: n.Describe(ctx)}
}

func (m *Manager) report(ctx context.Context, r result) {
	switch {
	case r.err == nil && m.watchdog > 0:
		m.send("WATCHDOG=1", r.status)
	case r.err == nil || ctx.Err() != nil:
		m.send("", r.status)
	default:
		m.log.Warn("probe failed; no watchdog keepalive is sent", "err", r.err)
		m.send("", r.status)
	}
}

// send sends a state, which may be empty, and the status if it has changed.
func (m *Manager) send(state, status string) {
	status = strings.ReplaceAll(status, "\n", "; ")
	if status != m.status {
		state = strings.TrimPrefix(state+"\nSTATUS="+status, "\n")
	}
	if state == "" {
		return
	}
	if err := m.notify(state); err != nil {
		m.log.Warn("cannot notify the service manager", "state", state, "err", err)
		return
	}
	m.status = status
}
