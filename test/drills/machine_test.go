package drills

import (
	"os"
	"syscall"
	"time"

	"dfs/test/harness"
	"dfs/test/internal/cgroup"
	"dfs/test/must"
)

const (
	diskBytes = 2 << 30
	memoryMiB = 1536
	// restartPause is RestartSec of dfsnode.service.
	restartPause = 5 * time.Second
)

// machine has a node, with its own network, name server, disks and memory.
type machine struct {
	*site
	name           string
	metadata, data *harness.Disk
	memory         cgroup.Group
	nameServer     *nameServer
	isWitness      bool

	process   *harness.Process
	started   time.Time
	isEnabled bool // systemd would restart it
	mayEnd    bool // it has lost a part without which no node runs
}

func newMachine(s *site, name string) *machine {
	m := &machine{site: s, name: name, metadata: harness.NewDisk(s.t, diskBytes), data: harness.NewDisk(s.t, diskBytes),
		nameServer: s.serveNames(name), memory: s.newCgroup(memoryMiB)}
	must.Succeed(s.t, os.WriteFile(m.fstab(), []byte("LABEL=dfs "+m.metadata.Dir+" ext4 nofail\n"), 0o600))
	return m
}

func (s *site) newCgroup(mib int) cgroup.Group {
	g, err := cgroup.New(mib)
	if err != nil {
		s.t.Skipf("cannot limit memory: %v", err)
	}
	s.t.Cleanup(func() { must.Eventually(s.t, time.Minute, g.Remove) })
	return g
}

func (m *machine) fstab() string { return m.path(m.name + ".fstab") }

func (m *machine) tlsFile(name string) string { return m.path("dfs-ca", m.name, name) }

func (m *machine) start() {
	argv := []string{harness.Program(m.t, "dfsnode"), "--name", m.name, "--dir", m.metadata.Dir, "--store", m.data.Dir,
		"--tls-dir", m.tlsFile(""), "--advertise", m.name + domain, "--join", allNodes, "--bootstrap-expect", "3",
		"--replicas", "2", "--log-format", "text"}
	if m.isWitness {
		argv = append(argv, "--witness")
	}
	m.process = harness.Start(m.t, m.path(m.name+".log"), []string{"LIBMOUNT_FSTAB=" + m.fstab(), "GOTRACEBACK=crash"},
		m.memory.Within(m.net.Within(m.name, append([]string{"prlimit", "--core=0"}, argv...)))...)
	m.started, m.isEnabled = time.Now(), true
}

func (m *machine) stop() {
	m.isEnabled = false
	m.process.Signal(syscall.SIGTERM)
	m.process.Wait(time.Minute)
}

// supervise does what dfsnode.service does when the node has ended.
func (m *machine) supervise() {
	if !m.isEnabled || m.process.Alive() || time.Since(m.started) < restartPause {
		return
	}
	code := m.process.Wait(time.Second)
	m.logf("    %s has ended with code %d: %.300s", m.name, code, m.process.Tail(1))
	if code == 0 || code == 2 || !m.mayEnd {
		m.t.Fatalf("%s should not have ended so", m.name)
	}
	m.start()
}
