package harness

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// Mount is a dfsmount process: a supervisor with its worker, unless it is of a release or has the
// option --supervise=false. Kill and Crash end both, and SIGSTOP and SIGCONT go to the worker.
type Mount struct {
	*Process
	Dir string
	// RescueDir is the mount's --rescue-dir, unless the test gives another one.
	RescueDir string

	cluster *Cluster
	host    string // network namespace in which it runs; empty: that of the clients
	program string // another program than dfsmount
}

// Mount mounts the cluster on a new directory, in the foreground of a child process, and waits
// until the mount answers.
func (c *Cluster) Mount(flags ...string) *Mount {
	c.t.Helper()
	return c.MountWith(nil, flags...)
}

// MountWith is Mount with additional environment variables, such as "DFS_FAILPOINTS=…".
func (c *Cluster) MountWith(env []string, flags ...string) *Mount {
	c.t.Helper()
	return c.start(&Mount{}, env, flags)
}

// MountAt is Mount on a separate host, which Fabric.CutHost can disconnect.
func (c *Cluster) MountAt(host string, flags ...string) *Mount {
	c.t.Helper()
	c.net.host(host)
	return c.start(&Mount{host: host}, nil, flags)
}

// MountBy is MountWith with another program than dfsmount. The program must accept the same
// arguments.
func (c *Cluster) MountBy(program string, env []string, flags ...string) *Mount {
	c.t.Helper()
	return c.start(&Mount{program: program}, env, flags)
}

func (c *Cluster) start(m *Mount, env, flags []string) *Mount {
	c.t.Helper()
	NeedFUSE(c.t)
	c.mounts++
	m.Dir, m.cluster = c.MountPoint(fmt.Sprintf("mnt%d", c.mounts)), c
	m.RescueDir = m.Dir + "-rescue"
	m.Start(env, flags...)
	return m
}

// MountPoint creates a directory for a test that mounts by itself. What is still mounted there at
// the end is detached.
func (c *Cluster) MountPoint(name string) string {
	c.t.Helper()
	dir := filepath.Join(c.Dir, name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { detach(c.root, dir) })
	return dir
}

// Start mounts, or mounts again. env has additional environment variables, such as
// "DFS_FAILPOINTS=…".
func (m *Mount) Start(env []string, flags ...string) {
	m.cluster.t.Helper()
	program := m.program
	if program == "" {
		program = Program(m.cluster.t, "dfsmount")
		env = append([]string{"DFS_RESCUE_DIR=" + m.RescueDir}, env...) // flags and -o override it
	}
	argv := append([]string{program, "--foreground", m.cluster.Addrs(), m.Dir}, flags...)
	if m.cluster.net != nil {
		argv = m.cluster.net.Within(cmp.Or(m.host, clientNamespace), append(argv, "--insecure"))
	}
	name := filepath.Base(m.Dir)
	m.Process = start(m.cluster.t, name, filepath.Join(m.cluster.Dir, name+".log"), env, argv...)
	m.supervises = true
	m.awaitAnswer()
}

func (m *Mount) awaitAnswer() {
	m.cluster.t.Helper()
	must.Eventually(m.cluster.t, 30*time.Second, func() error {
		if !m.Alive() {
			m.cluster.t.Fatalf("dfsmount has exited:\n%s", m.Tail(10))
		}
		return m.answers()
	})
}

// answers returns nil if the directory is mounted and can be listed. When a new mount replaces a
// dead one, the directory below is visible for a moment. So the process that lists the directory
// also checks the type of its filesystem.
func (m *Mount) answers() error {
	r := Command{Argv: []string{"sh", "-c", "stat -f -c %t . && ls"}, Dir: m.Dir, Timeout: 10 * time.Second}.Exec()
	if err := r.Failure(); err != nil {
		return err
	}
	if kind, _, _ := strings.Cut(r.Out, "\n"); kind != fmt.Sprintf("%x", unix.FUSE_SUPER_MAGIC) {
		return fmt.Errorf("%s is not mounted: its filesystem has the type %s", m.Dir, kind)
	}
	return nil
}

