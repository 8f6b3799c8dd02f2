package harness

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/internal/cgroup"
	"dfs/test/must"
)

// Cluster is a cluster of real dfsnode processes.
type Cluster struct {
	t      testing.TB // the test that is running; see In
	root   testing.TB // the test that has started the cluster
	Dir    string     // for data, logs and mounts
	Nodes  []*Node
	flags  []string
	env    []string // of all nodes
	prefix string   // beginning of the nodes' names
	added  int      // how many nodes were ever created
	mounts int
	net    *Fabric // nil: all nodes use the loopback interface

	CommandEnv []string // additional environment variables of the command dfs

	diskBytes int64 // size of each node's Disk; 0: the nodes have plain directories
}

// Node is a node of a Cluster. Process is the running process, or the last one.
type Node struct {
	*Process
	Name    string
	RPC     string // host:port
	Data    string // directory
	Disk    *Disk  // mounted on Data; nil: Data is a plain directory
	cluster *Cluster
	program string       // empty: this version's dfsnode
	Flags   []string     // in addition to those of the cluster
	Group   cgroup.Group // for the next Start; empty: that of the test
	host    string
	ports   [4]int // RPC, gossip, HTTP, metrics
}

// StartCluster starts n nodes on the loopback interface, with additional flags, and waits until
// they have formed a cluster.
func StartCluster(t testing.TB, n int, flags ...string) *Cluster {
	t.Helper()
	return StartClusterNamed(t, "n", n, flags...)
}

// StartClusterNamed is StartCluster with another prefix for the names of the nodes than "n".
func StartClusterNamed(t testing.TB, prefix string, n int, flags ...string) *Cluster {
	t.Helper()
	c := newCluster(t, flags)
	c.prefix = prefix
	c.form(n)
	return c
}

// StartClusterWith is StartCluster with additional environment variables for all nodes, also for those
// that are added or restarted later.
func StartClusterWith(t testing.TB, env []string, n int, flags ...string) *Cluster {
	t.Helper()
	c := newCluster(t, flags)
	c.env = env
	c.form(n)
	return c
}

// form starts n nodes and waits until they have formed a cluster.
func (c *Cluster) form(n int) {
	c.t.Helper()
	c.add(n)
	for _, node := range c.Nodes {
		node.Start()
	}
	c.WaitFormed(n)
}

func newCluster(t testing.TB, flags []string) *Cluster {
	t.Helper()
	c := &Cluster{t: t, root: t, Dir: testDir(t), flags: flags, prefix: "n"}
	t.Cleanup(func() { showLogs(t, c.Dir) })
	return c
}

// add creates nodes without starting them.
func (c *Cluster) add(n int) {
	c.t.Helper()
	for range n {
		c.added++
		node := &Node{cluster: c, Name: fmt.Sprintf("%s%d", c.prefix, c.added), host: "127.0.0.1"}
		if c.net == nil {
			node.ports = [4]int(freePorts(c.t, 4))
		} else {
			node.host, node.ports = c.net.host(node.Name), [4]int{7400, 7401, 7480, 7490}
		}
		node.RPC = node.addr(0)
		node.Data = filepath.Join(c.Dir, node.Name)
		if c.diskBytes > 0 {
			node.Disk = newDisk(c.root, node.Data+".disk", node.Data, c.diskBytes)
		}
		c.Nodes = append(c.Nodes, node)
	}
}

// In lets a subtest use the cluster. Failures are those of the subtest, and its mounts are
// unmounted when it ends. The nodes keep running.
func (c *Cluster) In(t testing.TB) {
	outer := c.t
	c.t = t
	t.Cleanup(func() { c.t = outer })
}

// Add creates one more node without starting it. When it is started, it joins the others.
func (c *Cluster) Add() *Node {
	c.t.Helper()
	c.add(1)
	return c.Nodes[len(c.Nodes)-1]
}

// Remove kills a node, removes it from the cluster and from Nodes, and deletes its data.
func (c *Cluster) Remove(n *Node) {
	c.t.Helper()
	n.Kill()
	c.Nodes = slices.DeleteFunc(c.Nodes, func(other *Node) bool { return other == n })
	must.Succeed(c.t, c.Dfs(c.Addrs(), "node", "remove", "--force", n.Name).Failure())
	Run(c.t, "find", n.Data, "-mindepth", "1", "-delete")
}

func (n *Node) addr(port int) string { return net.JoinHostPort(n.host, fmt.Sprint(n.ports[port])) }

// Start starts the node, or starts it again. env has additional environment variables, such as
// "DFS_FAILPOINTS=…".
func (n *Node) Start(env ...string) {
	n.cluster.t.Helper()
	var join []string
	founders := n.cluster.Nodes
	for _, other := range founders {
		join = append(join, other.addr(1))
	}
	program := n.program
	if program == "" {
		program = Program(n.cluster.t, "dfsnode")
	}
	argv := []string{program, "--name", n.Name, "--dir", n.Data, "--listen", n.RPC,
		"--gossip", n.addr(1), "--http", n.addr(2), "--metrics", n.addr(3), "--join", strings.Join(join, ",")}
	if !slices.ContainsFunc(n.cluster.flags, func(f string) bool { return strings.HasPrefix(f, "--bootstrap-expect") }) {
		argv = append(argv, "--bootstrap-expect", fmt.Sprint(min(len(founders), 3)))
	}
	argv = append(append(argv, n.cluster.flags...), n.Flags...)
	if n.cluster.net != nil {
		argv = n.cluster.net.Within(n.Name, append(argv, "--insecure"))
	}
	if n.Group != "" {
		argv = n.Group.Within(argv)
	}
	n.Process = start(n.cluster.root, n.Name, filepath.Join(n.cluster.Dir, n.Name+".log"),
		slices.Concat(n.cluster.env, env), argv...)
}

