package sessions

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
	"dfs/test/must"
)

// delivery is a mount that is stopped during an outage, and so saves its unsynced work.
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

// The cases share one outage, because a mount tries for about a minute before it saves its work.
func TestNextMount_DeliversSavedWork(t *testing.T) {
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
		if code := d.Wait(2 * time.Minute); code != 1 || !d.Logged("unsynced files are saved on the local disk") {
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
			if mounts[i].Alive() { // its leases would delay the next case
				mounts[i].Unmount()
			}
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

// wantFiles compares all files of the case, as words NAME:CONTENT. A * stands for the mark of a copy.
func (d *delivery) wantFiles(want string) {
	d.t.Helper()
	d.in(d.other, fmt.Sprintf(`test "$(grep -r '' | sed -E 's/(conflict|rescued)-[^:]*/\1-*/' | LC_ALL=C sort | xargs)" = %q`, want))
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

var deliveryCases = []deliveryCase{
	{name: "BeforeTheMountIsReady",
		synced: "mkdir d; echo old | tee d/log d/moved d/removed",
		unsynced: `exec 3>>d/log; echo more >&3; mkdir -m 750 d/sub; echo new >d/tmp; mv d/tmp d/sub/f
			mv d/moved d/here; rm d/removed; ln d/sub/f d/hard; ln -s sub/f d/soft`,
		check: func(d *delivery) {
			d.Start(nil, "--read-only")
			awaitStatus(d.t, d.Mount, "the mount is read-only")
			d.Unmount()
			d.Start(nil)
			d.in(d.Mount, `test $(stat -c %a d/sub) = 750; test d/hard -ef d/sub/f; test $(readlink d/soft) = sub/f`)
			d.wantFiles("d/hard:new d/here:old d/log:more d/log:old d/sub/f:new")
			d.awaitRemoval()
		}},
	{name: "BesideTheWorkOfOthers", synced: "echo old >f", unsynced: "echo new | tee g h",
		check: func(d *delivery) {
			d.in(d.other, "echo theirs >g; sync g")
			d.Start(nil)
			d.awaitRemoval()
			d.wantFiles("f:old g.conflict-*:new g:theirs h:new")
			d.in(d.Mount, `until dfs doctor | grep "$mount"; do sleep 0.2; done; grep g.conflict- ../.dfs/status`)
			if !d.Logged(`"path":"/`+d.dir+`/g"`) || !d.Logged(`this mount is \"g.conflict-`) {
				d.t.Errorf("the log does not name the copy:\n%s", d.Tail(10))
			}
			d.Signal(syscall.SIGTERM)
			if code := d.Wait(agent.WaitMax); code != 1 {
				d.t.Errorf("the exit code after a conflict is %d", code)
			}
		}},
	// The file is larger than the margin of a quota.
	{name: "OnceThereIsRoom", synced: "echo old >f", unsynced: "echo new >small; seq 9000000 >tmp; mv tmp large",
		check: func(d *delivery) {
			d.in(d.other, "dfs quota set /"+d.dir+" --bytes 100KiB")
			d.Start(nil)
			for _, replace := range []func(){d.KillWorker, func() { must.Succeed(d.t, d.Upgrade()) }, func() {}} {
				awaitStatus(d.t, d.Mount, "NOT DELIVERED: the saved work in "+d.RescueDir)
				d.in(d.Mount, `dfs doctor | grep "$mount has not delivered"; test ! -e large`)
				replace()
			}
			d.in(d.other, "dfs quota rm /"+d.dir)
			d.awaitRemoval()
			d.in(d.other, `test "$(ls | xargs)" = "f large small"; seq 9000000 | cmp - large`)
		}},
	{name: "UnlessTheCommandHas", synced: "echo old >f", unsynced: "echo new >g",
		check: func(d *delivery) {
			d.in(d.other, "dfs rescue apply "+d.RescueDir+" --mount $mount; test $(cat g) = new; rm g")
			d.Start(nil)
			d.wantFiles("f:old")
			if !d.Logged("the mount leaves saved files alone") {
				d.t.Errorf("the log does not tell:\n%s", d.Tail(10))
			}
		}},
	{name: "ForTheirOwners", needsRoot: true, synced: "mkdir home",
		unsynced: "mkdir home/a; echo new >home/a/f; chown 4001:4100 home/a/f home/a; chmod 750 home/a",
		check: func(d *delivery) {
			for _, pattern := range []string{"/*/*/README.txt", "/*/.log"} {
				files := must.Get(filepath.Glob(d.RescueDir + pattern))
				d.in(d.other, "! setpriv --reuid 4002 cat "+files[0])
			}
			d.Start(nil, allowOther()...)
			d.awaitRemoval()
			d.wantFiles("home/a/f:new")
			d.in(d.other, `test "$(stat -c %u:%g:%a home/a home/a/f | xargs)" = "4001:4100:750 4001:4100:644"`)
		}},
}
