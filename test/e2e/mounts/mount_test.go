package mounts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// background mounts like a user, with a command that returns after mounting.
func background(t *testing.T, c *harness.Cluster, argv ...string) harness.Result {
	t.Helper()
	harness.NeedFUSE(t)
	argv[0] = harness.Program(t, argv[0])
	return harness.Command{Argv: argv, Dir: c.Dir, Timeout: time.Minute}.Exec()
}

func TestMountInTheBackground_WorksWhenTheCommandReturns(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	dir, pid := c.MountPoint("bg"), filepath.Join(c.Dir, "bg.pid")
	mount := func() {
		t.Helper()
		r := background(t, c, "dfsmount", "--pid-file", pid, "--log-file", filepath.Join(c.Dir, "bg.log"), c.Addrs(), dir)
		if err := r.Failure(); err != nil {
			t.Fatal(err)
		}
		if r.Out+r.Err != "" {
			t.Errorf("a successful mount has printed: %q", r.Out+r.Err)
		}
	}
	mount()
	harness.Run(t, "sh", "-c", "echo kept > "+dir+"/f && sync "+dir+"/f")
	if got := harness.Run(t, "findmnt", "-no", "FSTYPE,SOURCE",
		dir); !strings.Contains(strings.Replace(got, "fuseblk.", "fuse.", 1), "fuse.dfs") ||
		!strings.Contains(got, c.Nodes[0].RPC) {
		t.Errorf("findmnt prints %q", got)
	}
	again := background(t, c, "dfsmount", "--log-file", filepath.Join(c.Dir, "again.log"), c.Addrs(), dir)
	if again.Code != 1 || !strings.Contains(again.Err, "already") {
		t.Errorf("mounting twice: exit code %d, %q", again.Code, again.Err)
	}

	harness.KillDetached(t, pid, syscall.SIGKILL)
	mount() // on top of the dead mount
	if got := harness.Run(t, "cat", dir+"/f"); got != "kept\n" {
		t.Errorf("got %q", got)
	}

	// The file is still open during the unmount.
	harness.Run(t, "sh", "-c", "exec 3> "+dir+"/late; echo written >&3; umount -l "+dir)
	must.Eventually(t, 20*time.Second, func() error { return gone(pid) })
	mount()
	if got := harness.Run(t, "cat", dir+"/late"); got != "written\n" {
		t.Errorf("after umount: got %q", got)
	}
	harness.KillDetached(t, pid, syscall.SIGTERM)
	if r := (harness.Command{Argv: []string{"mountpoint", "-q", dir}}).Exec(); r.Code == 0 {
		t.Error("still mounted after SIGTERM")
	}
}

// gone returns nil when a process has deleted its pid file, which is the last thing it does.
func gone(pidFile string) error {
	if _, err := os.Stat(pidFile); err == nil {
		return fmt.Errorf("%s still exists", pidFile)
	}
	return nil
}

func TestMountOptions_ReachTheKernel(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	c.Mount().Sh(time.Minute, "echo x > f; chmod 600 f")
	ro := c.Mount("-o", "ro,allow_other")
	r := harness.Command{Dir: ro.Dir, Argv: []string{"sh", "-c", "echo y > f"}}.Exec()
	if r.Code == 0 || !strings.Contains(r.Err, "Read-only file system") {
		t.Errorf("writing to a read-only mount: %d %q", r.Code, r.Err)
	}
	options := harness.Run(t, "findmnt", "-no", "OPTIONS", ro.Dir)
	for _, want := range []string{"ro", "allow_other", "default_permissions", "nosuid", "nodev"} {
		if !strings.Contains(options, want) {
			t.Errorf("%s is not among %s", want, options)
		}
	}
	if os.Geteuid() != 0 {
		return
	}
	as := harness.Command{Dir: "/", Argv: []string{"setpriv", "--reuid=65534", "--clear-groups", "cat", ro.Path("f")}}.Exec()
	if as.Code == 0 || !strings.Contains(as.Err, "Permission denied") {
		t.Errorf("another user can read a private file: %d %q", as.Code, as.Err)
	}
}

func TestProgramNamedLikeTheSubtype_Mounts(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	dir, pid := c.MountPoint("sub"), filepath.Join(c.Dir, "sub.pid")
	r := background(t, c, "dfs", c.Addrs(), dir, "-o", "rw,noauto,pid-file="+pid+",log-file="+filepath.Join(c.Dir, "sub.log"))
	if err := r.Failure(); err != nil {
		t.Fatal(err)
	}
	harness.Run(t, "touch", dir+"/f")
	harness.Run(t, "umount", dir)
	must.Eventually(t, 20*time.Second, func() error { return gone(pid) })
}

func TestSignalledMount_WritesBackFirst(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m := c.Mount(rig.LongFlush)
	m.Sh(time.Minute, "exec 3> f; head -c 3M /dev/zero >&3; cp /dev/null g")
	m.Stop(30 * time.Second)
	if got := strings.TrimSpace(c.Mount().Sh(time.Minute, "stat -c %s f")); got != fmt.Sprint(3<<20) {
		t.Errorf("the file has %s bytes after SIGTERM", got)
	}
}

// What was read once is on the local disk, also for the next mount.
func TestDiskCache_ServesTheNextMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	dir := t.TempDir()
	m := c.Mount("--cache-dir", dir)
	harness.Shell(t, time.Minute, m.Dir, "head -c 10000000 /dev/urandom > f && sha256sum f > sum")
	for range 2 { // a mount keeps what it writes in memory only, so the second one reads from the nodes
		m.Unmount()
		m = c.Mount("--cache-dir", dir)
		harness.Shell(t, time.Minute, m.Dir, "sha256sum -c sum")
	}
	harness.Shell(t, time.Minute, m.Dir, "grep 'answered [1-9][0-9]* of' .dfs/status")
}

// The mount ends with its namespace, inside of the process's exit. If that waited for the process, the
// process would stay for ever, and every sync(2) on the machine with it.
func TestKilledMount_EndsIfItIsTheLastProcessOfItsContainer(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root for a mount namespace")
	}
	harness.NeedFUSE(t)
	c := harness.StartCluster(t, 1)
	harness.Shell(t, time.Minute, c.Dir, fmt.Sprintf(`
		unshare --mount %s --pid-file pid --log-file mount.log %s %s
		pid=$(cat pid); grep -q "/container .* fuseblk.dfs " /proc/$pid/mountinfo
		worker=$(sed -n 's/^process: //p' "/proc/$pid/root$PWD/container/.dfs/status"); kill -9 $pid $worker
		for pid in $pid $worker; do
			while [ "$(ls /proc/$pid/task 2>/dev/null | wc -l)" -gt 1 ] || grep -qs '^State:.*[DRS] ' /proc/$pid/status; do sleep 0.05; done
		done`,
		harness.Program(t, "dfsmount"), c.Addrs(), c.MountPoint("container")))
}
