package harness

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"dfs/test/arch"
	"dfs/test/must"
)

// workersOf returns the workers of a supervisor, the oldest first. There are two during an upgrade.
func workersOf(supervisor int) (pids []int) {
	entries, _ := os.ReadDir("/proc") // without it no test works
	started := map[int]int{}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat := statOf(pid)
		if len(stat) <= statStartTime || stat[statParent] != strconv.Itoa(supervisor) {
			continue
		}
		if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); strings.Contains(string(args), "\x00--worker\x00") {
			started[pid], _ = strconv.Atoi(stat[statStartTime]) // the kernel's format is always valid
			pids = append(pids, pid)
		}
	}
	slices.SortFunc(pids, func(a, b int) int { return cmp.Compare(started[a], started[b]) })
	return pids
}

// Indexes in the result of statOf.
const (
	statState     = 0
	statParent    = 1
	statGroup     = 2
	statThreads   = 17
	statStartTime = 19
)

// statOf returns the fields of /proc/PID/stat from the state on, or nil if there is no such process.
func statOf(pid int) []string {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return strings.Fields(string(stat)[strings.LastIndexByte(string(stat), ')')+1:])
}

// allEnded returns nil if all threads of the processes have ended. A process may remain as a zombie
// until its parent waits for it.
func allEnded(pids []int) error {
	for _, pid := range pids {
		if stat := statOf(pid); len(stat) > statThreads && (stat[statState] != "Z" || stat[statThreads] != "1") {
			return fmt.Errorf("process %d is still running", pid)
		}
	}
	return nil
}

func (p *Process) workers() []int {
	if !p.supervises {
		return nil
	}
	return workersOf(p.PID())
}

// WorkerPID returns the id of the newest worker of a mount. For a process without a worker it is PID.
func (p *Process) WorkerPID() int {
	if workers := p.workers(); len(workers) > 0 {
		return workers[len(workers)-1]
	}
	return p.PID()
}

// KillWorker kills the process that serves the mount, and returns when its successor answers.
func (m *Mount) KillWorker() {
	t := m.cluster.t
	t.Helper()
	old := m.WorkerPID()
	if old == m.PID() {
		t.Fatalf("the mount has no worker:\n%s", m.Tail(10))
	}
	if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
		t.Fatalf("kill the worker (process %d): %v", old, err)
	}
	must.Eventually(t, 30*time.Second, func() error {
		if !m.Alive() {
			t.Fatalf("dfsmount has exited:\n%s", m.Tail(10))
		}
		if now := m.WorkerPID(); now == old || now == m.PID() {
			return fmt.Errorf("process %d has no successor", old)
		}
		return nil
	})
	m.awaitAnswer()
}

// Upgrade hands the mount over to a new worker of this version, with "dfsmount --replace". Any
// goroutine may call it.
func (m *Mount) Upgrade(flags ...string) error { return m.UpgradeWith(nil, flags...) }

// UpgradeWith is Upgrade with additional environment variables. The new worker gets "DFS_FAILPOINTS=…".
func (m *Mount) UpgradeWith(env []string, flags ...string) error {
	if err := arch.CheckFailpointsIn(env); err != nil {
		m.cluster.t.Error(err) // the caller may expect the upgrade to fail
	}
	argv := append([]string{Program(m.cluster.t, "dfsmount"), "--replace", m.Dir}, flags...)
	if m.cluster.net != nil {
		argv = m.cluster.net.Within(cmp.Or(m.host, clientNamespace), argv)
	}
	if !m.Alive() { // --replace would make a new mount
		return fmt.Errorf("dfsmount has exited:\n%s", m.Tail(10))
	}
	return Command{Argv: argv, Env: env, Timeout: 3 * time.Minute}.Exec().Failure()
}
