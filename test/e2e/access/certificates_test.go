package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/fs/durable"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

// certified is a cluster with TLS on loopback. Each machine uses its directory in that of the authority.
type certified struct {
	*harness.Cluster
	t  *testing.T
	ca string
}

// startCertified starts n nodes.
func startCertified(t *testing.T, n int, flags ...string) *certified {
	t.Helper()
	harness.NeedFUSE(t)
	return addCertified(t, harness.StartCluster(t, 0, append(flags, "--bootstrap-expect="+fmt.Sprint(n))...), n)
}

// addCertified starts n nodes in an empty cluster.
func addCertified(t *testing.T, empty *harness.Cluster, n int) *certified {
	t.Helper()
	c := &certified{t: t, ca: filepath.Join(t.TempDir(), "dfs-ca"), Cluster: empty}
	must.Succeed(c.t, pki.InitCA(c.ca))
	c.issue("ops", pki.Request{Role: pki.RoleAdmin, Name: "ops"})
	for range n {
		node := c.Add()
		node.Flags = []string{"--tls-dir", c.issue(node.Name, pki.Request{Role: pki.RoleNode, Name: node.Name})}
	}
	for _, node := range c.Nodes {
		node.Start()
	}
	c.awaitHealthy()
	return c
}

// issue replaces the directory of a machine, and returns its path.
func (c *certified) issue(machine string, r pki.Request) string {
	c.t.Helper()
	dir := filepath.Join(c.ca, machine)
	must.Succeed(c.t, os.RemoveAll(dir), pki.Issue(c.ca, dir, r))
	return dir
}

func (c *certified) dfs(args ...string) harness.Result {
	return c.Dfs(c.Addrs(), append(args, "--tls-dir", filepath.Join(c.ca, "ops"))...)
}

// renew runs "dfs ca renew" for some machines.
func (c *certified) renew(machines string) {
	c.t.Helper()
	harness.Shell(c.t, time.Minute, c.ca, harness.Program(c.t, "dfs")+" ca renew --dir . "+machines)
}

// awaitHealthy waits until each node that runs accepts the operator, and sees a quorum.
func (c *certified) awaitHealthy() {
	c.t.Helper()
	for _, n := range c.Nodes {
		must.Eventually(c.t, time.Minute, func() error {
			r := c.Dfs(n.RPC, "status", "--tls-dir", filepath.Join(c.ca, "ops"))
			return errors.Join(r.Failure(), rig.Want(r.Out, "quorum ok"))
		})
	}
}

func inMount(m *harness.Mount, script string) harness.Result {
	return harness.Command{Argv: []string{"sh", "-ec", script}, Dir: m.Dir, Env: []string{"LC_ALL=C"}}.Exec()
}

// await repeats a script in a mount until it succeeds and prints all of texts.
func (c *certified) await(m *harness.Mount, script string, texts ...string) {
	c.t.Helper()
	must.Eventually(c.t, time.Minute, func() error {
		r := inMount(m, script)
		return errors.Join(r.Failure(), rig.Want(r.Out, texts...))
	})
}