// Restart starts a node whose process has ended.
func (n *Node) Restart(env ...string) {
	n.cluster.t.Helper()
	if n.Alive() {
		n.cluster.t.Fatalf("%s is still running", n.Name)
	}
	n.Start(env...)
}

// Addrs returns the RPC addresses of all nodes, separated by commas.
func (c *Cluster) Addrs() string {
	var all []string
	for _, n := range c.Nodes {
		all = append(all, n.RPC)
	}
	return strings.Join(all, ",")
}

// Dfs runs the command dfs with --addr addrs.
func (c *Cluster) Dfs(addrs string, args ...string) Result {
	c.t.Helper()
	argv := append([]string{Program(c.t, "dfs"), "--addr", addrs}, args...)
	if c.net != nil {
		argv = c.net.Within(clientNamespace, append(argv, "--insecure"))
	}
	if slices.Contains(args, "doctor") || slices.Contains(args, "bundle") {
		argv = WithoutMounts(argv)
	}
	return Command{Argv: argv, Env: c.CommandEnv, Timeout: 30 * time.Second}.Exec()
}

// WaitFormed waits until every running node sees a quorum, a leader, and n members that are alive.
func (c *Cluster) WaitFormed(n int) {
	c.t.Helper()
	for _, node := range c.Nodes {
		if node.Process == nil || !node.Alive() {
			continue
		}
		c.WaitFormedAt(node, n)
	}
}

// WaitFormedAt is WaitFormed for one node.
func (c *Cluster) WaitFormedAt(node *Node, n int) {
	c.t.Helper()
	must.Eventually(c.t, 40*time.Second, func() error {
		if !node.Alive() {
			return fmt.Errorf("%s has ended:\n%s", node.Name, node.Tail(5))
		}
		s, err := c.Status(node)
		if err != nil {
			return err
		}
		return formed(s, n)
	})
}

// formed returns an error unless the status shows a cluster with a quorum, a leader, and n members
// that are alive.
func formed(s *fs.Status, n int) error {
	members, alive := 0, 0
	for _, node := range s.Nodes {
		if node.Member {
			members++
		}
		if node.State == fs.NodeAlive {
			alive++
		}
	}
	if s.Cluster == "" || !s.Quorum || s.Leader == "" || members < n || alive < n {
		return fmt.Errorf("%s sees cluster %q, quorum %v, leader %q, %d members, %d alive of %d", s.Node, s.Cluster,
			s.Quorum, s.Leader, members, alive, n)
	}
	return nil
}

// Leader waits until there is a leader and returns it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	must.Eventually(c.t, 30*time.Second, func() error {
		s, err := c.Status()
		if err != nil {
			return err
		}
		if !s.Quorum {
			return fmt.Errorf("node %s sees no quorum", s.Node)
		}
		if leader = c.Node(string(s.Leader)); leader == nil || !leader.Alive() {
			return fmt.Errorf("the process of the leader %q is not running", s.Leader)
		}
		return nil
	})
	return leader
}

// Follower returns a running node that is not the leader.
func (c *Cluster) Follower() *Node {
	c.t.Helper()
	leader := c.Leader()
	for _, n := range c.Nodes {
		if n != leader && n.Alive() {
			return n
		}
	}
	c.t.Fatal("no follower is running")
	return nil
}

// After returns the node that follows n in Nodes, or the first one. In contrast to Follower, it does not
// depend on elections.
func (c *Cluster) After(n *Node) *Node { return c.Nodes[(slices.Index(c.Nodes, n)+1)%len(c.Nodes)] }

// Node returns the node with a name, or nil.
func (c *Cluster) Node(name string) *Node {
	for _, n := range c.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// WaitSettled waits until there is no more work to do for blobs: none has too few replicas, none is
// garbage, and none is staged.
// It ends the sessions that are away.
func (c *Cluster) WaitSettled(timeout time.Duration) *fs.Status {
	c.t.Helper()
	var s *fs.Status
	must.Eventually(c.t, timeout, func() (err error) {
		if s, err = c.Status(); err != nil {
			return err
		}
		c.endAway(s) // a mount that was killed keeps its staged blobs and its removed files
		if b := s.Blobs; b.UnderReplicated > 0 || b.Garbage > 0 {
			return fmt.Errorf("%d blobs have too few replicas, %d are garbage", b.UnderReplicated, b.Garbage)
		}
		return c.NothingStaged()
	})
	return s
}

// NothingStaged returns an error if a blob is staged on a running node. It asks all nodes, because
// each knows only its own disk.
func (c *Cluster) NothingStaged() error {
	for _, n := range c.Nodes {
		if n.Process == nil || !n.Alive() {
			continue
		}
		list, err := c.transactions(n)
		if err != nil {
			return err
		}
		for _, tx := range list {
			if tx.State == fs.TxPrepared || len(tx.Staged) > 0 {
				return fmt.Errorf("%s: transaction %s is %s, staged on %v", n.Name, tx.ID, tx.State, tx.Staged)
			}
		}
	}
	return nil
}

// GossipAddr returns the address for --join.
func (n *Node) GossipAddr() string { return n.addr(1) }

// URL returns the URL of a path on the node's HTTP server.
func (n *Node) URL(path string) string { return "http://" + n.addr(2) + path }

// MetricsURL returns the URL of a path on the node's metrics server.
func (n *Node) MetricsURL(path string) string { return "http://" + n.addr(3) + path }
