package commands

import (
	"os"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// The commands for trees work through a mount, with the permissions that the kernel would give the user.
func TestTreeCommands_WorkThroughAMount(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setpriv", "unshare")
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	m, other := c.Mount("-o", "allow_other"), c.Mount("--flush-age", "1m")
	other.Sh(time.Minute, `umask 022; mkdir -p src/sub; cd src; seq 30000 > sub/big; ln sub/big link; ln -s sub symlink
		mkfifo fifo; echo a > setid; chown 0:77 setid; chmod 6755 setid; echo b > own; chown 65534:77 own; chmod 6755 own
		chmod 3777 sub; mkdir -m 555 sealed; cd ..; install -d -m 2775 -o 65534 -g 88 home
		mkdir closed; echo c > closed/secret; chmod 600 closed/secret; cp `+harness.Program(t, "dfs")+` dfs`)
	m.Sh(2*time.Minute, `
		list() { (cd $1 && find . -printf '%p %y %m %U:%G %n %s %l %T@\n' | sort); }
		same() { [ "$(list $1)" = "$(list $2)" ] || { list $1; list $2; exit 1; }; cmp $1/sub/big $2/link; }
		refused() { want=$1; shift; if out=$("$@" 2>&1); then echo "$* works"; exit 1; fi; echo "$out" | grep -i "$want" || { echo "$out"; exit 1; }; }
		user="setpriv --reuid=65534 --regid=65534 --groups=77"
		! [ -e by-root ]; ./dfs clone src/ ./by-root/; same src by-root
		$user ./dfs clone src home/clone; $user cp -a src home/cp; same home/cp home/clone
		refused '"secret".*denied' $user ./dfs clone closed home/x
		refused denied $user ./dfs clone src x
		refused exists ./dfs clone src home
		refused "not in a mount" ./dfs mv src /home
		refused read-only unshare -m sh -c 'mount --bind home home; mount -o remount,bind,ro home; ./dfs clone src home/x'
		refused denied $user ./dfs mkdir x
		$user ./dfs mkdir -p home/a/b; $user ./dfs cp -r src/sub home/a/b; $user ./dfs mv home/a/b home/cp/own home/clone/
		cmp src/link home/clone/b/sub/big
		[ "$(ls -A home .snapshots | xargs)" = ".snapshots: home: a clone cp" ]`)
	rig.Operate(t, c, 0, "fsck")
}

// Through the HTTP port, too, a path in a mount means what the user sees there.
func TestMvAndClone_DoNotTakeTheFileOfThatNameInTheRoot(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	m.Sh(time.Minute, "mkdir sub; echo root > f; echo sub > sub/f; sync .")
	rig.Operate(t, c, 0, "snapshot", "create", "s")
	for _, args := range [][]string{{"clone", ".snapshots/s", "old"}, {"mv", "f", "dfs:/moved"}} {
		err := harness.Command{Argv: append([]string{harness.Program(t, "dfs")}, args...), Dir: m.Path("sub"),
			Env: []string{"DFS_ADDR=" + c.Addrs(), "DFS_HTTP=" + c.Nodes[0].URL("")}}.Exec().Failure()
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := m.Sh(time.Minute, "echo $(cat sub/old/f moved f 2>&1)"); strings.TrimSpace(got) != "sub sub root" {
		t.Errorf("the files have %q", got)
	}
}

func TestWarm_FillsTheDiskCache(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m := c.Mount("--cache-dir", t.TempDir(), "--cache-size", "64MiB")
	// The writer has the data in memory, so reads would not reach its disk cache.
	m.Sh(time.Minute, `mkdir d; head -c 20M /dev/urandom > d/big; ln d/big d/link; seq 5000 > d/small; echo x > d/tiny
		truncate -s 1P d/holes; ln -s /dev/zero d/symlink; mkfifo d/fifo; sync d/big d/small`)
	if out := rig.Operate(t, c, 0, "warm", m.Path("d")); !strings.Contains(out, "loaded 4 files with 20 MiB into the disk cache") {
		t.Errorf("warm says %q", out)
	}
	if status := m.Sh(time.Minute, "cat .dfs/status"); !strings.Contains(status, "disk cache: 20 MiB of") {
		t.Errorf("the status is\n%s", status)
	}
	if out := rig.Operate(t, c, 0, "warm", c.Mount().Path("d")); !strings.Contains(out, "uses no disk cache") {
		t.Errorf("without a disk cache, warm says %q", out)
	}
	m.Sh(time.Minute, "head -c 45M /dev/zero > d/more; sync d/more")
	if r := c.Dfs(c.Addrs(), "warm", m.Path("d")); r.Code == 0 || !strings.Contains(r.Err, "does not fit into the disk cache") {
		t.Errorf("with too much data: %+v", r)
	}
}
