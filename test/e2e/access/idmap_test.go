package access

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/harness"
)

// inPod returns a command that runs as root of a new user namespace, like a pod with "hostUsers: false".
func inPod(ctx context.Context, argv ...string) *exec.Cmd {
	ids := []syscall.SysProcIDMap{{HostID: 200_000, Size: 65536}}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids,
		GidMappingsEnableSetgroups: true, Credential: &syscall.Credential{}}
	return cmd
}

// mapIDs returns a copy of the mount at dir with the ids of inPod, as a container runtime makes it.
func mapIDs(t *testing.T, dir string) (*os.File, error) {
	t.Helper()
	holder := inPod(t.Context(), "sleep", "infinity")
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/user", holder.Process.Pid))
	_, _ = holder.Process.Kill(), holder.Wait() // the descriptor keeps the namespace
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	fd, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	tree := os.NewFile(uintptr(fd), dir)
	t.Cleanup(func() { _ = tree.Close() }) // nothing was written to it
	return tree, unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(ns.Fd())})
}

func TestIDMappedMount_WorksAcrossAnUpgrade(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setpriv", "setfattr", "getfattr", "fallocate")
	if os.Geteuid() != 0 {
		t.Skip("only root can map ids")
	}
	c := harness.StartCluster(t, 1)
	m := c.Mount("-o", "allow_other,snapshot_dirs")
	tree, err := mapIDs(t, m.Dir)
	if errors.Is(err, unix.EINVAL) && !kernelMapsFUSE(t) {
		t.Skip("FUSE has id-mapped mounts from Linux 6.12 on")
	}
	if err != nil {
		t.Fatal(err)
	}
	pod := func(script, want string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cmd := inPod(ctx, "env", "--chdir=/proc/self/fd/3", "sh", "-ec", script)
		cmd.ExtraFiles, cmd.Env = []*os.File{tree}, append(os.Environ(), "LC_ALL=C")
		if out, err := cmd.Output(); err != nil || string(out) != want {
			t.Errorf("%s: %v, %q; want %q", script, err, out, want)
		}
	}
	pod("mkdir -m 700 db; chown 999:998 db; echo roots > shared; "+
		as("999:998", "umask 077; echo rows > db/table; echo old > db/later; ln -s table db/link"), "")
	if err := m.Upgrade(); err != nil {
		t.Fatal(err)
	}
	pod(as("999:998", "mv db/table db/kept; mkdir db/d")+"; stat -c %u:%g db/kept", "999:998\n")
	if got := m.Sh(time.Minute, "stat -c %u:%g shared db/kept db/link db/d | uniq"); got != "0:0\n999:998\n" {
		t.Errorf("the owners are %q", got)
	}
	if _, err := mapIDs(t, m.Dir); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}

	// On an id-mapped mount, the kernel sends these requests without the caller's uid. dfsmount must
	// still give root's privileges to the host's root, and to no user in the pod.
	const keepsSetID = "chmod 4777 shared; fallocate -l 9000 shared; stat -c %a shared; getfattr -m - shared"
	if got := m.Sh(time.Minute, "setfattr -n trusted.a shared; "+keepsSetID); got != "4777\n# file: shared\ntrusted.a\n\n" {
		t.Errorf("root of the machine: %q", got)
	}
	pod(as("999:998", "fallocate -l 10000 shared")+"; stat -c %a shared; getfattr -m - shared", "777\n")

	if err := c.Dfs(c.Addrs(), "snapshot", "create", "s").Failure(); err != nil {
		t.Fatal(err)
	}
	m.Sh(time.Minute, "chown 0:0 db/later")
	pod(as("999:998", "cat .snapshots/s/db/kept; cat .snapshots/s/db/later 2>&1 || true"),
		"rows\ncat: .snapshots/s/db/later: Permission denied\n")
}

func kernelMapsFUSE(t *testing.T) bool {
	t.Helper()
	var name unix.Utsname
	var major, minor int
	if err := unix.Uname(&name); err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor); err != nil {
		t.Fatal(err)
	}
	return major > 6 || major == 6 && minor >= 12
}
