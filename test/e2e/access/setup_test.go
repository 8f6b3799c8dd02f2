package access

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/manual"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// bareMachine has the programs, and no systemd. It has its own network, processes, name, /etc, /var and /mnt.
type bareMachine struct {
	t    *testing.T
	name string
	pid  int
}

func newBareMachine(t *testing.T, fabric *harness.Fabric, name string) *bareMachine {
	harness.NeedFUSE(t)
	fabric.Address(name)
	const boot = `cd $ROOT; mkdir -p etc var/lib var/log sbin; cp -a /etc/passwd /etc/group /etc/hosts /etc/alternatives etc
		ln -s $BIN/dfsmount sbin/mount.dfs; mount -t overlay -o lowerdir=sbin:/usr/sbin none /usr/sbin
		mount -n --bind etc /etc; mount -n --bind var /var; mount -nt tmpfs none /mnt; mount -nt tmpfs none /run
		hostname $NAME; echo booted; sleep infinity & wait`
	p := harness.Start(t, filepath.Join(harness.LogDir(t), name+".log"),
		[]string{"ROOT=" + t.TempDir(), "NAME=" + name, "BIN=" + filepath.Dir(harness.Program(t, "dfs"))},
		harness.WithoutMounts(fabric.Within(name,
			[]string{"unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec", boot}))...)
	p.WaitPrinted(time.Minute, "booted")
	m := &bareMachine{t, name, p.PID()}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("on %s:\n%s", name, m.try("tail /var/log/boot; dfs status").Out)
		}
	})
	return m
}

func (m *bareMachine) try(script string) harness.Result {
	return harness.Command{Timeout: 3 * time.Minute, Stdin: script, Argv: []string{"nsenter", fmt.Sprint("--target=", m.pid),
		"--net", "--mount", "--uts", fmt.Sprintf("--pid=/proc/%d/ns/pid_for_children", m.pid), "env", "-i",
		"PATH=" + filepath.Dir(harness.Program(m.t, "dfs")) + ":" + os.Getenv("PATH"), "sh", "-es"}}.Exec()
}

func (m *bareMachine) run(script string) string {
	m.t.Helper()
	r := m.try(script)
	if err := r.Failure(); err != nil {
		m.t.Fatalf("on %s: %s\n%v", m.name, script, err)
	}
	return r.Out
}

func (m *bareMachine) await(script string, texts ...string) {
	m.t.Helper()
	must.Eventually(m.t, time.Minute, func() error {
		r := m.try(script)
		return errors.Join(r.Failure(), rig.Want(r.Out, texts...))
	})
}

// setUp runs a command, and then those that it leaves to the user.
func (m *bareMachine) setUp(command string) string {
	m.t.Helper()
	out := m.run(command)
	_, left, _ := strings.Cut(out, "after each boot:")
	m.run("exec >>/var/log/boot 2>&1\n" + strings.ReplaceAll(left, "dfs ca refresh", "# dfs ca refresh"))
	return out
}

// wantRefusal checks that a command fails, and changes nothing.
func (m *bareMachine) wantRefusal(command, message string) {
	m.t.Helper()
	const list = "find /etc/ /mnt /var/lib -path '/var/lib/dfs/*' -prune -o -printf '%p %s\\n'"
	before, r := m.run(list), m.try(command)
	if after := m.run(list); r.Code == 0 || !strings.Contains(r.Err, message) || after != before {
		m.t.Errorf("%s: %+v; want %q, and no change:\n%s", command, r, message, after)
	}
}

var joinCommands = regexp.MustCompile(`echo \S+ \| dfs join \S+`)

