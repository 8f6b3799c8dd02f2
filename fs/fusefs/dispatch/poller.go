package dispatch

import (
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/fs/internal/ledger"
)

const (
	// pollMax is how long a worker polls for the next request before it sleeps.
	pollMax = 60 * time.Microsecond
	// missesMax is after how many late requests in a row the worker stops polling.
	missesMax = 4
	// displacedMin is how long a poll lasts at least if another program has taken the processor.
	// Polling then pauses for pauseFactor times as long as the poll lasted, up to pauseMax: on a busy
	// machine, the kernel wakes a sleeping thread sooner than it continues one that has yielded.
	displacedMin = 500 * time.Microsecond
	pauseFactor  = 10
	pauseMax     = time.Second
	// sleepMillis is how long a worker sleeps without a request before it ends.
	sleepMillis = 10
)

// poller waits for the next request. It polls the device for a moment before it sleeps, if that is
// likely to pay off. See DESIGN.md, "Polling".
type poller struct {
	misses      int // how many requests in a row came too late for a poll
	pausedUntil time.Time
}

// read reads one request from a non-blocking device. It returns EAGAIN if none has come for
// sleepMillis.
func (p *poller) read(q *queue, buf *ledger.Buffer) (int, *ledger.Request, error) {
	n, record, err := q.read(buf)
	if err != unix.EAGAIN {
		return n, record, err
	}
	began := time.Now()
	if p.shouldPoll(began) && runtime.NumCPU() > 1 {
		for err == unix.EAGAIN && time.Since(began) < pollMax {
			_, _, _ = unix.Syscall(unix.SYS_SCHED_YIELD, 0, 0, 0) // the program may need this processor
			n, record, err = q.read(buf)
		}
		p.notePoll(began, time.Since(began))
	}
	for err == unix.EAGAIN && awaitReadable(q.fd) {
		n, record, err = q.read(buf)
	}
	p.noteWait(time.Since(began))
	return n, record, err
}

func (p *poller) shouldPoll(now time.Time) bool {
	return p.misses < missesMax && !now.Before(p.pausedUntil)
}

func (p *poller) notePoll(began time.Time, took time.Duration) {
	if took >= displacedMin {
		p.pausedUntil = began.Add(took + min(pauseFactor*took, pauseMax))
	}
}

// noteWait records how long the worker has waited for a request, with or without polling.
func (p *poller) noteWait(took time.Duration) {
	p.misses = min(p.misses+1, missesMax)
	if took <= pollMax {
		p.misses = 0
	}
}

// readNow reads a request into two buffers. It returns ENODEV if the connection has ended.
func readNow(fd int, head, rest []byte) (int, error) {
	parts := [2]unix.Iovec{{Base: &head[0]}, {Base: &rest[0]}}
	parts[0].SetLen(len(head))
	parts[1].SetLen(len(rest))
	for {
		switch n, _, errno := unix.Syscall(unix.SYS_READV, uintptr(fd), uintptr(unsafe.Pointer(&parts)), uintptr(len(parts))); {
		case errno == unix.EINTR, errno == unix.ENOENT: // ENOENT: the kernel has withdrawn the request
		case errno != 0:
			return 0, errno
		case n == 0:
			return 0, unix.ENODEV
		default:
			return int(n), nil
		}
	}
}

// awaitReadable sleeps until a read may succeed. It returns false after sleepMillis.
func awaitReadable(fd int) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, sleepMillis)
	return n > 0 || err == unix.EINTR
}
