package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// trashScript returns a function that runs a script in a mount. The script can call dfs, also as
// the user nobody with "$nobody dfs".
func trashScript(t *testing.T, c *harness.Cluster, m *harness.Mount) func(m *harness.Mount, script, want string) {
	harness.NeedProgram(t, "setpriv", "chattr", "unshare")
	harness.Run(t, "install", "-D", harness.Program(t, "dfs"), m.Path("bin/dfs")) // other users cannot reach the test's own copy
	return func(m *harness.Mount, script, want string) {
		t.Helper()
		const users = "nobody='setpriv --reuid=65534 --regid=65534 --clear-groups'\n"
		got := m.Sh(2*time.Minute, "PATH=$PWD/bin:$PATH; export DFS_HTTP="+
			c.Nodes[0].URL("")+"; "+users+script)
		if strings.TrimSpace(got) != want {
			t.Errorf("%s\nprints\n%s\nwant\n%s", script, got, want)
		}
	}
}

const (
	treeToDelete = `mkdir -p d/sub/deep d/empty; head -c 5000000 /dev/urandom >d/big; echo small >d/sub/deep/f; ln -s sub d/link
		chmod 640 d/sub/deep/f; setfattr -n user.note -v hello d/sub; echo shared >d/shared; ln -f d/shared outside
		describe() { find d -printf '%P %y %m %U %l\n' | sort; find d -type f | sort | xargs md5sum; getfattr -R -d d; }
		before=$(describe)
		`
	sameTree = `; dfs undelete d >/dev/null; test "$(describe)" = "$before" && echo same`
)

func TestTrash_BringsBackWhatWasDeletedAMomentAgo(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	harness.Run(t, "chmod", "a+x", c.Dir, filepath.Dir(c.Dir))
	a, b := c.Mount("-o", "allow_other"), c.Mount()
	run := trashScript(t, c, a)
	awaitTrash(t, a)

	run(a, "echo one >f; rm f; dfs undelete f >/dev/null; cat f; echo two >g; mv g f; rm f", "one")
	run(b, "dfs undelete f >/dev/null; cat f; cat .snapshots/.trash/f.~*; dfs trash ls | grep -c 'B  *f'", "two\none\none\n3")
	run(a, treeToDelete+"rm -rf d"+sameTree, "same")
	run(a, "rm -r d; "+treeToDelete+"dfs rm -r d/; test ! -e d; cat outside"+sameTree, "shared\nsame")
	run(b, "rm -r d; "+treeToDelete+"dfs rm -r dfs:/d; test ! -e d"+sameTree, "same")

	rig.Operate(t, c, 0, "snapshot", "create", "s")
	run(a, "echo three >f; rm f; dfs undelete f >/dev/null; cat f", "three")
	rig.Operate(t, c, 0, "snapshot", "create", "newer")
	run(a, "dfs trash set . off; rm f; dfs undelete f | grep -c newer; dfs trash set . 7d",
		"Files that are deleted here are not kept.\n1\nFiles that are deleted here are kept for 7d.")

	run(a, `chmod 777 .; (umask 077; echo secret >secret); rm secret; $nobody dfs undelete secret 2>&1 | grep -c "cannot open.*Permission denied"; test ! -e secret
		$nobody sh -c 'echo mine >mine; rm mine; dfs undelete mine >/dev/null; cat mine; dfs trash empty . 2>&1 | grep -c "only root"'`,
		"1\nmine\n1")
	run(a, `$nobody sh -c 'mkdir -p own/a own/b; touch own/a/f own/b/f; cp -r own all; chmod 555 own/b
		dfs rm -r all; dfs rm -r own 2>&1 | grep -c "remove own/b/f: permission denied"'; find own; test ! -e all
		chattr +i own/b/f; dfs rm -r own 2>&- || chattr -i own/b/f; dfs rm -r own; dfs rm -rf own; test ! -e own`,
		"1\nown\nown/b\nown/b/f")
	run(a, `mkdir -p ro/d/e; unshare --mount sh -c 'mount --bind ro ro; mount -o remount,bind,ro ro; dfs rm -r ro/d' 2>&1 |
		grep -c read-only; ls ro/d`, "1\ne")
	run(b, "dfs trash empty .; ls -A .snapshots/.trash", "")
	rig.Operate(t, c, 0, "fsck")
}

