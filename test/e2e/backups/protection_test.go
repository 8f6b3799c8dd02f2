package backups

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

func TestCommands_OnAMountOfASubtreeConcernOnlyThat(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "script")
	c := harness.StartCluster(t, 1)
	c.Mount().Sh(time.Minute, "mkdir -p scratch/own; for f in f scratch/f scratch/own/f; do head -c 3M /dev/urandom >$f; done; ln scratch/f scratch/g")
	m := c.Mount("--subtree", "/scratch")
	check := func(code int, says string, args ...string) {
		t.Helper()
		if err := rig.Dfs(c, c.Addrs(), code, []string{says}, args...); err != nil {
			t.Error(err)
		}
	}
	onTerminal := func(answer string) harness.Result {
		script := `echo "$1" | script -qec "$2 --addr $3 policy set . --replicas 1" /dev/null`
		return harness.Command{Argv: []string{"sh", "-c", script, "sh", answer, harness.Program(t, "dfs"), c.Addrs()},
			Dir: m.Dir, Timeout: time.Minute}.Exec()
	}
	check(0, "the policy of /scratch/own is set: 3 replicas", "policy", "set", m.Path("own"), "--replicas", "3")
	if r := onTerminal("n"); r.Code != 1 || !strings.Contains(r.Out,
		"3.0 MiB of files in /scratch will have 1 replica instead of 3") {
		t.Errorf("declined: exit code %d, %s", r.Code, r.Out)
	}
	check(0, "replicas    3", "policy", "show", m.Dir)
	if r := onTerminal("y"); r.Code != 0 || !strings.Contains(r.Out, "the policy of /scratch is set: 1 replica") {
		t.Errorf("confirmed: exit code %d, %s", r.Code, r.Out)
	}
	check(0, "replicas    3", "policy", "show", "/")
	check(0, "3.0 MiB of files in /scratch/own will have 1 replica", "policy", "rm", m.Path("own"))
	check(0, "the quota of /scratch is set\n  1.5 GiB (1610612736 bytes), 10 inodes", "quota", "set", m.Dir, "--bytes",
		"1.5GiB", "--inodes", "010")
	check(2, "empty", "quota", "set", "", "--bytes", "1")
	check(0, "/scratch/f: file", "explain", m.Path("f"))
	check(0, "own/", "ls", m.Dir, "--http", c.Nodes[0].URL(""))
}

// sharedMount returns a mount that other users can use.
func sharedMount(t *testing.T) (*harness.Cluster, *harness.Mount) {
	harness.NeedProgram(t, "curl", "setpriv", "setfacl")
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	harness.Run(t, "chmod", "a+x", c.Dir, filepath.Dir(c.Dir))
	return c, c.Mount("-o", "allow_other,snapshot_dirs")
}

func TestSnapshot_IsProtectedByTodaysPermissionsToo(t *testing.T) {
	harness.Parallel(t)
	c, m := sharedMount(t)
	files := map[string]bool{"same": true, "deleted": true, "gone/f": true, "group": true,
		"chmod": false, "replaced": false, "renamed": false, "acl": false, "dir/f": false, "newdir/f": false, "opened": false,
		"public": false}
	m.Sh(time.Minute, "umask 000; mkdir d; cd d; mkdir gone dir newdir; for f in same deleted gone/f group chmod replaced renamed acl dir/f newdir/f opened public; do echo old >$f; done; chmod 600 opened; chmod 644 public")
	rig.Operate(t, c, 0, "snapshot", "create", "s")
	m.Sh(time.Minute, "cat d/.snapshots/s/*/f d/.snapshots/s/chmod") // the kernel has looked up the names
	c.Mount().Sh(time.Minute, `cd d; rm -r deleted gone newdir; chmod 600 chmod renamed; mv renamed elsewhere; chmod 666 opened; chmod 700 dir; mkdir -m 700 newdir
		install -m 600 same new; mv new replaced; setfacl -m u:nobody:- acl; chgrp nogroup group; chmod 660 group`)
	login := "nobody:" + rig.AddAccount(t, c, "add", "nobody")
	for name, readable := range files {
		for _, path := range []string{"d/.snapshots/s/" + name, ".snapshots/s/d/" + name} {
			for _, argv := range [][]string{{"cat", m.Path(path)}, {"curl", "-sSf", "-u", login, c.Nodes[0].URL("/v1/past/" + path)}} {
				r := rig.RunAsNobody(argv...)
				if denied := strings.Contains(r.Err, "Permission denied") || strings.Contains(r.Err, "403"); readable &&
					r.Out != "old\n" || !readable && !denied {
					t.Errorf("%s: %q, %q; readable: want %v", argv, r.Out, r.Err, readable)
				}
			}
		}
	}
	if r := rig.RunAsNobody("ls", m.Path("d/.snapshots/s/dir")); r.Code == 0 {
		t.Errorf("a directory that is private today lists %q", r.Out)
	}
	const other = "setpriv --reuid 4321 --regid 4321 "
	m.Sh(time.Minute, "cd d/.snapshots/s; cat chmod; "+other+"--groups nogroup cat group; "+other+"--clear-groups --inh-caps +dac_read_search --ambient-caps +dac_read_search cat chmod")
	if got := m.Sh(time.Minute, "stat -c %a d/.snapshots/s/chmod"); got != "666\n" {
		t.Errorf("the snapshot has the mode %s", got)
	}
}

func TestUndelete_BringsParentsBackAsTheyWere(t *testing.T) {
	harness.Parallel(t)
	c, m := sharedMount(t)
	m.SwitchTrashOff(".") // so that the file comes from the snapshot
	const describe = "stat -c '%n %a %U %G %Y' home/private home/private/in home/private/in/f; getfacl -R home/private/in; getfattr -d home/private"
	want := m.Sh(time.Minute, `install -d -o nobody -g nogroup home; install -d -m 700 -o nobody -g nogroup home/private; install -d -m 2750 -o nobody -g nogroup home/private/in
		echo diary >home/private/in/f; touch home/private/other; chown -R nobody: home; setfattr -n user.k -v v home/private; setfacl -m u:4321:rx home/private/in
		setfacl -d -m u:1234:rwx home; touch -d 2001-01-01 home/private home/private/in; `+describe)
	rig.Operate(t, c, 0, "snapshot", "create", "s")
	program := m.Path("dfs") // other users cannot reach the test's own copy
	harness.Run(t, "install", harness.Program(t, "dfs"), program)
	for _, user := range []string{"", "setpriv --reuid nobody --regid nogroup --clear-groups "} {
		if got := m.Sh(time.Minute, "rm -r home/private; "+user+program+" undelete home/private/in/f >/dev/null; "+describe); got != want {
			t.Errorf("%q: got\n%swant\n%s", user, got, want)
		}
		if got := m.Sh(time.Minute, "ls -A home home/private"); got != "home:\nprivate\n\nhome/private:\nin\n" {
			t.Errorf("%q: the directories have %q", user, got)
		}
	}
}
