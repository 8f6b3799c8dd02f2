package sessions

import (
	"fmt"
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

// delivery is a mount that is stopped during an outage, and so saves its unsynced files.
type delivery struct {
	*harness.Mount
	t     *testing.T
	c     *harness.Cluster
	other *harness.Mount // has another --rescue-dir
	dir   string         // for the files of this case, in the root of the mounts
}

// deliveryCase runs two scripts in its directory before the outage. Its check starts the mount again.
type deliveryCase struct {
	name, synced, unsynced string
	needsRoot              bool
	check                  func(*delivery)
}

// The cases share one outage, because a mount tries for about a minute before it saves its files.
func TestNextMount_DeliversSavedFiles(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	harness.Run(t, "chmod", "a+x", c.Dir, filepath.Dir(c.Dir))
	other := c.Mount()
	mounts := make([]*delivery, len(deliveryCases))
	for i, test := range deliveryCases {
		if !test.needsRoot || os.Geteuid() == 0 {
			mounts[i] = &delivery{c.Mount(allowOther("--flush-age=1m")...), t, c, other, test.name}
			other.Sh(agent.WaitMax, fmt.Sprintf("umask 022; mkdir %s; cd %[1]s; %s; %s sync ..",
				test.name, test.synced, harness.Program(t, "dfs")))
		}
	}
	each := func(fn func(d *delivery, test deliveryCase)) {
		for i, d := range mounts {
			if d != nil {
				fn(d, deliveryCases[i])
			}
		}
	}
	each(func(d *delivery, test deliveryCase) { d.in(d.Mount, "ls -lR >/dev/null; "+test.unsynced) })
	c.Nodes[0].Kill()
	each(func(d *delivery, _ deliveryCase) { d.Signal(syscall.SIGTERM) })
	each(func(d *delivery, _ deliveryCase) {
		if code := d.Wait(2 * time.Minute); code != 1 || !d.Logged("unsynced files are saved") {
			t.Fatalf("%s: exit code %d:\n%s", d.dir, code, d.Tail(20))
		}
	})
	c.Nodes[0].Restart()
	for i, test := range deliveryCases {
		t.Run(test.name, func(t *testing.T) {
			if mounts[i] == nil {
				t.Skip("needs root to give files away")
			}
			c.In(t)
			mounts[i].t = t
			test.check(mounts[i])
		})
	}
}

func allowOther(flags ...string) []string {
	if os.Geteuid() == 0 {
		return append(flags, "-oallow_other")
	}
	return flags
}

// in runs a script in the directory of the case.
func (d *delivery) in(m *harness.Mount, script string) {
	d.t.Helper()
	m.Sh(time.Minute, fmt.Sprintf("dfs() { DFS_ADDR=%s %q \"$@\"; }; saved=%q; mount=$PWD; umask 022; cd %s; set -x\n%s",
		d.c.Addrs(), harness.Program(d.t, "dfs"), d.RescueDir, d.dir, script))
}

// wantFiles compares all files of the case, as words NAME:CONTENT. A * stands for the time in a name.
func (d *delivery) wantFiles(want string) {
	d.t.Helper()
	d.in(d.other, fmt.Sprintf(`test "$(grep -r '' | sed 's/rescued-[^:]*/rescued-*/' | LC_ALL=C sort | xargs)" = %q`, want))
}

func (d *delivery) awaitRemoval() {
	d.t.Helper()
	must.Eventually(d.t, agent.WaitMax, func() error {
		if left := must.Get(os.ReadDir(d.RescueDir)); len(left) > 0 {
			return fmt.Errorf("%v is left:\n%s", left, d.Tail(10))
		}
		return nil
	})
}

// startUntil mounts, and returns the helper when that has stopped at a failpoint, such as
// "STEP=stop@2".
func (d *delivery) startUntil(failpoint string) (helper int) {
	d.t.Helper()
	d.Start([]string{"DFS_FAILPOINTS=" + failpoint}, allowOther()...)
	must.Happen(d.t, agent.WaitMax, "the helper has stopped", func() bool {
		child := fmt.Sprintf("\nPPid:\t%d\n", d.WorkerPID())
		for _, file := range must.Get(filepath.Glob("/proc/[0-9]*/status")) {
			if status, _ := os.ReadFile(file); strings.Contains(string(status), child) { // it may have ended
				if _, err := fmt.Sscanf(file, "/proc/%d/", &helper); err == nil && rig.IsStopped(helper) {
					return true
				}
			}
		}
		return false
	})
	return helper
}

const (
	oldDatabase = "echo old | tee a-db readonly; chmod 444 readonly"
	newDatabase = "exec 3<>a-db; echo new >&3; echo new | tee b-journal c-lock"
	allNew      = "a-db:new b-journal:new c-lock:new readonly:old"
)

var deliveryCases = []deliveryCase{
	{name: "UnderTheirNamesOrBeside",
		synced:   "mkdir calm busy; echo old | tee calm/log busy/f",
		unsynced: "exec 3>>calm/log; echo more >&3; mkdir -m 750 calm/sub; echo new | tee calm/sub/f busy/g",
		check: func(d *delivery) {
			d.in(d.other, "echo theirs >busy/g; sync busy/g")
			d.Start(nil, "--read-only")
			awaitStatus(d.t, d.Mount, "the mount is read-only")
			d.Unmount()
			d.Start(nil)
			d.awaitRemoval()
			d.wantFiles("busy/f:old busy/g.rescued-*:new busy/g:theirs calm/log:more calm/log:old calm/sub/f:new")
			d.in(d.Mount, `test $(stat -c %a calm/sub) = 750; grep 'delivered: 3 saved files' ../.dfs/status
				dfs doctor | grep "$mount has delivered 1 saved file"`)
			if !d.Logged(`"as":"/` + d.dir + "/busy/g.rescued-") {
				d.t.Errorf("the log does not name the file:\n%s", d.Tail(10))
			}
			d.Unmount()
		}},
	{name: "WithSymlinks", synced: "mkdir calm busy; echo old >calm/f",
		unsynced: "ln -s f calm/l; echo new >calm/g; mkdir -m 750 new; ln -s ../calm/f new/l; ln -s f busy/l",
		check: func(d *delivery) {
			d.in(d.other, "echo theirs >busy/l; sync busy/l")
			d.Start(nil)
			d.awaitRemoval()
			d.wantFiles("busy/l:theirs calm/f:old calm/g:new")
			d.in(d.other, `test "$(readlink calm/l new/l busy/l.rescued-* | xargs)" = "f ../calm/f f"; test $(stat -c %a new) = 750`)
			d.Unmount()
		}},
	{name: "AfterAKillBetweenTwoNames", synced: oldDatabase, unsynced: newDatabase,
		check: func(d *delivery) {
			d.startUntil("rescue.publish=stop@3")
			d.wantFiles("a-db:new b-journal:new readonly:old")
			d.KillWorker()
			d.awaitRemoval()
			d.wantFiles(allNew)
		}},
	{name: "AfterAnUpgradeBeforeARename", synced: oldDatabase, unsynced: newDatabase + "; chmod 600 a-db",
		check: func(d *delivery) {
			d.startUntil("rescue.rename=stop")
			must.Succeed(d.t, d.Upgrade())
			d.awaitRemoval()
			d.wantFiles(allNew)
		}},
	{name: "OnceAlthoughUsersChangeThem", synced: "mkdir 1 2", unsynced: "echo new | tee 1/removed 2/changed",
		check: func(d *delivery) {
			d.startUntil("rescue.recorded=stop")
			d.in(d.other, "rm -r 1")
			d.Stop(agent.WaitMax)
			d.startUntil("rescue.published=stop")
			d.in(d.other, "echo changed >2/changed")
			d.Crash()
			d.Start(nil)
			d.awaitRemoval()
			d.wantFiles("2/changed:changed")
			d.in(d.other, "test ! -e 1")
		}},
	{name: "OnceWithOtherMountsAndTheCommand", synced: oldDatabase, unsynced: newDatabase,
		check: func(d *delivery) {
			helper := d.startUntil("rescue.publish=stop@2")
			second := d.c.Mount("--rescue-dir", d.RescueDir)
			awaitStatus(d.t, second, "delivering: ")
			d.in(second, fmt.Sprintf(`set +x; dfs rescue apply $saved 2>&1 | {
				read line; echo "$line" | grep 'waiting for'; test ! -e b-journal; kill -CONT %d; grep 'is gone'; }`, helper))
			d.awaitRemoval()
			d.wantFiles(allNew)
		}},
	{name: "AndUnmountsMeanwhile", synced: oldDatabase, unsynced: newDatabase, needsRoot: true,
		check: func(d *delivery) {
			d.startUntil("rescue.filled=stop@2")
			d.Unmount()
			d.wantFiles("a-db:old readonly:old")
			d.Start(nil, "--supervise=false")
			d.awaitRemoval()
			d.wantFiles(allNew)
		}},
	{name: "WhenTheObstacleIsGone",
		synced:   "mkdir free linked locked elsewhere; echo old >locked/db",
		unsynced: "exec 3<>locked/db; echo new >&3; echo new | tee free/f linked/f",
		check: func(d *delivery) {
			d.in(d.other, "rmdir linked; ln -s elsewhere linked")
			holder := agent.Start(d.t)
			holder.Do(agent.In(d.other, agent.Request{Do: "open", Path: d.dir + "/locked/db", To: "db", Flags: syscall.O_RDWR}))
			holder.Do(agent.Request{Do: "lock", Handle: "db", Flags: syscall.F_SETLK, Len: syscall.F_RDLCK})
			d.Start(nil)
			awaitStatus(d.t, d.Mount, "NOT DELIVERED: the saved files in "+d.RescueDir)
			must.Succeed(d.t, rig.Want(d.Tail(20), "is a symlink", "a program has locked it"))
			d.wantFiles("free/f:new locked/db:old")
			d.in(d.Mount, `dfs doctor | grep "$mount has not delivered"; test -z "$(find $saved -path '*/free/f')"
				dfs rescue ls $saved | grep 'free/f.* earlier'; rm linked free/f`)
			holder.Do(agent.In(d.other, agent.Request{Do: "close", Handle: "db"}))
			d.awaitRemoval()
			d.wantFiles("linked/f.rescued-*:new locked/db:new")
		}},
	{name: "WithThePermissionsOfTheirOwners", needsRoot: true,
		synced: "mkdir home; install -d -o 4002 taken",
		unsynced: `mkdir home/a; echo new | tee home/a/f taken/f; chown 4001:4100 home/a/f home/a; chmod 750 home/a
			chown 4002 taken/f`,
		check: func(d *delivery) {
			d.in(d.other, "chown 0 taken")
			for _, file := range must.Get(filepath.Glob(d.RescueDir + "/*/*/README.txt")) {
				d.in(d.other, "! setpriv --reuid "+filepath.Base(filepath.Dir(file))+" cat "+file)
			}
			d.Start(nil, allowOther()...)
			if status := awaitStatus(d.t, d.Mount, "NOT DELIVERED: "); strings.Contains(status, "/4001") {
				d.t.Errorf("the status is:\n%s%s", status, d.Tail(10))
			}
			d.wantFiles("home/a/f:new")
			d.in(d.other, `test "$(stat -c %u:%g:%a home/a home/a/f | xargs)" = "4001:4100:750 4001:4100:644"; chown 4002 taken`)
			d.awaitRemoval()
			d.wantFiles("home/a/f:new taken/f.rescued-*:new")
		}},
}