func logLines(p *harness.Process, text string) (n int) {
	for line := range strings.Lines(p.Tail(1 << 20)) {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n
}

// wantRefused checks what a mount with a refused certificate says. The mount is hard, so a call that
// does not fail hangs.
func (c *certified) wantRefused(m *harness.Mount, why string, scripts ...string) {
	c.t.Helper()
	c.await(m, "cat .dfs/status", "REFUSES THE CERTIFICATE", why)
	for _, script := range scripts {
		if r := inMount(m, script); !strings.Contains(r.Err, "Permission denied") {
			c.t.Errorf("%s: %+v", script, r)
		}
	}
	if os.Geteuid() != 0 {
		return
	}
	// The doctor must not use the mounts of other tests, whose umount would fail meanwhile.
	const onlyOwn = `awk -v own="$0" '$3 ~ /^fuse(blk)?[.]dfs$/ && $2 != own {print $2}' /proc/mounts |
		xargs -r umount --lazy --no-canonicalize; exec "$@"`
	doctor := harness.Command{Argv: []string{"unshare", "--mount", "--propagation", "private", "sh", "-c", onlyOwn, m.Dir,
		harness.Program(c.t, "dfs"), "doctor", "--addr", c.Addrs(), "--tls-dir", filepath.Join(c.ca, "ops")}}
	must.Eventually(c.t, time.Minute, func() error { // the doctor gives a mount one second
		return rig.Want(doctor.Exec().Out, "the mount at "+m.Dir+" cannot use its cluster: permission denied: "+why)
	})
}

func TestRefusedCertificate_FailsCallsAtOnceUntilItIsReplaced(t *testing.T) {
	harness.Parallel(t)
	c := startCertified(t, 1)
	dir := c.issue("laptop", pki.Request{Role: pki.RoleMount, Name: "laptop"})
	first := c.Mount("--tls-dir", dir)
	first.Sh(time.Minute, "seq 300000 > blob; mkdir d; sync blob")
	first.Unmount()
	m := c.Mount("--tls-dir", dir, "-o", "hard", "--op-timeout", "1h")
	m.Sh(time.Minute, "ls -l")

	must.Succeed(c.t, c.dfs("ca", "revoke", "laptop").Failure())
	c.wantRefused(m, `the certificate "laptop" was revoked`, "cat blob", "mkdir d/new", "echo x > f")
	r := harness.Command{Argv: []string{harness.Program(t, "dfsmount"), "--foreground", "--tls-dir", dir,
		"--connect-timeout", "1h", c.Addrs(), c.MountPoint("refused")}}.Exec()
	must.Succeed(c.t, rig.Want(r.Err, `permission denied: the certificate "laptop" was revoked`))

	c.issue("laptop", pki.Request{Role: pki.RoleMount, Name: "laptop-2"})
	c.await(m, "seq 300000 | cmp - blob; mkdir -p d/new; sync d; cat .dfs/status", "cluster: answers", "laptop-2")
	if inMount, inNode := logLines(m.Process, "refuses this machine's"), logLines(c.Nodes[0].Process, "was revoked"); inMount != 1 ||
		inNode != 1 {
		t.Errorf("the mount has logged the refusal %d times, and the node %d times", inMount, inNode)
	}
}

// This waits for a real certificate to expire.
func TestExpiredCertificate_FailsCallsAtOnceAndLosesNothing(t *testing.T) {
	tier.Soak.Test(t)
	harness.Parallel(t)
	c := startCertified(t, 3)
	life := 30 * time.Second
	dir := c.issue("laptop", pki.Request{Role: pki.RoleMount, Name: "laptop", Life: life})
	ends := time.Now().Add(life)
	// Another process seems to renew the certificate all the time.
	lock, err := durable.Lock(dir)
	must.Succeed(c.t, err)
	m := c.Mount("--tls-dir", dir, "-o", "hard", "--op-timeout", "1h", "--flush-age", "1m")
	m.Sh(time.Minute, "seq 300000 > unsynced")
	f, err := os.OpenFile(m.Path("open"), os.O_CREATE|os.O_RDWR, 0o644)
	must.Succeed(c.t, err)
	defer f.Close()
	_, err = f.Write(make([]byte, 1<<20))
	must.Succeed(c.t, err)
	time.Sleep(time.Until(ends))
	c.wantRefused(m, `the certificate "laptop" has expired`, "sync unsynced")
	began := time.Now()
	if err := f.Sync(); !errors.Is(err, syscall.EACCES) {
		t.Errorf("fsync: %v", err)
	}
	t.Logf("fsync has failed after %v", time.Since(began))
	must.Succeed(c.t, lock.Close())
	c.renew("laptop")
	c.await(m, "sync unsynced open")
	c.Mount("--tls-dir", dir).Sh(time.Minute, "seq 300000 | cmp - unsynced; test $(wc -c < open) = 1048576")
}

func TestCluster_ComesBackAfterItsCertificatesHaveExpired(t *testing.T) {
	harness.Parallel(t)
	c := startCertified(t, 1)
	must.Succeed(c.t, c.dfs("snapshot", "create", "before").Failure(), c.dfs("ca", "revoke", "--force", "thief").Failure())
	node := c.Nodes[0]
	node.Stop(time.Minute)
	for name, role := range map[string]pki.Role{node.Name: pki.RoleNode, "ops": pki.RoleAdmin, "laptop": pki.RoleMount,
		"thief": pki.RoleAdmin} {
		c.issue(name, pki.Request{Role: role, Name: name, From: time.Now().AddDate(-1, 0, 0)})
	}
	node.Restart()
	must.Succeed(c.t, rig.Want(c.dfs("status").Err, `the certificate "ops" has expired`, "dfs ca renew"))
	c.renew("ops laptop thief")
	c.awaitHealthy()
	c.Mount("--tls-dir", filepath.Join(c.ca, "laptop")).Sh(time.Minute, "test -d .snapshots/before")
	must.Succeed(c.t, rig.Want(c.Dfs(c.Addrs(), "status", "--tls-dir", filepath.Join(c.ca, "thief")).Err, `"thief" was revoked`))
}

func TestClocksThatJumpByYears_CostNoSnapshotAndNeedNoOperator(t *testing.T) {
	tier.Soak.Test(t)
	harness.Parallel(t)
	const year = 365 * 24 * time.Hour
	c := startCertified(t, 3)
	var clocks []*harness.Clock
	for _, n := range c.Nodes {
		clocks = append(clocks, harness.NewClock(t))
		n.Stop(time.Minute)
		clocks[len(clocks)-1].Restart(n)
	}
	c.awaitHealthy()
	must.Succeed(c.t, c.dfs("snapshot", "schedule", "--hourly", "1", "--daily", "1").Failure())
	laptop, dir := harness.NewClock(t), c.issue("laptop", pki.Request{Role: pki.RoleMount, Name: "laptop"})
	m := laptop.Mount(c.Cluster, "--tls-dir", dir, "-o", "hard")
	setNodes := func(ahead time.Duration, nodes ...int) {
		for _, i := range nodes {
			clocks[i].Set(ahead)
		}
	}
	restart := func(nodes ...int) {
		for _, i := range nodes {
			c.Nodes[i].Kill()
			clocks[i].Restart(c.Nodes[i])
		}
	}
	// awaitLine waits until the nodes have logged a text more often than before the call of do.
	awaitLine := func(text string, do func()) {
		t.Helper()
		count := func() (n int) {
			for _, node := range c.Nodes {
				n += logLines(node.Process, text)
			}
			return n
		}
		before := count()
		do()
		must.Eventually(t, 3*time.Minute, func() error {
			if count() == before {
				return fmt.Errorf("no node has logged %q", text)
			}
			return nil
		})
	}
	const write = "seq 100000 > f; sync f"
	snapshots := func(n int) string {
		t.Helper()
		must.Eventually(t, 3*time.Minute, func() error {
			return inMount(m, fmt.Sprintf("test $(ls .snapshots | wc -l) -ge %d", n)).Failure()
		})
		return m.Sh(time.Minute, "ls .snapshots")
	}

	t.Log("a day passes")
	setNodes(25*time.Hour, 0, 1, 2)
	before := strings.Fields(snapshots(2))

	t.Log("all nodes jump forward while they run, and back")
	awaitLine("TLS certificate renewed", func() { setNodes(3*year, 0, 1, 2) })
	snapshots(4)
	setNodes(0, 0, 1, 2)
	c.awaitHealthy()
	c.await(m, write)
	must.Succeed(c.t, rig.Want(snapshots(6), before...))

	t.Log("the leader starts in the future")
	leader := slices.IndexFunc(c.Nodes, func(n *harness.Node) bool {
		return strings.Contains(c.dfs("status", "--json").Out, `"Leader": "`+n.Name+`"`)
	})
	awaitLine("signs a new one", func() { setNodes(3*year, leader); restart(leader) })
	c.await(m, write)
	setNodes(0, leader)
	c.awaitHealthy()

	t.Log("a node starts before the authority was made")
	setNodes(-5*year, 0)
	restart(0)
	c.Nodes[0].Wait(time.Minute)
	must.Succeed(c.t, rig.Want(c.Nodes[0].Tail(1), "the certificate authority is not yet valid", "set the clock"))
	setNodes(0, 0)
	clocks[0].Restart(c.Nodes[0])

	t.Log("the mount's clock is wrong when it has to connect")
	for ahead, says := range map[time.Duration]string{3 * year: "probably ahead", -3 * year: "is behind"} {
		laptop.Set(ahead)
		restart(0, 1, 2)
		c.await(m, "cat .dfs/status", "DOES NOT ANSWER", says)
		laptop.Set(0)
		c.await(m, write)
	}
	c.awaitHealthy()
	must.Succeed(c.t, rig.Want(snapshots(2), before...))
}

func TestDeadNode_CausesAFewLogLines(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	dead := c.Follower()
	others := []*harness.Process{m.Process}
	for _, n := range c.Nodes {
		if n != dead {
			others = append(others, n.Process)
		}
	}
	leader, logged := c.Leader(), map[*harness.Process]int{}
	for _, p := range others {
		logged[p] = logLines(p, "")
	}
	dead.Kill()
	must.Eventually(t, time.Minute, func() error {
		m.Sh(time.Minute, "seq 30000 > f; sync f")
		return rig.Want(leader.Tail(1000), "declared dead")
	})
	for _, p := range others {
		counts := map[string]int{}
		for _, line := range strings.Split(p.Tail(1<<20), "\n")[logged[p]:] {
			var record struct{ Msg string }
			if json.Unmarshal([]byte(line), &record) != nil || !strings.Contains(line, dead.RPC+": connect: connection refused") {
				continue
			}
			if counts[record.Msg]++; counts[record.Msg] == 3 {
				t.Errorf("%q is logged again and again:\n%s", record.Msg, p.Tail(50))
			}
		}
	}
	dead.Restart()
	must.Eventually(t, time.Minute, func() error { return rig.Want(leader.Tail(1000), `"was":"dead"`) })
}

func TestRenewalInMemory_ReachesTheNextWorkers(t *testing.T) {
	harness.Parallel(t)
	c := startCertified(t, 1, "--replicas=1")
	const life, left = 10 * time.Minute, 15 * time.Second
	ends := time.Now().Add(left)
	dir := c.issue("m", pki.Request{Role: pki.RoleMount, Name: "m", From: ends.Add(-life), Life: life})
	must.Succeed(t, os.Mkdir(filepath.Join(dir, "m.key.next"), 0o700)) // writing fails, even for root
	m := c.Mount("--tls-dir", dir)
	c.await(m, "cat .dfs/status", "renewed only in memory")
	time.Sleep(time.Until(ends.Add(time.Second)))
	must.Succeed(t, c.dfs("mount", "upgrade", m.Dir).Failure())
	m.Sh(time.Minute, "echo a > a; sync a")
	m.KillWorker()
	c.await(m, "echo b > b; sync b; cat .dfs/status", "restarts after a crash: 1", "renewed only in memory")
}

func TestNodeWithAFullDisk_LearnsOfARevocation(t *testing.T) {
	harness.Parallel(t)
	c := addCertified(t, harness.StartClusterOnDisks(t, 0, 1<<30, "--bootstrap-expect=3"), 3)
	thief, full := c.issue("thief", pki.Request{Role: pki.RoleAdmin, Name: "thief"}), c.Nodes[2]
	full.Disk.Take(full.Disk.Free() - (30 << 20))
	changes := 0
	must.Happen(t, time.Minute, "the node steps aside", func() bool {
		changes++
		c.dfs("snapshot", "create", fmt.Sprint("s", changes))
		return full.Logged("this node steps aside")
	})
	must.Succeed(t, c.dfs("ca", "revoke", "thief").Failure())
	must.Eventually(t, time.Minute, func() error {
		return rig.Want(c.Dfs(full.RPC, "status", "--tls-dir", thief).Err, `"thief" was revoked`)
	})
}
