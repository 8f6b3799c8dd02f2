package service

import (
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	progressInterval = 10 * time.Second // between two looks at the progress of the start
	progressBytes    = 1 << 20          // a start that transfers fewer bytes in this time makes no progress
	progressTimeout  = time.Minute      // the service manager may end a start that makes no progress for so long
)

// Starting reports that the node is starting, until the returned function is called. After a power
// cut or with a replaced disk a node may read and write its data for longer than any fixed timeout.
// So the manager's timeout for the start is extended as long as the node does that. A start that
// hangs is not extended.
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
	began := time.Now()
	for last := m.transferred(); ; {
		select {
		case <-tick.C:
			now := m.transferred()
			if now-last >= progressBytes {
				m.send(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", progressTimeout.Microseconds()),
					fmt.Sprintf("starting: reading and writing the node's data for %s", time.Since(began).Round(time.Second)))
			}
			last = now
		case <-stop:
			return
		}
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