// Unmount unmounts as a user does, and waits until the process has written everything back and
// exited.
func (m *Mount) Unmount() {
	m.cluster.t.Helper()
	if os.Geteuid() == 0 {
		Run(m.cluster.t, "umount", m.Dir)
	} else {
		Run(m.cluster.t, "fusermount3", "-u", m.Dir)
	}
	if code := m.Wait(30 * time.Second); code != 0 {
		m.cluster.t.Errorf("after umount dfsmount returned the exit code %d:\n%s", code, m.Tail(10))
	}
}

// Crash kills the mount and detaches its directory, as "umount -f" does. Descriptors that are open
// fail from then on. Start mounts again.
func (m *Mount) Crash() {
	m.cluster.t.Helper()
	workers := workersOf(m.PID())
	m.Signal(syscall.SIGKILL)
	detach(m.cluster.t, m.Dir) // before Wait: a thread may wait in the kernel for one of its own replies
	m.Wait(30 * time.Second)
	must.Eventually(m.cluster.t, 30*time.Second, func() error { return allEnded(workers) })
}

// detach removes all mounts on dir, even if their process is dead or hangs.
func detach(t testing.TB, dir string) {
	for isMounted(dir) {
		if err := unix.Unmount(dir, unix.MNT_DETACH|unix.MNT_FORCE); err != nil {
			Run(t, "fusermount3", "-uz", dir)
		}
	}
}

// Path returns the path of a file in the mount.
func (m *Mount) Path(name string) string { return filepath.Join(m.Dir, name) }

// Sh runs a script with the mount as its working directory.
func (m *Mount) Sh(timeout time.Duration, script string) string {
	m.cluster.t.Helper()
	return Shell(m.cluster.t, timeout, m.Dir, script)
}

// SwitchTrashOff makes the cluster keep no file that is deleted below a directory of the mount from
// now on. It is only for tests whose subject the trash would hide.
func (m *Mount) SwitchTrashOff(dir string) {
	m.cluster.t.Helper()
	Run(m.cluster.t, Program(m.cluster.t, "dfs"), "trash", "set", m.Path(dir), "off")
}

// EmptyTrash makes the leader purge all that has been deleted in the mount. It skips the test if it
// is not run as root.
func (m *Mount) EmptyTrash() {
	m.cluster.t.Helper()
	if os.Geteuid() != 0 {
		m.cluster.t.Skip("only root can empty the trash")
	}
	RunFor(m.cluster.t, 3*time.Minute, Program(m.cluster.t, "dfs"), "trash", "empty", m.Dir)
}

func isMounted(dir string) bool {
	for _, m := range mountsUnder(filepath.Dir(dir)) {
		if m == dir {
			return true
		}
	}
	return false
}

// KillDetached sends a signal to a dfsmount that runs in the background, and waits until the
// process and its worker have ended. pidFile is its --pid-file.
func KillDetached(t testing.TB, pidFile string, s syscall.Signal) {
	t.Helper()
	data, err := os.ReadFile(pidFile)
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err != nil {
		t.Fatal(err)
	}
	all := append(workersOf(pid), pid)
	if err := syscall.Kill(pid, s); err != nil {
		t.Fatalf("send a signal to dfsmount (process %d): %v", pid, err)
	}
	if s == syscall.SIGKILL {
		killAll(all)
	}
	must.Eventually(t, 30*time.Second, func() error { return allEnded(all) })
}

// WithoutMounts returns a command line that runs argv in a mount namespace without dfs mounts. It is
// for commands that call statfs(2) on every dfs mount of the machine. During that call, another
// test's umount(2) would fail with EBUSY. Only root can create the namespace.
func WithoutMounts(argv []string) []string {
	if os.Geteuid() != 0 {
		return argv
	}
	const script = `umount --all --lazy --no-canonicalize --types fuse.dfs,fuseblk.dfs 2>/dev/null; exec "$@"`
	return append([]string{"unshare", "--mount", "--propagation", "private", "sh", "-c", script, "sh"}, argv...)
}
