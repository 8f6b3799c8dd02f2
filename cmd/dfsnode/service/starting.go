package service

import (
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	// progressInterval is the time until a slow start is reported as ready, and between two looks at its progress.
	progressInterval = 10 * time.Second
	progressBytes    = 1 << 20          // a start that transfers fewer bytes in this time makes no progress
	stallMax         = 15 * time.Minute // the watchdog ends a start that makes no progress for so long
)

// statusStarting begins each status until the node serves requests. dfsnode-wait.service relies on it.
const statusStarting = "starting"

// Starting reports that the node is starting, until the returned function is called.
//
// A start may wait for a name server, a key or space, or recover data for hours. Logins on this machine wait
// for the service, and must not wait for that. So a start that takes long is reported as ready, and from then
// on the watchdog ends it if it hangs. A start that fails at once still fails "systemctl start".
func (m *Manager) Starting() (started func()) {
	stop := make(chan struct{})
	var reporting sync.WaitGroup
	reporting.Go(func() { m.reportProgress(stop) })
	return func() {
		close(stop)
		reporting.Wait()
	}
}

func (m *Manager) reportProgress(stop <-chan struct{}) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	began, last := time.Now(), m.transferred()
	for isFirst := true; ; isFirst = false {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		now := m.transferred()
		state, status := "", statusStarting+": waiting; the log says for what"
		if now-last >= progressBytes {
			took := time.Since(began).Round(time.Second)
			state, status = "WATCHDOG=1", fmt.Sprintf("%s: reading and writing the node's data for %s", statusStarting, took)
		}
		if isFirst {
			state = "READY=1"
		}
		if isFirst && m.watchdog > 0 && !m.extended {
			state, m.extended = fmt.Sprintf("%s\nWATCHDOG_USEC=%d", state, max(stallMax, m.watchdog).Microseconds()), true
		}
		m.send(state, status)
		last = now
	}
}

// Transferred returns how many bytes this process has read and written so far; see proc_pid_io(5).
// Files that are mapped into memory count only in the last two numbers, and files in the page cache
// only in the first two. It returns 0 if the kernel does not count them.
func Transferred() (total int64) {
	f, err := os.Open("/proc/self/io")
	if err != nil {
		return 0
	}
	defer func() { _ = f.Close() }() // it was only read
	var read, written, calls, disk, toDisk int64
	if _, err := fmt.Fscanf(f, "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d\nread_bytes: %d\nwrite_bytes: %d\n",
		&read, &written, &calls, &calls, &disk, &toDisk); err != nil {
		return 0
	}
	return read + written + disk + toDisk
}
