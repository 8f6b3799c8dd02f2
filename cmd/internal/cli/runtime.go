package cli

import (
	"log"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TuneRuntime prepares the process to be a node or a mount. It keeps what the operator has set.
func TuneRuntime() {
	raiseProcs()
	relaxTimers()
}

// ResetStandardLogger gives Go's standard logger its defaults. raft-wal links capnslog, which
// redirects that logger at start: to the journal instead of standard error, if the parent process
// is init. Libraries such as net/http log through it.
func ResetStandardLogger() {
	log.SetOutput(os.Stderr)
	log.SetFlags(log.LstdFlags)
}

const procsMin = 8

// raiseProcs raises GOMAXPROCS to procsMin, unless the operator has set it. A thread keeps its
// share of GOMAXPROCS for a while when it blocks in the kernel: in a read from /dev/fuse, or
// because of a page of one of Badger's mapped files. On a machine with two processors this would
// block half of the process, including its heartbeats. A mount reads half as much again with 16
// threads.
func raiseProcs() {
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < procsMin {
		runtime.GOMAXPROCS(procsMin)
	}
}

// The timer slack is the time by which the kernel may prolong a sleep; see PR_SET_TIMERSLACK(2const).
const (
	kernelSlack = 50 * time.Microsecond // the default
	timerSlack  = time.Millisecond      // timers may fire so much later
)

// relaxTimers raises the timer slack. While any goroutine runs, the monitor thread of Go's runtime sleeps
// for 20 µs at a time. With the default slack, that takes a tenth of the processor time of small requests.
func relaxTimers() {
	if slack, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); slack == int(kernelSlack) {
		// It fails in a build with cgo, which only costs time.
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	}
}
