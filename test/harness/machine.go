package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/test/must"
)

// Machine is a host of a Fabric on which a test works as root, as in the manual. It has its own
// processes, name, /etc, /var and /mnt. It has the programs and the user dfs, but no systemd.
type Machine struct {
	Name string
	t    testing.TB
	pid  int
}

// NewMachine boots a machine. programs is the directory with the three commands.
func (f *Fabric) NewMachine(name, programs string) *Machine {
	t := f.t
	t.Helper()
	NeedFUSE(t)
	NeedProgram(t, "nsenter", "useradd", "runuser")
	f.Address(name)
	const boot = `cd $ROOT; mkdir -p etc/default var/lib var/log sbin; mkdir -m 1777 var/tmp
		cp -a /etc/hosts /etc/alternatives /etc/pam.d /etc/security etc
		echo root:x:0:0::/root:/bin/sh >etc/passwd; echo root:x:0: >etc/group
		ln -s /usr/local/bin/dfsmount sbin/mount.dfs; mount -t overlay -o lowerdir=sbin:/usr/sbin none /usr/sbin
		mount -n --bind $PROGRAMS /usr/local/bin
		mount -n --bind etc /etc; mount -n --bind var /var; mount -nt tmpfs none /mnt; mount -nt tmpfs none /run
		useradd --system --user-group dfs; hostname $NAME; echo booted; sleep infinity & wait`
	p := Start(t, filepath.Join(LogDir(t), name+".log"), []string{"ROOT=" + t.TempDir(), "NAME=" + name, "PROGRAMS=" + programs},
		WithoutMounts(f.Within(name,
			[]string{"unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec", boot}))...)
	p.WaitPrinted(time.Minute, "booted")
	m := &Machine{Name: name, t: t, pid: p.PID()}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("on %s:\n%s", name, m.Try("tail /var/log/*.log || true; dfs status").Out)
		}
	})
	return m
}

// Install replaces the programs with those of a directory. Running processes keep the old ones.
func (m *Machine) Install(programs string) {
	m.t.Helper()
	m.Run("mount -n --bind " + programs + " /usr/local/bin")
}

// Try runs a script, which ends at its first error.
func (m *Machine) Try(script string) Result {
	return Command{Timeout: 3 * time.Minute, Stdin: script, Argv: []string{"nsenter", fmt.Sprint("--target=", m.pid),
		"--net", "--mount", "--uts", fmt.Sprintf("--pid=/proc/%d/ns/pid_for_children", m.pid), "env", "-i",
		"PATH=/usr/local/bin:" + os.Getenv("PATH"), "sh", "-es"}}.Exec()
}

// Run runs a script that must succeed, and returns its output.
func (m *Machine) Run(script string) string {
	m.t.Helper()
	r := m.Try(script)
	if err := r.Failure(); err != nil {
		m.t.Fatalf("on %s: %s\n%v", m.Name, script, err)
	}
	return r.Out
}

// Await repeats a script until it succeeds.
func (m *Machine) Await(script string) {
	m.t.Helper()
	must.Eventually(m.t, 2*time.Minute, func() error {
		if err := m.Try(script).Failure(); err != nil {
			return fmt.Errorf("on %s: %s\n%w", m.Name, script, err)
		}
		return nil
	})
}

// CopyTo copies a file or a directory to a path on another machine, with its owners and modes.
func (m *Machine) CopyTo(other *Machine, from, to string) {
	m.t.Helper()
	root := func(m *Machine) string { return fmt.Sprintf("/proc/%d/root", m.pid) }
	Run(m.t, "cp", "-aT", root(m)+from, root(other)+to)
}
