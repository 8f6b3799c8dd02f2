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

	run(a, `chmod 777 .; echo public >public; rm public; $nobody dfs undelete public 2>&1 | grep -c "not restored.*denied"; test ! -e public
		$nobody sh -c 'echo mine >mine; rm mine; dfs undelete mine >/dev/null; cat mine; dfs trash empty .'
		ls .snapshots/.trash | grep -x -e public -e mine`, "1\nmine\npublic")
	run(a, `$nobody sh -c 'mkdir -p own/a own/b; touch own/a/f own/b/f; cp -r own all; chmod 555 own/b
		dfs rm -r all; dfs rm -r own 2>&1 | grep -c "remove own/b/f: permission denied"'; find own; test ! -e all
		chattr +i own/b/f; dfs rm -r own 2>&- || chattr -i own/b/f; dfs rm -r own; dfs rm -rf own; test ! -e own`,
		"1\nown\nown/b\nown/b/f")
	run(a, `mkdir -p ro/d/e; unshare --mount sh -c 'mount --bind ro ro; mount -o remount,bind,ro ro; dfs rm -r ro/d' 2>&1 |
		grep -c read-only; ls ro/d`, "1\ne")
	run(b, "dfs trash empty .; ls -A .snapshots/.trash", "")
	rig.Operate(t, c, 0, "fsck")
}

func TestUndelete_BringsBackWhatOneRemovalTookOrNothing(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "sqlite3")
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	run := trashScript(t, c, m)
	awaitTrash(t, m)
	const used = `mkdir d; touch d/lock; rm d/lock; sqlite3 d/db 'create table t(x); insert into t values(1)'
		`
	run(m, used+`rm -r d; dfs undelete d 2>said >/dev/null; grep -c 'has 2 more' said; ls d; sqlite3 d/db 'select x from t'; mv d restored`,
		"1\ndb\n1")
	run(m, used+"dfs rm -r d; dfs undelete d 2>said >/dev/null; cat said; find d -type f", "d/db")
	run(m, `mkdir -p app/db; echo rows >app/db/f; dfs trash set app/db off >/dev/null; dfs snapshot create s --addr `+c.Addrs()+` >/dev/null
		rm -r app; dfs undelete app 2>&1 | grep -c -e '--snapshot s '; test ! -e app; dfs undelete --snapshot s app >/dev/null; cat app/db/f
		rm -r app/db; dfs undelete app/db >/dev/null; cat app/db/f`, "1\nrows\nrows")
}

func TestPast_IsNotPublishedByAServerThatOwnsTheFiles(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	harness.Run(t, "chmod", "a+x", c.Dir, filepath.Dir(c.Dir))
	m := c.Mount("-o", "allow_other")
	run := trashScript(t, c, m)
	awaitTrash(t, m)
	run(m, `install -d -o nobody www; $nobody sh -c 'echo secret >www/f'; dfs snapshot create s --addr `+c.Addrs()+` >/dev/null; rm www/f
		cat .snapshots/s/www/f; $nobody cat .snapshots/s/www/f www/.snapshots/s/f www/.snapshots/.trash/f 2>&- || echo refused
		test ! -e www/.snapshots; mkdir www/.snapshots 2>&- || echo reserved`, "secret\nrefused\nreserved")
	volume := c.Mount("--subtree", "/www")
	run(volume, "test ! -e .snapshots; "+m.Path("bin/dfs")+" undelete f >/dev/null; cat f", "secret")
	run(c.Mount("-o", "allow_other,snapshot_dirs"), "$nobody cat www/.snapshots/s/f", "secret")
}

func TestTrash_IsSwitchedOffOnlyByOwnersForTheirFiles(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	harness.Run(t, "chmod", "a+x", c.Dir, filepath.Dir(c.Dir))
	m := c.Mount("-o", "allow_other")
	run := trashScript(t, c, m)
	awaitTrash(t, m)
	run(m, `install -d -m 777 team; $nobody dfs trash set team off 2>&1 | grep -c "only root and the owner"
		chown nobody team; $nobody dfs trash set team off; echo roots >team/roots; $nobody touch team/own; rm team/*
		dfs trash ls team | grep -o -e roots -e own; dfs undelete team/roots >/dev/null; cat team/roots`,
		"1\nFiles that are deleted here are not kept.\nroots\nroots")
	run(m, `dfs trash set team 30d >/dev/null; for to in 7d inherit; do ! $nobody dfs trash set team $to; done 2>&1 |
		grep -c "root's setting"; dfs trash ls team | grep -o 30d`, "2\n30d")
}

func TestPast_HasTheHolesOfASparseFile(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "xfs_io")
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	run := trashScript(t, c, m)
	awaitTrash(t, m)
	const seek = "xfs_io -r -c 'seek -a -r 0' "
	want := m.Sh(time.Minute, "dd if=/dev/urandom of=f bs=1M seek=100 count=1 iflag=fullblock status=none; truncate -s 1G f; "+seek+"f")
	rig.Operate(t, c, 0, "snapshot", "create", "s")
	run(m, "rm f; "+seek+".snapshots/s/f", strings.TrimSpace(want))
	run(m, seek+".snapshots/.trash/f", strings.TrimSpace(want))
}

func TestUndelete_IsDurableWhenItReturns(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m, other := c.Mount("--flush-age", "1m"), c.Mount()
	run := trashScript(t, c, m)
	awaitTrash(t, m)
	run(m, "mkdir d; seq 3 >d/small; seq 30000 >d/large; dfs rm -r d; dfs undelete d >/dev/null", "")
	m.Crash()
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
	m.Crash()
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
	m := c.Mount("--snapshot-dirs")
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
