//go:build !cgo

package cli

import (
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestRelaxTimers_ReachesOtherThreadsAndKeepsTheOperatorsValue(t *testing.T) {
	for before, want := range map[time.Duration]time.Duration{kernelSlack: timerSlack, time.Microsecond: time.Microsecond} {
		if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(before), 0); errno != 0 {
			t.Fatal(errno)
		}
		runtime.LockOSThread()
		done := make(chan struct{})
		go func() { relaxTimers(); close(done) }()
		<-done
		got, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
		runtime.UnlockOSThread()
		if time.Duration(got) != want {
			t.Errorf("a slack of %v became %v, want %v: %v", before, time.Duration(got), want, err)
		}
	}
}
