package harness

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAdmission_FollowsTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var load atomic.Int32
		load.Store(loadMax + 1)
		a := &admission{first: make(chan struct{}, 1), load: func() float64 { return float64(load.Load()) }}
		wantRunning := func(when string, after time.Duration, want int32) {
			t.Helper()
			time.Sleep(after)
			if got := a.running.Load(); got != want {
				t.Errorf("%s: %d tests run, want %d", when, got, want)
			}
		}
		for range runningMin + 5 {
			go a.enter()
		}
		wantRunning("on a busy machine", 5*time.Second, runningMin)
		a.leave()
		wantRunning("after one has ended", 5*time.Second, runningMin)
		wantRunning("after the longest wait", admissionWaitMax, runningMin+1)
		load.Store(loadMax)
		wantRunning("on a calm machine", 5*time.Second, runningMin+4)
	})
}

func TestMachineLoad_CountsTheCaller(t *testing.T) {
	if load := machineLoad(); load <= 0 {
		t.Errorf("the load is %v while this thread runs", load)
	}
}
