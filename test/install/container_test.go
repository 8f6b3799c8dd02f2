package install

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

// container is a Debian with systemd as its first process, on a host of a Fabric.
type container struct {
	t                 *testing.T
	fabric            *harness.Fabric
	name, root, group string
	options           string   // of systemd-nspawn
	env               []string // of systemd-nspawn
	nspawn            *harness.Process
}

// newContainer copies a root directory, and makes a control group for it.
func newContainer(t *testing.T, fabric *harness.Fabric, name, base string) *container {
	groups, _, _ := strings.Cut(harness.Run(t, "findmnt", "-nt", "cgroup2", "-o", "TARGET"), "\n")
	c := &container{t: t, fabric: fabric, name: name, root: filepath.Join(t.TempDir(), name),
		group: fmt.Sprintf("%s/dfs-test-%d-%s", groups, os.Getpid(), name)}
	harness.Run(t, "cp", "-a", base, c.root)
	harness.Run(t, "mkdir", c.group)
	c.write("/etc/hostname", name)
	t.Cleanup(func() {
		write(t, c.group+"/cgroup.kill", "1")
		c.removeGroups("0")
		if t.Failed() {
			t.Log(harness.Run(t, "journalctl", "-q", "-n", "40", "-D", c.root+"/var/log/journal"))
		}
	})
	return c
}

func (c *container) removeGroups(depth string) {
	must.Eventually(c.t, time.Minute, func() error {
		return harness.Command{Argv: []string{"find", c.group, "-mindepth", depth, "-type", "d", "-delete"}}.Exec().Failure()
	})
}

func (c *container) write(name, text string) { write(c.t, c.root+name, text) }

// boot starts the container so that it sees only version 2 of control groups, and nothing of the host's /run.
func (c *container) boot() {
	c.t.Helper()
	c.nspawn = c.fabric.StartShell(c.name, `unshare --mount sh -ec 'mkdir $GROUP/boot; echo 0 > $GROUP/boot/cgroup.procs
		mount -t cgroup2 none /sys/fs/cgroup; mount -t tmpfs none /run
		exec systemd-nspawn --boot --directory $ROOT --keep-unit --register=no --bind /dev/fuse --console=read-only \
			--link-journal=no --resolv-conf=off --timezone=off $OPTIONS'`,
		append(c.env, "GROUP="+c.group, "ROOT="+c.root, "OPTIONS="+c.options, "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1")...)
	c.await("systemctl is-active multi-user.target")
}

func (c *container) reboot(script string) {
	c.t.Helper()
	c.shutDown(script)
	c.boot()
}

// shutDown runs a last script, and shuts the container down in the orderly way.
func (c *container) shutDown(script string) {
	c.t.Helper()
	c.try(script + "; systemctl poweroff") // the shutdown may end the shell
	c.nspawn.Wait(time.Minute)
	c.removeGroups("1")
}

func (c *container) try(script string) harness.Result {
	first, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", c.nspawn.PID())) // nsenter fails without it
	// Early in a boot the child still has the host's root, and the script must not run there.
	const inside = `test -e /root/dfs.deb && exec systemd-run -q --scope sh -es`
	return harness.Command{Timeout: 3 * time.Minute, Stdin: script, Argv: []string{"nsenter", "--all", "--target=" + strings.TrimSpace(string(first)),
		"env", "-i", "PATH=/usr/sbin:/usr/bin", "HOME=/root", "sh", "-c", inside}}.Exec()
}

func (c *container) run(script string) string {
	c.t.Helper()
	r := c.try(script)
	if err := r.Failure(); err != nil {
		c.t.Fatalf("on %s: %s\n%v", c.name, script, err)
	}
	return r.Out
}

func (c *container) await(script string) {
	c.t.Helper()
	must.Eventually(c.t, 3*time.Minute, func() error {
		err := c.try(script).Failure()
		if err != nil && !c.nspawn.Alive() {
			c.t.Fatal(c.nspawn.Output())
		} else if err != nil {
			time.Sleep(time.Second) // each attempt makes a unit, and lines in the journal
		}
		return err
	})
}
