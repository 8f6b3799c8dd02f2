package harness

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// A hang is often too rare to be repeated, so a test that finds one reports who waits for what.

// kernelStacks returns the kernel stacks of threads that are blocked in a FUSE request or in
// uninterruptible sleep. With statParent it looks at the children of process id, and with statGroup
// at the process group id. It needs root.
func kernelStacks(field, id int) string {
	var text strings.Builder
	threads, _ := filepath.Glob("/proc/[0-9]*/task/[0-9]*") // the pattern is valid
	for _, dir := range threads {
		tid, _ := strconv.Atoi(filepath.Base(dir))
		stat := statOf(tid)
		if len(stat) <= field || stat[field] != strconv.Itoa(id) {
			continue
		}
		stack, _ := os.ReadFile(dir + "/stack") // the thread may have ended
		if stat[statState] == "D" || bytes.Contains(stack, []byte("request_wait_answer")) {
			name, _ := os.ReadFile(dir + "/comm")
			fmt.Fprintf(&text, "%s (%s) waits in:\n%s", dir, bytes.TrimSpace(name), stack)
		}
	}
	return text.String()
}

// DescribeHang logs where the test's child processes and the mounts wait. That ends the workers of
// the mounts, so the test must fail afterwards.
func DescribeHang(mounts ...*Mount) {
	t := mounts[0].cluster.t
	t.Helper()
	t.Log(kernelStacks(statParent, os.Getpid()))
	for _, m := range mounts {
		worker := m.WorkerPID()
		t.Log(kernelStacks(statParent, m.PID()), kernelStacks(statParent, worker))
		before, _ := os.ReadFile(m.log) // an error only makes the report longer
		if syscall.Kill(worker, syscall.SIGQUIT) != nil {
			continue
		}
		for end := time.Now().Add(5 * time.Second); slices.Contains(m.workers(), worker) && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond)
		}
		after, _ := os.ReadFile(m.log)
		t.Logf("--- goroutines of %s\n%s", m.name, bytes.TrimPrefix(after, before))
	}
}
