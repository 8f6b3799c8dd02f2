package mounts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestReplace_ChangesOptionsOrLeavesTheOldVersionServing(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	metrics := harness.FreeAddr(t)
	m := c.Mount("--zone", "z1", "--flush-age", "2s", "--metrics", metrics)
	m.Sh(time.Minute, "echo kept >f")
	program := agent.Start(t)
	program.Do(agent.Request{Do: "open", Path: m.Path("f"), To: "f"})
	check := func(after, zone string) {
		t.Helper()
		config := m.Sh(time.Minute, "cat .dfs/config")
		for _, want := range []string{"zone: " + zone + "\n", "flush-age: 2s\n", "nodes: " + c.Addrs() + "\n"} {
			if !strings.Contains(config, want) {
				t.Errorf("after %s, %q is not in\n%s", after, want, config)
			}
		}
		if got := program.Do(agent.Request{Do: "pread", Handle: "f", Len: 5}); got != "kept\n" {
			t.Errorf("after %s, the open file has %q", after, got)
		}
	}
	for _, f := range []struct {
		failpoint, flag, says string
		restarts              bool
	}{
		{flag: "--op-timeout=1ms", says: "exit code 2"},
		{flag: "-oro", says: "cannot"},
		{flag: "-oallow_other", says: "cannot"},
		{flag: "--subtree=/sub", says: "cannot"},
		{flag: "--pid-file=" + filepath.Join(c.Dir, "pid"), says: "--pid-file cannot change"},
		{flag: "--metrics=" + c.Nodes[0].RPC, says: "--metrics"},
		{flag: "--foreground", says: "leave out this option"},
		{failpoint: "takeover.prepared=kill", says: "the old process goes on"},
		{failpoint: "takeover.start=kill", says: "the old version is started again", restarts: true},
		{failpoint: "takeover.mount.before=error", says: "the old version is started again", restarts: true},
	} {
		before, flags := m.Sh(time.Minute, rig.ProcessFunc+"process ."), append(strings.Fields(f.flag), "--zone=z2")
		err := m.UpgradeWith([]string{"DFS_FAILPOINTS=" + f.failpoint}, flags...)
		if err == nil || !strings.Contains(err.Error(), f.says) {
			t.Errorf("%+v: got %v", f, err)
		}
		check(f.flag+f.failpoint, "z1")
		if now := m.Sh(time.Minute, rig.ProcessFunc+"process ."); (now != before) != f.restarts {
			t.Errorf("%+v: process %s served, and now %s does", f, before, now)
		}
	}
	if err := m.Upgrade("-o", "zone=z2"); err != nil {
		t.Fatal(err)
	}
	check("an upgrade", "z2")
	m.KillWorker()
	check("a crash", "z2")
	awaitListener(t, metrics)
	program.Do(agent.Request{Do: "close", Handle: "f"})
	m.Stop(time.Minute)
}

func awaitListener(t *testing.T, addr string) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// mountThatCannotExit returns a mount whose worker is invalidating a page of the file f. That waits in
// the kernel, even after SIGKILL, for the reply to the READ of the returned call.
func mountThatCannotExit(t *testing.T, moreFailpoints string, flags ...string) (agent.Side, agent.Pending) {
	t.Helper()
	c := harness.StartCluster(t, 1)
	b := agent.NewSide(t, c)
	b.Does(agent.Request{Do: "write", Path: "f", Data: bytes.Repeat([]byte("o"), 100_000)})
	b.Opened("f", syscall.O_RDWR)
	b.Do(agent.Request{Do: "fsync", Handle: "f"})
	a := agent.Side{Mount: c.MountWith([]string{"DFS_FAILPOINTS=get.before=sleep:1h@1" + moreFailpoints}, flags...), Agent: agent.Start(t)}
	a.Opened("f", syscall.O_RDONLY)
	a.Mapped("f", 100_000, 0)
	stuck := a.Begin(agent.Request{Do: "peek", Handle: "f", Len: 1})
	if _, ok := stuck.Within(time.Second); ok {
		t.Fatal("the READ does not block")
	}
	b.Do(agent.Request{Do: "pwrite", Handle: "f", Data: []byte("n")})
	return a, stuck
}

