package harness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/dfsnode/node"
	"dfs/fs"
	"dfs/test/must"
)

// Local is a cluster in the process of the test. It uses the same code as the commands, but no
// FUSE. It starts faster than processes do, runs under the race detector, and lets a test fail any
// step of any node or client at any time.
//
// The network is interrupted where connections are made. This affects RPC and Raft, but not gossip.
type Local struct {
	// EndsSilentSessions gives later clients the sessions of gateways. That of a dead mount stays
	// for a day.
	EndsSilentSessions bool

	t     testing.TB
	dir   string
	Nodes []*LocalNode

	clients []*LocalClient

	mu  sync.Mutex
	cut map[string]bool // interrupted connections: "from→to", by name
}

// LocalNode is a node of a Local cluster.
type LocalNode struct {
	Name   string
	Faults *Steps
	local  *Local
	config node.Config
	node   *node.Node
	stop   context.CancelFunc
	done   chan error // receives the result of Run
	starts int        // how often the node was started
}

// LocalClient is a mount without FUSE.
type LocalClient struct {
	*mount.Client
	Name   string
	Faults *Steps
	local  *Local
}

var errCut = errors.New("the network is interrupted")

// procsMin is the GOMAXPROCS of dfsnode and dfsmount on a small machine. With less, a few threads that
// wait in the kernel hold up the heartbeats of all nodes.
const procsMin = 8

// StartLocal starts n nodes and waits until they have formed a cluster.
func StartLocal(t testing.TB, n int) *Local {
	t.Helper()
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), procsMin))
	l := &Local{t: t, dir: testDir(t), cut: map[string]bool{}}
	l.start(n, n)
	return l
}

// Grow starts n more nodes, which join the cluster, and waits until they are members. Their names
// continue the numbering.
func (l *Local) Grow(n int) []*LocalNode {
	l.t.Helper()
	l.start(n, 0)
	return l.Nodes[len(l.Nodes)-n:]
}

// start starts n nodes and waits until they are members. founders is the number of nodes that form
// a new cluster; 0: the nodes join the existing one.
func (l *Local) start(n, founders int) {
	l.t.Helper()
	ports := freePorts(l.t, 2*n)
	before := len(l.Nodes)
	for i := range n {
		name := fmt.Sprintf("n%d", before+i+1)
		l.Nodes = append(l.Nodes, &LocalNode{Name: name, Faults: newSteps(l.t), local: l, config: node.Config{
			Name: name, Dir: filepath.Join(l.dir, name), Listen: address(ports[2*i]), Gossip: address(ports[2*i+1]),
			HTTP: "off", Metrics: "off", BootstrapExpect: founders, Voters: 5, Replicas: 3, Placement: "weighted",
			SessionTimeout: 2 * time.Second, GarbageGrace: 200 * time.Millisecond, SweepInterval: 300 * time.Millisecond,
			CompactEvery: time.Second, ReplaceAfter: 10 * time.Minute,
		}})
	}
	var join []string
	for _, x := range l.Nodes {
		join = append(join, x.config.Gossip)
	}
	for _, x := range l.Nodes[before:] {
		x.config.Join = strings.Join(join, ",")
		x.config.Log.Level, x.config.Log.Format = "info", "text"
		if err := x.config.Validate(); err != nil {
			l.t.Fatal(err)
		}
		x.Start()
	}
	l.WaitFormed()
}

func address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// Start starts the node on its data directory.
func (x *LocalNode) Start() {
	x.local.t.Helper()
	log := slog.New(slog.NewTextHandler(testWriter{x.local.t, x.Name}, &slog.HandlerOptions{Level: slog.LevelError}))
	ctx, stop := context.WithCancel(context.Background())
	n, err := node.Open(ctx, x.config, node.Deps{Version: "test", Faults: x.faults, Logger: log})
	if err != nil {
		stop()
		x.local.t.Fatalf("%s: %v", x.Name, err)
	}
	x.node, x.stop, x.done = n, stop, make(chan error, 1)
	go func() {
		err := n.Run(ctx)
		x.done <- errors.Join(err, n.Close())
	}()
	if x.starts++; x.starts == 1 {
		x.local.t.Cleanup(x.end)
	}
}

// faults is called at each step of the node.
func (x *LocalNode) faults(step string) error {
	if to, ok := strings.CutPrefix(step, "dial:"); ok && x.local.isCut(x.Name, to) {
		return errCut
	}
	return x.Faults.at(step)
}