func TestInitAndJoin_MakeAClusterWithoutSystemd(t *testing.T) {
	harness.Parallel(t)
	fabric := harness.NewFabric(t)
	a, b, c := newBareMachine(t, fabric, "a"), newBareMachine(t, fabric, "b"), newBareMachine(t, fabric, "c")
	client, ops := newBareMachine(t, fabric, "client"), newBareMachine(t, fabric, "ops")

	a.run("mkdir /mnt/used; echo mine > /mnt/used/file; dfs init --dry-run; test ! -e /etc/dfs")
	a.wantRefusal("dfs init --store /mnt/used", "is not empty")
	a.wantRefusal("dfs init --mount /mnt/used", "is not empty")
	a.wantRefusal("dfs init --store /mnt/1 --store /mnt/2", "same disk")
	a.wantRefusal("dfs init --name localhost", "give --name")
	a.wantRefusal("dfs init --address 127.0.0.1", "cannot reach this one")
	taken := fabric.ListenTCP("a", ":7480")
	a.wantRefusal("dfs init", "needs port 7480")
	must.Succeed(t, taken.Close())

	a.run("for s in 0.02 0.05 0.1 0.3; do timeout -s KILL $s dfs init || true; while pgrep dfsnode; do sleep 0.1; done; done")
	out := a.setUp("dfs init")
	joins := joinCommands.FindAllString(out, -1)
	if len(joins) != 3 || !strings.Contains(out, "authority is in /etc/dfs/ca") {
		t.Fatalf("dfs init has printed:\n%s", out)
	}
	a.await("dfs status --ready")
	a.run("rm -r /etc/dfs/ca; seq 500000 > /var/first; dfs cp /var/first dfs:/first; dfs init; test ! -e /etc/dfs/ca")

	b.wantRefusal(strings.Replace(joins[0], fabric.Address("a"), fabric.Address("ops"), 1), "no node can be reached")
	b.wantRefusal("echo nonsense | dfs join "+fabric.Address("a"), "join-token --command")
	if r := b.try(joins[0] + " --name a"); r.Code == 0 || !strings.Contains(r.Err, "--name") {
		t.Errorf("a second node of the same name: %+v", r)
	}
	b.setUp(joins[0])
	c.wantRefusal(joins[0]+" --store /var/disk", "same disk")
	c.setUp(joinCommands.FindString(a.run("dfs join-token --command")) + " --store /mnt/disk")
	client.setUp(joins[1])
	ops.setUp(joins[2])
	b.await("dfs node ls | grep '^b '")
	b.wantRefusal(joins[0]+" --dir /var/other", "to change a node that is set up")
	b.wantRefusal("dfs init", "belongs to a cluster")
	client.run(joins[1] + "; test $(grep -c dfs /etc/fstab) = 1; seq 500000 | cmp - /mnt/dfs/first; dfs ls /; dfs doctor || true")
	for _, m := range []*bareMachine{a, b, c, ops} {
		m.await("dfs fsck", "1 blob with 3 copies")
		must.Succeed(t, rig.Want(m.run("dfs ca refresh; dfs status; dfs ls /"), "3 replicas, at least 2", "first"))
	}
	for _, m := range []*bareMachine{a, b, c, client, ops} {
		for _, command := range joins {
			m.run("if grep -rlF " + strings.Fields(command)[1] + " /etc/ /var/; then exit 1; fi")
		}
		m.run(`test -z "$(find /etc/dfs -name '*.key' -perm /077)"`)
	}

	ops.run(`dfs console --listen 127.0.0.1:7481 >/var/link 2>/dev/null </dev/null &`)
	ops.await("grep key= /var/link")
	ops.run(`key="Authorization: Bearer $(sed 's/.*key=//' /var/link)"; at=http://127.0.0.1:7481
		gives() { want=$1; shift; got=$(curl -so /var/body -w '%{http_code}' "$@"); [ $got = $want ] || { echo $got "$@"; exit 1; }; }
		gives 200 $at/; gives 200 -H "$key" $at/console/overview.json; gives 200 -H "$key" $at/v1/fs/first
		for path in console/overview.json v1/fs/first console/../v1/fs/a.js console/..%2fv1/fs/a.js; do
			gives 401 --path-as-is $at/$path; gives 401 --path-as-is -H 'Authorization: Bearer guess' $at/$path
		done
		gives 403 -H "$key" -H 'Host: other.test' $at/console/overview.json
		add() { gives "$@" -H "$key" -H 'Content-Type: application/json' -d '{"Role": "mount"}' $at/console/machine/add; }
		add 403 -H 'Origin: http://127.0.0.1:8000'; add 200; grep 'dfs join' /var/body
		gives 200 -H "$key" -H 'Content-Type: application/json' -d '{"Node": "b", "For": "1h"}' $at/console/node/maintenance`)
	ops.await("dfs events | grep 'under maintenance'", "(ops in the console")

	ops.run(`dfs account add alice --user root > /var/secret; mkdir /var/trust; cp /etc/dfs/tls/ca.crt /var/trust; mv /etc/dfs /var/away
		dfs cp /var/link dfs:/by-account --http ` + fabric.Address("a") + ` --token-file /var/secret --tls-dir /var/trust`)
}

func TestJoin_MakesAWitness_AndAClientOutlivesTheOnlyNodeThatItKnew(t *testing.T) {
	harness.Parallel(t)
	fabric := harness.NewFabric(t)
	a, b, c := newBareMachine(t, fabric, "a"), newBareMachine(t, fabric, "b"), newBareMachine(t, fabric, "c")
	client := newBareMachine(t, fabric, "client")
	commands := manual.ReadPage(t, "two-servers.md").Next("Set up the machines")
	printed := func(option string) string {
		must.Succeed(t, rig.Want(commands, option))
		return option
	}

	joins := joinCommands.FindAllString(a.setUp(printed("dfs init --replicas 2")), -1)
	a.await("dfs status --ready")
	client.setUp(joins[1])
	b.setUp(joins[0])
	c.setUp(joins[0] + printed(" --witness"))
	b.await("dfs status; dfs node ok-to-stop --each", "voter, witness", "2 replicas, at least 2")
	client.run("seq 500000 > /mnt/dfs/first; sync /mnt/dfs/first; dfs ca refresh; umount /mnt/dfs")

	// A machine that has a certificate keeps it, also if it cannot join.
	twin := newBareMachine(t, fabric, "twin")
	twin.run("mkdir -p /etc/dfs/tls; echo " + strings.TrimSpace(b.run("tar -C /etc/dfs/tls -cz . | base64 -w0")) +
		" | base64 -d | tar -C /etc/dfs/tls -xz")
	twin.wantRefusal(joins[0]+" --name b", "first move b.crt")

	a.run("pkill -KILL dfsnode") // it sees only the processes of this machine
	client.run("mount /mnt/dfs; seq 500000 | cmp - /mnt/dfs/first; echo x > /mnt/dfs/second; sync /mnt/dfs/second")
	client.await("dfs ls /", "second")

	b.await("dfs node ls | grep '^a ' | grep -e dead -e left")
	b.await("dfs node remove a --force --yes")
	twin.run("rm -r /etc/dfs")
	join := joinCommands.FindString(b.run("dfs join-token --command --uses 2"))
	if r := twin.try(join + " --name a"); r.Code == 0 || !strings.Contains(r.Err, "was removed") {
		t.Errorf("a node with the name of a removed one: %+v", r)
	}
	twin.setUp(join)
	b.await("dfs node ls | grep '^twin '", "alive")
}