func TestUndelete_WarnsOfFilesThatTheDirectoryHadLostBefore(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "sqlite3")
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	run := trashScript(t, c, m)
	awaitTrash(t, m)
	// The sleep is the pause that tells the deletion of the lock from the removal of its directory.
	const used = `mkdir d; touch d/lock; rm d/lock; sleep 2.1; sqlite3 d/db 'create table t(x); insert into t values(1)'
		`
	run(m, used+`rm -r d; dfs undelete d 2>said >/dev/null; grep -c 'd/lock", .* earlier' said; grep -c 'db-journal", SQLite' said
		rm d/db-journal; sqlite3 d/db 'select x from t'; mv d restored`, "1\n1\n1")
	run(m, used+"dfs rm -r d; dfs undelete d 2>said >/dev/null; grep warning said || find d -type f", "d/db")
}

func TestUndelete_IsDurableWhenItReturns(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m, other := c.Mount("--flush-age", "1m"), c.Mount()
	run := trashScript(t, c, m)
	awaitTrash(t, m)
	run(m, "mkdir d; seq 3 >d/small; seq 30000 >d/large; dfs rm -r d; dfs undelete d >/dev/null", "")
	m.KillWorker()
	run(other, "seq 3 | cmp - d/small; seq 30000 | cmp - d/large; ls -A", "bin\nd")
}

// A container sees only a part of the mount, without .dfs/sync.
func TestUndelete_IsDurableThroughABindMountOnAnOldKernel(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m, other := c.MountWith([]string{rig.OldKernel}, rig.LongFlush), c.Mount()
	run := trashScript(t, c, m)
	awaitTrash(t, m)
	run(m, `mkdir -p part/d/sub; seq 3 >part/d/small; seq 30000 >part/d/sub/large; dfs rm -r part/d
		unshare --mount sh -ec 'mount --bind part "$PWD"; cd "$PWD"; "$0" undelete d' `+harness.Program(t, "dfs")+" >/dev/null", "")
	m.KillWorker()
	run(other, "cd part; seq 3 | cmp - d/small; seq 30000 | cmp - d/sub/large; ls -A", "d")
}

func TestRm_WalksInAClusterOfAnOlderLevel(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--max-feature-level", "9")
	m := c.Mount()
	trashScript(t, c, m)(m, treeToDelete+"cp -a d e; dfs rm d 2>&- || dfs rm -r d dfs:/e; dfs rm -r . $PWD dfs:/ 2>&- || ls", "bin\noutside")
}

func TestTrash_GivesWayOldestFirstWhenTheDiskIsFull(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "python3")
	c := harness.StartClusterOnDisks(t, 1, 1<<30, "--garbage-grace", "1s")
	m := c.Mount()
	awaitTrash(t, m)
	fillDisk(t, m, fillWithBlobs)
	m.Sh(time.Minute, "rm $(ls -v full/*)")
	must.Eventually(t, time.Minute, func() error {
		return harness.Command{Argv: []string{"dd", "if=/dev/urandom", "of=" + m.Path("new"), "bs=4M", "count=4", "conv=fsync"}}.Exec().Failure()
	})
	left := strings.Fields(m.Sh(time.Minute, "ls -v full/.snapshots/.trash"))
	if len(left) == 0 || left[0] == "b0" {
		t.Errorf("the trash has %q, want only the files that were deleted last", left)
	}
	t.Log(left)
}

// awaitTrash waits until the first leader has started the trash.
func awaitTrash(t *testing.T, m *harness.Mount) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error {
		return harness.Command{Argv: []string{"ls", m.Path(".snapshots/.trash")}}.Exec().Failure()
	})
}

func TestRm_RemovesNoMoreThanTheKernelWouldAllow(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can make bind mounts")
	}
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	run := trashScript(t, c, m)
	run(m, `mkdir -p 'a b/ro'; touch 'a b/f' 'a b/ro/f'
		unshare --mount sh -c 'mount --bind -o ro a*/ro a*/ro; dfs rm -r a*' 2>&- || echo refused; find . -path './a*'`,
		"refused\n./a b\n./a b/ro\n./a b/ro/f")
	run(m, `mkdir -p d/other; touch d/other/f; chown 7 d/other
		setpriv --bounding-set=-all,+dac_read_search dfs rm -r d 2>&- || echo refused; find . -path './d*'`,
		"refused\n./d\n./d/other\n./d/other/f")
}