// end stops the node if it runs.
func (x *LocalNode) end() {
	if x.stop == nil {
		return
	}
	x.Faults.Clear()
	x.stop()
	<-x.done // errors do not matter here; the network may be interrupted
	x.stop = nil
}

// Crash simulates the sudden end of the process: the node's messages reach nobody from now on, and
// after a restart it has the files as they were at that moment. In contrast to a power cut, data
// that was written but not synced survives.
func (x *LocalNode) Crash() {
	x.local.t.Helper()
	x.local.Isolate(x.Name)
	copied := fmt.Sprintf("%s.%d", x.config.Dir, x.starts)
	must.Eventually(x.local.t, 30*time.Second, func() error { return copyAtRest(x.config.Dir, copied) })
	x.end()
	// The node recognizes a copied directory by this file. After a crash it is still the same file.
	mark := filepath.Join("meta", "wal", "mark")
	content, err := os.ReadFile(filepath.Join(copied, mark))
	if err == nil {
		err = errors.Join(os.WriteFile(filepath.Join(x.config.Dir, mark), content, 0o600),
			os.Rename(filepath.Join(x.config.Dir, mark), filepath.Join(copied, mark)))
	}
	if err != nil {
		x.local.t.Fatal(err)
	}
	if err := os.RemoveAll(x.config.Dir); err != nil {
		x.local.t.Fatal(err)
	}
	if err := os.Rename(copied, x.config.Dir); err != nil {
		x.local.t.Fatal(err)
	}
}

// copyAtRest copies the directory of an isolated node, which will soon stop writing. A copy made
// during a write could mix the states of two moments, which a crash never does. So copyAtRest
// compares the copy with the directory a little later, and returns an error if they differ.
func copyAtRest(from, to string) error {
	script := `rm -rf "$2"; cp -a "$1" "$2" && sleep 0.3 && diff -r "$1" "$2"`
	r := Command{Argv: []string{"sh", "-c", script, "sh", from, to}}.Exec()
	return r.Failure()
}

// Restart starts a crashed node and connects its network again.
func (x *LocalNode) Restart() {
	x.local.t.Helper()
	x.Faults.Clear()
	x.local.Heal(x.Name)
	x.Start()
}

// Status returns the status as the node sees it.
func (x *LocalNode) Status() (*fs.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return x.node.Admin().Status(ctx)
}

// Transactions returns the transactions that the node remembers.
func (x *LocalNode) Transactions() ([]fs.TxStatus, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return x.node.Admin().Transactions(ctx, 1000)
}

// Remove makes the node remove another one from the cluster, as "dfs node remove" does.
func (x *LocalNode) Remove(other *LocalNode, force bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return x.node.Membership().RemoveNode(ctx, fs.NodeID(other.Name), force)
}

// Ended reports whether the node has stopped by itself.
func (x *LocalNode) Ended() bool { return len(x.done) > 0 }

// Runs reports whether the node was started and not stopped since.
func (x *LocalNode) Runs() bool { return x.stop != nil }

// Isolate disconnects a node or client from all nodes and clients, in both directions.
func (l *Local) Isolate(name string) {
	l.IsolateFromNodes(name)
	for _, c := range l.clients {
		l.disconnect(c.Name, name, c.Break)
	}
}

// IsolateFromNodes disconnects a node or client from the nodes only. Clients can still reach an
// isolated node.
func (l *Local) IsolateFromNodes(name string) {
	for _, x := range l.Nodes {
		if x.Name == name {
			for _, y := range l.Nodes {
				l.disconnect(name, y.Name, x.Break)
			}
			continue
		}
		l.disconnect(x.Name, name, x.Break)
	}
}

// disconnect prevents connections from one name to a node, and breaks the existing ones with
// breakTo.
func (l *Local) disconnect(from, to string, breakTo func(addr string)) {
	if from == to {
		return
	}
	l.mu.Lock()
	l.cut[from+"→"+to] = true
	l.mu.Unlock()
	for _, y := range l.Nodes {
		if y.Name == to {
			breakTo(y.config.Listen)
		}
	}
}

// Break breaks the node's connections to an address.
func (x *LocalNode) Break(addr string) {
	if x.Runs() {
		x.node.Break(addr)
	}
}

