package age

import (
	"crypto/sha256"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// pace follows the speed of the machine. Other guests of its host can make the same work take twice the
// processor time, for many minutes.
type pace struct {
	recent []float64 // seconds for the fixed work
	memory []uint32
}

const (
	// paceSamples is about the number of tasks in a day.
	paceSamples = 9
	// fixedWorkSeconds is the time of the fixed work on the machine to which all times are scaled.
	fixedWorkSeconds = 0.05
)

// sample does the fixed work once. Like a node's work, it has system calls, misses of caches, and checksums.
func (p *pace) sample() {
	if p.memory == nil {
		p.memory = slices.Repeat([]uint32{1}, 4<<20)
	}
	ends := must.Get(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
	defer unix.Close(ends[0])
	defer unix.Close(ends[1])
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began, page, at := threadTime(), make([]byte, 2048), uint32(0)
	for range 10_000 {
		must.Get(unix.Write(ends[0], page))
		must.Get(unix.Read(ends[1], page))
		page[0] = sha256.Sum256(page)[0]
		for range 32 {
			at = at*1664525 + 1013904223
			p.memory[at>>10]++
		}
	}
	p.recent = append(p.recent[max(0, len(p.recent)-paceSamples+1):], (threadTime() - began).Seconds())
}

func threadTime() time.Duration {
	var t unix.Timespec
	must.Do(unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t))
	return time.Duration(t.Nano())
}

// slowness returns by how much the machine has lately been slower than the standard one.
func (p *pace) slowness() float64 {
	return slices.Sorted(slices.Values(p.recent))[len(p.recent)/2] / fixedWorkSeconds
}

// scaled returns the seconds that some work would have taken on the standard machine.
func (p *pace) scaled(d time.Duration) float64 { return d.Seconds() / p.slowness() }
