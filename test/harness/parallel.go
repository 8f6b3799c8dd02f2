package harness

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const (
	// runningMin tests may run at any load, which may come from other programs.
	runningMin = 2
	// loadMax is the number of runnable threads for each processor up to which more tests start.
	loadMax = 3
	// The load is the mean of loadSamples samples.
	loadSamples    = 10
	loadSampleTime = 40 * time.Millisecond
	// admissionWaitMax bounds the wait of the first test in the queue. The running tests may have
	// parallel subtests, which need the places that go test has given to the waiting ones.
	admissionWaitMax = 5 * time.Minute
)

// admission starts tests one at a time, while the processors have time for them.
type admission struct {
	first   chan struct{} // full while a test is the first in the queue
	running atomic.Int32
	load    func() float64
}

var parallelTests = admission{first: make(chan struct{}, 1), load: machineLoad}

// Parallel is t.Parallel for a test that starts a cluster. It also waits while the processors are busy.
//
// No fixed number of parallel tests fits: some mostly wait, and others keep a processor busy. Too many
// miss their time-outs, and take longer in total, because even an idle cluster costs processor time.
// The option -parallel of go test is still the upper limit.
func Parallel(t *testing.T) {
	t.Helper()
	t.Parallel()
	began := time.Now()
	parallelTests.enter()
	t.Cleanup(parallelTests.leave)
	t.Logf("waited %.1f s for a processor", time.Since(began).Seconds())
}

func (a *admission) enter() {
	a.first <- struct{}{}
	defer func() { <-a.first }()
	for began := time.Now(); a.running.Load() >= runningMin && time.Since(began) < admissionWaitMax; {
		if a.meanLoad() <= loadMax {
			break
		}
	}
	a.running.Add(1)
}

func (a *admission) leave() { a.running.Add(-1) }

func (a *admission) meanLoad() float64 {
	var sum float64
	for range loadSamples {
		time.Sleep(loadSampleTime)
		sum += a.load()
	}
	return sum / loadSamples
}

// machineLoad returns the number of runnable threads for each processor at this moment; 0 if it is unknown.
func machineLoad() float64 {
	stat, _ := os.ReadFile("/proc/stat") // empty after an error
	_, rest, _ := strings.Cut(string(stat), "\nprocs_running ")
	count, _, _ := strings.Cut(rest, "\n")
	runnable, _ := strconv.Atoi(count) // 0 after an error
	return float64(runnable) / float64(max(1, strings.Count(string(stat), "\ncpu")))
}
