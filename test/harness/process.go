package harness

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"dfs/test/arch"
	"dfs/test/must"
)

// Process is a program that a test has started. It is killed at the end of the test. If the test
// fails, the end of its log is printed.
type Process struct {
	t       testing.TB
	name    string
	log     string // file
	logFrom int64  // where the output of this process begins in that file
	cmd     *exec.Cmd
	done    chan struct{} // closed when the process has ended
	err     error         // result of Wait; valid when done is closed

	supervises bool // it may have workers
}

// spawner runs functions on one OS thread that lives as long as this process. Child processes are
// started on it, because the kernel kills them (Pdeathsig) when the thread that started them ends.
// So they do not outlive a test binary that was killed or has panicked. Other threads of a Go
// program may end at any time.
var spawner = sync.OnceValue(func() chan<- func() {
	jobs := make(chan func())
	go func() {
		runtime.LockOSThread()
		for job := range jobs {
			job()
		}
	}()
	return jobs
})

// start starts argv with env added to a clean environment. The output goes to a file, so that
// output written before a SIGKILL is not lost.
func start(t testing.TB, name, log string, env []string, argv ...string) *Process {
	t.Helper()
	if err := arch.CheckFailpointsIn(env); err != nil {
		t.Fatal(err)
	}
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close() // the child process has its own descriptor
	earlier, err := out.Stat()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.Env = append(cleanEnv(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	spawner() <- func() { started <- cmd.Start() }
	if err := <-started; err != nil {
		t.Fatalf("start %s: %v", name, err)
	}
	p := &Process{t: t, name: name, log: log, logFrom: earlier.Size(), cmd: cmd, done: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	t.Cleanup(p.Kill)
	return p
}

// cleanEnv returns the environment without variables that configure dfs.
func cleanEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "DFS_") })
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// CPU returns the processor time that the process, or its worker, has used so far.
func (p *Process) CPU() time.Duration {
	p.t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.WorkerPID()))
	if err != nil {
		p.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	fields := strings.Fields(rest)
	var ticks int
	for _, field := range fields[11:13] { // in user mode and in the kernel
		n, err := strconv.Atoi(field)
		if err != nil {
			p.t.Fatal(err)
		}
		ticks += n
	}
	return time.Duration(ticks) * time.Second / 100
}

// Alive reports whether the process is running.
func (p *Process) Alive() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Kill sends SIGKILL and waits until the process has ended. It also works on a paused process. In
// contrast to a power cut, data that was written but not synced survives.
func (p *Process) Kill() {
	if !p.Alive() {
		return
	}
	workers := p.workers()
	_ = p.cmd.Process.Kill() // fails if the process has just ended
	<-p.done
	killAll(workers)
	for allEnded(workers) != nil {
		time.Sleep(time.Millisecond)
	}
}

// Signal sends a signal to the process. After SIGSTOP it waits until the process has stopped: on a
// busy machine, some threads would go on for a while. SIGSTOP and SIGCONT go to its worker, if it has one,
// and SIGKILL goes to both.
func (p *Process) Signal(s syscall.Signal) {
	p.t.Helper()
	pid, send := p.PID(), func() error { return p.cmd.Process.Signal(s) }
	workers := p.workers()
	if len(workers) > 0 && (s == syscall.SIGSTOP || s == syscall.SIGCONT) {
		pid, send = workers[len(workers)-1], func() error { return syscall.Kill(pid, s) }
	}
	if err := send(); err != nil {
		p.t.Fatalf("%s: %v: %v", p.name, s, err)
	}
	if s == syscall.SIGKILL {
		killAll(workers)
	}
	if s == syscall.SIGSTOP {
		must.Eventually(p.t, 20*time.Second, func() error {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			if err == nil && !bytes.Contains(status, []byte("\nState:\tT")) {
				err = fmt.Errorf("%s has not stopped", p.name)
			}
			return err
		})
	}
}

// Wait waits until the process has ended, and returns its exit code; -1: it was killed by a signal.
func (p *Process) Wait(timeout time.Duration) int {
	p.t.Helper()
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(timeout):
		p.t.Fatalf("%s has not exited within %s:\n%s", p.name, timeout, p.Tail(20))
		return 0
	}
}

// Stop sends SIGTERM and expects that the process ends with exit code 0.
func (p *Process) Stop(timeout time.Duration) {
	p.t.Helper()
	if !p.Alive() {
		p.t.Fatalf("%s has exited before it was stopped:\n%s", p.name, p.Tail(20))
	}
	p.Signal(syscall.SIGTERM)
	if code := p.Wait(timeout); code != 0 {
		p.t.Errorf("%s returned the exit code %d:\n%s", p.name, code, p.Tail(20))
	}
}

// Tail returns the last lines of the log.
func (p *Process) Tail(lines int) string {
	data, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	all := bytes.Split(bytes.TrimRight(data, "\n"), []byte("\n"))
	return string(bytes.Join(all[max(0, len(all)-lines):], []byte("\n")))
}

// Logged reports whether this process has logged text. It ignores lines from before a restart.
func (p *Process) Logged(text string) bool {
	data, err := os.ReadFile(p.log)
	return err == nil && bytes.Contains(data[p.logFrom:], []byte(text))
}

// testDir creates a directory for the test below workDir, so that leftovers in it are found.
func testDir(t testing.TB) string {
	t.Helper()
	work, err := workDir()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp(work, "t-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if mounts := mountsUnder(dir); len(mounts) > 0 {
			t.Errorf("still mounted: %q", mounts)
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Errorf("delete the directory of the test: %v", err)
		}
	})
	return dir
}

// showLogs prints the end of each log under dir if the test has failed.
func showLogs(t testing.TB, dir string) {
	if !t.Failed() {
		return
	}
	logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		return
	}
	for _, name := range logs {
		p := Process{log: name}
		t.Logf("--- end of %s\n%s", filepath.Base(name), p.Tail(15))
	}
}

// killAll kills workers, which would outlive their supervisor.
func killAll(workers []int) {
	for _, pid := range workers {
		_ = syscall.Kill(pid, syscall.SIGKILL) // fails if it has just ended
	}
}