// Heal ends the isolation of a node or client.
func (l *Local) Heal(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for path := range l.cut {
		from, to, _ := strings.Cut(path, "→")
		if from == name || to == name {
			delete(l.cut, path)
		}
	}
}

// isCut reports whether connections from a name to an address are interrupted.
func (l *Local) isCut(from, addr string) bool {
	i := slices.IndexFunc(l.Nodes, func(x *LocalNode) bool { return x.config.Listen == addr })
	if i < 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cut[from+"→"+l.Nodes[i].Name]
}

// WaitFormed waits until every running node sees a quorum and all members.
func (l *Local) WaitFormed() {
	l.t.Helper()
	for _, x := range l.Nodes {
		if !x.Runs() {
			continue
		}
		must.Eventually(l.t, 60*time.Second, func() error {
			s, err := x.Status()
			if err != nil {
				return err
			}
			return formed(s, len(l.Nodes))
		})
	}
}

// Leader waits until one of the running nodes is the leader, and returns it. It ignores the nodes
// in except.
func (l *Local) Leader(except ...*LocalNode) *LocalNode {
	l.t.Helper()
	var leader *LocalNode
	must.Eventually(l.t, 60*time.Second, func() error {
		for _, x := range l.Nodes {
			if !x.Runs() || slices.Contains(except, x) {
				continue
			}
			if s, err := x.Status(); err == nil && s.Quorum && string(s.Leader) == x.Name {
				leader = x
				return nil
			}
		}
		return fmt.Errorf("there is no leader")
	})
	return leader
}

// Client opens a session, as a mount does.
func (l *Local) Client(name string) *LocalClient {
	l.t.Helper()
	c := &LocalClient{Name: name, Faults: newSteps(l.t), local: l}
	var addrs []string
	for _, x := range l.Nodes {
		addrs = append(addrs, x.config.Listen)
	}
	log := slog.New(slog.NewTextHandler(testWriter{l.t, name}, &slog.HandlerOptions{Level: slog.LevelError}))
	client, err := mount.Open(context.Background(), mount.Config{
		Hosts: strings.Join(addrs, ","), Dir: "/" + name, WritePolicy: "weighted", ReadPolicy: "p2c", DirtyMax: 32 << 20,
		FlushAge: 50 * time.Second, ConnectTimeout: 30 * time.Second, OpTimeout: 30 * time.Second,
	}, mount.Deps{Version: "test", Courteous: !l.EndsSilentSessions, Faults: c.faults, Logger: log})
	if err != nil {
		l.t.Fatalf("%s: %v", name, err)
	}
	c.Client = client
	l.clients = append(l.clients, c)
	l.t.Cleanup(func() {
		c.Faults.Clear()
		l.Heal(name)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_ = client.Close(ctx) // fails if the client was abandoned, because its session has ended
	})
	return c
}

func (c *LocalClient) faults(step string) error {
	if to, ok := strings.CutPrefix(step, "dial:"); ok && c.local.isCut(c.Name, to) {
		return errCut
	}
	return c.Faults.at(step)
}

// Abandon disconnects the client for good, as if its machine had died.
func (c *LocalClient) Abandon() {
	for _, x := range c.local.Nodes {
		c.local.disconnect(c.Name, x.Name, c.Break)
	}
}

// WaitSettled waits until no blob has too few replicas, is garbage, or is staged on any node.
func (l *Local) WaitSettled(timeout time.Duration) {
	l.t.Helper()
	must.Eventually(l.t, timeout, func() error {
		for _, x := range l.Nodes {
			if !x.Runs() {
				continue
			}
			if err := x.settled(); err != nil {
				return err
			}
		}
		return nil
	})
}

// settled returns an error if the node still has work to do for blobs.
func (x *LocalNode) settled() error {
	s, err := x.Status()
	if err != nil {
		return err
	}
	if b := s.Blobs; !s.Quorum || b.UnderReplicated > 0 || b.Garbage > 0 {
		return fmt.Errorf("%s: quorum %v, %d blobs have too few replicas, %d are garbage", x.Name, s.Quorum,
			b.UnderReplicated, b.Garbage)
	}
	list, err := x.Transactions()
	if err != nil {
		return err
	}
	for _, tx := range list {
		if tx.State == fs.TxPrepared || len(tx.Staged) > 0 {
			return fmt.Errorf("%s: transaction %s is %s, staged on %v", x.Name, tx.ID, tx.State, tx.Staged)
		}
	}
	return nil
}
