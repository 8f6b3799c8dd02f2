package drills

import (
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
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
	fast           *harness.Disk // nil, or a second data disk; the first one then has the class hdd
	memory         cgroup.Group
	nameServer     *nameServer
	isWitness      bool
	flags          []string // further ones of its node

	process   *harness.Process
	started   time.Time
	isEnabled bool // systemd would restart it
	mayEnd    bool // it has lost a part without which no node runs
	hasRotted bool // one of its copies has got a wrong byte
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
	argv = append(argv, m.flags...)
	if m.isWitness {
		argv = append(argv, "--witness")
	}
	if m.fast != nil {
		argv = append(argv, "--store", m.fast.Dir, "--disk-class", "hdd,"+m.fast.Dir+"=ssd", "--sweep-interval", "2s")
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

// hasBlobs returns an error unless the node reports this number of blobs on a working disk.
func (m *machine) hasBlobs(disk *harness.Disk, want uint64) error {
	status, err := show[fs.Status](m.site, "status", "--addr", m.name+domain)
	if err == nil && !slices.ContainsFunc(status.Disks, func(d fs.DiskStatus) bool {
		return d.Path == disk.Dir && d.State == fs.DiskWorks && d.Blobs == want
	}) {
		return fmt.Errorf("want %d blobs in %s, but the disks of %s are %+v", want, disk.Dir, status.Node, status.Disks)
	}
	return err
}
