package supervisor

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// reaper waits for all children of this process. As process 1 of a container, these include the
// orphaned helpers of a dead worker.
type reaper struct {
	mu      sync.Mutex // held while a child starts, gets a signal or is reaped, so that its pid stays its own
	running map[int]chan<- syscall.WaitStatus
}

// run reaps children until over is closed.
func (r *reaper) run(over <-chan struct{}) {
	exited := make(chan os.Signal, 1)
	signal.Notify(exited, syscall.SIGCHLD)
	defer signal.Stop(exited)
	for {
		for r.reapOne() {
		}
		select {
		case <-exited:
		case <-over:
			return
		}
	}
}

func (r *reaper) reapOne() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	var status syscall.WaitStatus
	pid, _ := syscall.Wait4(-1, &status, syscall.WNOHANG, nil) // fails if there are no children
	r.ended(pid, status)
	return pid > 0
}

// add and ended are called with mu held.
func (r *reaper) add(pid int) *process {
	p := &process{pid: pid, reaper: r, exit: make(chan syscall.WaitStatus, 1)}
	r.running[pid] = p.exit
	return p
}

func (r *reaper) ended(pid int, status syscall.WaitStatus) {
	if exit, ok := r.running[pid]; ok {
		exit <- status
		delete(r.running, pid)
	}
}

// process is a child process.
type process struct {
	pid    int
	reaper *reaper
	exit   chan syscall.WaitStatus
}

// start starts a worker's process.
func (r *reaper) start(program, socket int, args, env []string) (*process, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pid, err := syscall.ForkExec(fmt.Sprint("/proc/self/fd/", programFD), args, &syscall.ProcAttr{
		Env:   env,
		Files: []uintptr{0, 1, 2, socketFD: uintptr(socket), programFD: uintptr(program)},
	})
	if err != nil {
		return nil, err
	}
	return r.add(pid), nil
}

// kill sends SIGKILL, unless the process has been reaped.
func (p *process) kill() {
	p.reaper.mu.Lock()
	defer p.reaper.mu.Unlock()
	if p.reaper.running[p.pid] == p.exit {
		_ = syscall.Kill(p.pid, syscall.SIGKILL) // cannot fail for a child
	}
}

// stuckPoll is the time between two looks at /proc.
const stuckPoll = 200 * time.Millisecond

// wait returns when the process can no longer run any of its code.
//
// A killed worker may be unable to exit: a thread that invalidates a page waits in the kernel for
// the reply to a READ of that page, which only the successor can give. wait(2) reports nothing
// then. Such a process counts as killed.
func (p *process) wait() syscall.WaitStatus {
	tick := time.NewTicker(stuckPoll)
	defer tick.Stop()
	for before := false; ; {
		select {
		case status := <-p.exit:
			return status
		case <-tick.C:
		}
		now := isStuck(fmt.Sprint("/proc/", p.pid))
		if before && now { // twice, because an ordinary exit also waits in the kernel for a moment
			p.kill()
			return syscall.WaitStatus(syscall.SIGKILL)
		}
		before = now
	}
}

// isStuck reports whether all threads of a process have ended, or sleep in the kernel on their way
// to the end. dir is its directory in /proc.
func isStuck(dir string) bool {
	if stat, err := os.ReadFile(filepath.Join(dir, "stat")); err != nil || !threadIsStuck(string(stat)) {
		return false
	}
	threads, err := os.ReadDir(filepath.Join(dir, "task"))
	for _, t := range threads {
		stat, err := os.ReadFile(filepath.Join(dir, "task", t.Name(), "stat"))
		if err == nil && !threadIsStuck(string(stat)) { // an error: the thread has just ended
			return false
		}
	}
	return err == nil
}

// threadIsStuck examines the file stat of a thread; see proc_pid_stat(5).
func threadIsStuck(stat string) bool {
	const (
		first, state, flags, signals = 3, 3, 9, 31 // numbers of fields; first is the one after the name
		exiting                      = 0x4         // PF_EXITING
	)
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) <= signals-first {
		return false
	}
	has := func(field int, bit uint64) bool {
		n, err := strconv.ParseUint(fields[field-first], 10, 64)
		return err == nil && n&bit != 0
	}
	return fields[state-first] != "R" && (has(flags, exiting) || has(signals, 1<<(syscall.SIGKILL-1)))
}

func describeExit(status syscall.WaitStatus) string {
	if status.Signaled() {
		return "was killed by " + unix.SignalName(status.Signal())
	}
	return fmt.Sprint("has exited with code ", status.ExitStatus())
}

// pinNamespace keeps the mount namespace open until the process ends. Every process that holds
// /dev/fuse must do so. Otherwise the last process of a container would unmount before it closes
// that descriptor, and wait for ever for a reply to DESTROY; see pinNamespace in fs/fusefs.
func pinNamespace() error {
	if _, err := unix.Open("/proc/self/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		return fmt.Errorf("open the mount namespace: %w", err)
	}
	return nil
}