func TestWorkerThatCannotExit_HoldsNoProgramAfterTheLastRestart(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root, who can abort a connection without /sys/fs/fuse/connections")
	}
	a, _ := mountThatCannotExit(t, ",takeover.prepared=error")
	if err := syscall.Kill(a.WorkerPID(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if r := (harness.Command{Argv: []string{"stat", "-f", a.Dir}, Timeout: 2 * time.Minute}).Exec(); r.Code != 1 {
		t.Errorf("a waiting program got %v", r.Failure())
	}
}

func TestWorkerThatCannotExit_IsReplaced(t *testing.T) {
	harness.Parallel(t)
	a, stuck := mountThatCannotExit(t, "", "--metrics", harness.FreeAddr(t), "--cache-dir", t.TempDir())
	a.KillWorker()
	stuck.OK()
	if got := a.Does(agent.Request{Do: "pread", Handle: "f", Len: 1}); got != "n" {
		t.Errorf("read(2) returned %q, want the new content", got)
	}
	must.Eventually(t, time.Minute, func() error {
		if n := strings.Count(a.Output(), `"serving metrics"`); n != 2 {
			return fmt.Errorf("%d workers have served metrics", n)
		}
		return nil
	})
}

func TestMountUpgrade_ReportsEachMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m, alone := c.Mount(), c.Mount("--supervise=false")
	old := m.WorkerPID()
	r := c.Dfs(c.Addrs(), "mount", "upgrade", "--json", c.Dir, alone.Dir, m.Dir)
	var got []struct{ Dir, OldVersion, Version, Error string }
	if err := json.Unmarshal([]byte(r.Out), &got); err != nil || len(got) != 3 || r.Code != 1 {
		t.Fatalf("exit code %d, %v: %s%s", r.Code, err, r.Out, r.Err)
	}
	if !strings.Contains(got[0].Error, "no dfs filesystem") || !strings.Contains(got[1].Error, "unmount it and mount it again") ||
		got[2].Error != "" || got[2].Dir != m.Dir || got[2].OldVersion == "" || got[2].Version == "" || m.WorkerPID() == old {
		t.Errorf("%+v", got)
	}
	m.Sh(time.Minute, "cp /bin/true inside")
	for program, says := range map[string]string{"/bin/false": "the old process goes on", m.Path("inside"): "local disk"} {
		if r := c.Dfs(c.Addrs(), "mount", "upgrade", "--program", program, m.Dir); r.Code != 1 || !strings.Contains(r.Err, says) {
			t.Errorf("%s: exit code %d, %s", program, r.Code, r.Err)
		}
	}
	m.Unmount()
}

