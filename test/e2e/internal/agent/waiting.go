package agent

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// WaitsIn returns nil if so many threads of the agent wait in calls on files.
func (a *Agent) WaitsIn(calls int) error {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", a.cmd.Process.Pid))
	n := 0
	for _, thread := range threads {
		var number int
		text, _ := os.ReadFile(thread) // the thread may have ended
		if _, err := fmt.Sscan(string(text), &number); err == nil && slices.Contains(fileCalls, number) {
			n++
		}
	}
	if err == nil && n < calls {
		err = fmt.Errorf("%d of %d calls wait in the kernel", n, calls)
	}
	return err
}

var fileCalls = []int{unix.SYS_PWRITE64, unix.SYS_FTRUNCATE, unix.SYS_TRUNCATE, unix.SYS_OPENAT,
	unix.SYS_UNLINKAT, unix.SYS_RENAMEAT}

// AwaitsReplies returns nil if n threads of the agent wait for a mount.
func (a *Agent) AwaitsReplies(n int) error {
	if waiting := ThreadsIn(a.cmd.Process.Pid, "request_wait_answer", "fuse", "folio", "page"); waiting < n {
		return fmt.Errorf("%d of %d calls wait for the mount", waiting, n)
	}
	return nil
}

// ThreadsIn counts the threads of a process that sleep in a function of the kernel whose name
// contains one of some words.
func ThreadsIn(pid int, words ...string) (n int) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/wchan", pid)) // the pattern is valid
	for _, thread := range threads {
		function, _ := os.ReadFile(thread) // the thread may have ended
		if string(function) == "0" {       // it runs, or this is an old kernel, whose wchan never names a function
			stack, _ := os.ReadFile(filepath.Join(filepath.Dir(thread), "stack"))
			function, _, _ = bytes.Cut(stack, []byte("\n"))
		}
		for _, word := range words {
			if strings.Contains(string(function), word) {
				n++
				break
			}
		}
	}
	return n
}