func TestMountThatCannotRestart_FailsItsCallsAndCanBeReplaced(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m := c.MountWith([]string{"DFS_FAILPOINTS=takeover.prepared=error"})
	m.Sh(time.Minute, "echo kept >f; sync f")
	if err := syscall.Kill(m.WorkerPID(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	r := harness.Command{Argv: []string{"stat", "-f", m.Dir}, Timeout: 2 * time.Minute}.Exec()
	if code := m.Wait(time.Minute); code != 1 || !m.Logged("giving up") || r.Code != 1 {
		t.Errorf("exit code %d; a waiting program got %v", code, r.Failure())
	}
	m.Start(nil, "--replace")
	if got := m.Sh(time.Minute, "cat f"); got != "kept\n" {
		t.Errorf("got %q", got)
	}
}

// inContainer runs a script as the first process of new mount and process namespaces. It sees no
// other dfs mount, and has an empty /mnt with the programs in /mnt/bin.
func inContainer(t *testing.T, c *harness.Cluster, script string) {
	t.Helper()
	harness.NeedFUSE(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root for namespaces")
	}
	prologue := fmt.Sprintf(`umount --all --lazy --internal-only --no-canonicalize --types fuse.dfs,fuseblk.dfs || true
		if grep -E ' - fuse(blk)?.dfs ' /proc/self/mountinfo; then exit 1; fi
		cd %s; mount -t tmpfs -o mode=755 tmpfs /mnt; mkdir /mnt/bin; mount --no-canonicalize --bind . /mnt/bin; cd /mnt
		export PATH=/mnt/bin:$PATH NODES=%s DFS_RESCUE_DIR=none
		%s`, filepath.Dir(harness.Program(t, "dfs")), c.Addrs(), rig.ProcessFunc)
	r := harness.Command{Timeout: 3 * time.Minute, Argv: []string{"unshare", "--mount", "--pid", "--fork", "--kill-child",
		"--mount-proc", "sh", "-euxc", prologue + script}}.Exec()
	if err := r.Failure(); err != nil || !strings.HasSuffix(r.Out, "all is well\n") {
		t.Errorf("%v\n%s%s", err, r.Out, r.Err)
	}
}

func TestMountsOfFstabAndOfUsers_HealAndAreUpgraded(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setpriv", "fusermount3")
	inContainer(t, harness.StartCluster(t, 1, "--insecure"), `
		mknod -m 666 fuse c 10 229; mount --bind fuse /dev/fuse # the machine's own node may be only for root
		nobody() { setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; }
		theirs() { nobody sed -n 's/^process: //p' home/m/.dfs/status; }
		mkdir -p root home/m; chown -R 65534 home; ln -s bin/dfsmount mount.dfs
		./mount.dfs $NODES root -o rw,_netdev,replace,log_file=root.log,pid_file=root.pid
		nobody dfsmount $NODES home/m --log-file home/log --pid-file home/pid
		echo kept >root/f; chmod 644 root/f; sync root/f

		kill -9 $(process root) $(theirs)
		grep -x kept root/f; nobody grep -x kept home/m/f

		a=$(process root) b=$(theirs)
		dfs mount upgrade --all >said; test $(grep -c upgraded said) = 2
		test $(process root) != $a; test $(theirs) != $b
		test $(stat -c %u /proc/$(theirs)) = 65534; test $(cat /proc/$(theirs)/comm) = dfsmount

		a=$(process root) b=$(theirs)
		nobody dfs mount upgrade --all
		test $(process root) = $a; test $(theirs) != $b
		if nobody dfs mount upgrade root 2>said; then exit 1; fi; grep 'belongs to user 0' said
		if dfsmount --replace home/m --zone z 2>said; then exit 1; fi; grep 'only that user' said
		if setpriv --bounding-set -sys_ptrace,-sys_admin dfs mount upgrade root 2>said; then exit 1; fi; grep privileges said

		./mount.dfs $NODES root -o rw,_netdev,replace,log_file=root.log,pid_file=root.pid,zone=z
		grep -x 'zone: z' root/.dfs/config
		umount -i root; nobody fusermount3 -u home/m
		while [ -e root.pid ] || [ -e home/pid ]; do sleep 0.05; done
		echo all is well`)
}

func TestSupervisor_WorksAsTheFirstProcessOfAContainer(t *testing.T) {
	harness.Parallel(t)
	inContainer(t, harness.StartCluster(t, 1), `
		mkdir m
		(
			trap 'kill 1' EXIT
			until [ -s pid ]; do sleep 0.05; done
			sh -c 'sleep 0.1 & echo $! >orphan'
			old=$(process m); kill -9 $old
			test $(process m) != $old
			dfs mount upgrade m
			while [ -e /proc/$(cat orphan) ]; do sleep 0.05; done
			echo all is well
		) &
		exec dfsmount -f --pid-file pid $NODES m`)
}

func TestPackageScriptAndMountCommand_UpgradeMounts(t *testing.T) {
	harness.Parallel(t)
	if types, err := os.ReadFile("/proc/filesystems"); err != nil || !bytes.Contains(types, []byte("overlay")) {
		t.Skip("needs overlayfs")
	}
	postinst, err := os.ReadFile("../../../.packaging/postinst")
	if err != nil {
		t.Fatal(err)
	}
	inContainer(t, harness.StartCluster(t, 1), "cat >postinst <<'END'\n"+string(postinst)+`END
		mkdir x y sbin stubs; ln -s /usr/bin/dfsmount sbin/mount.dfs
		mount -t tmpfs tmpfs /run; ln -s /bin/true stubs/getent # no systemd, and no new user
		mount -t overlay -o lowerdir=/mnt/bin:/usr/bin overlay /usr/bin
		mount -t overlay -o lowerdir=/mnt/sbin:/sbin/ overlay /sbin/
		echo "$NODES /mnt/x dfs _netdev,log_file=/mnt/x.log 0 0" >fstab
		dfsmount --supervise=false --log-file y.log $NODES y
		mount --fstab fstab /mnt/x
		for call in 'configure:=' '1:=' 'configure 0.0.1:!=' '2:!='; do # dpkg and rpm install, and upgrade
			old=$(process x)
			PATH=/mnt/stubs:$PATH sh postinst ${call%:*} 2>said
			test $(process x) ${call#*:} $old
		done
		grep '/mnt/y: no supervisor' said
		mount --fstab fstab -o replace,zone=z /mnt/x; grep -x 'zone: z' x/.dfs/config
		echo all is well`)
}
