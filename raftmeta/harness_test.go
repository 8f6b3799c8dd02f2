package raftmeta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
	"dfs/test/arch"
	"dfs/test/must"
)

// waitMax is how long a test waits for a condition.
const waitMax = 20 * time.Second

// testCluster is a cluster of nodes in one process, for use in simnet.Test. A test can cut nodes off
// from the network.
type testCluster struct {
	t      *testing.T
	dir    string
	tune   func(*Config)
	net    *simnet.Network
	mu     sync.Mutex
	nodes  map[fs.NodeID]*Node
	cut    map[fs.NodeID]bool
	gossip map[fs.NodeID]fs.NodeInfo
	faults map[fs.NodeID]map[string]func() error // by node and step
	pauses map[fs.NodeID][]*pause
	untold atomic.Bool    // sessions tell a fresh leader nothing, unless the test does it
	mounts sync.WaitGroup // see keepTelling
}

// fast are short time-outs for tests.
var fast = Timings{Heartbeat: 150 * time.Millisecond, Commit: 5 * time.Millisecond, Operation: 3 * time.Second,
	NodesInterval: 100 * time.Millisecond, Reap: 50 * time.Millisecond, Stable: 200 * time.Millisecond,
	Failed: 600 * time.Millisecond,
	Expiry: 100 * time.Millisecond}

func newCluster(t *testing.T, n int, tune func(*Config)) *testCluster {
	t.Helper()
	return newClusterOf(t, n, testInit(), tune)
}

func newClusterOf(t *testing.T, n int, init command.Init, tune func(*Config)) *testCluster {
	t.Helper()
	c := emptyCluster(t, t.TempDir(), tune)
	c.found(n, init)
	return c
}

// emptyCluster returns a cluster in which no node runs yet. Its nodes have their directories in dir.
func emptyCluster(t *testing.T, dir string, tune func(*Config)) *testCluster {
	c := &testCluster{t: t, dir: dir, tune: tune, nodes: map[fs.NodeID]*Node{}, cut: map[fs.NodeID]bool{},
		gossip: map[fs.NodeID]fs.NodeInfo{}, faults: map[fs.NodeID]map[string]func() error{},
		pauses: map[fs.NodeID][]*pause{}}
	c.net = &simnet.Network{Route: c.route, Timeout: 250 * time.Millisecond}
	t.Cleanup(c.close)
	return c
}

// found starts n nodes, and forms a cluster of them.
func (c *testCluster) found(n int, init command.Init) {
	t := c.t
	t.Helper()
	var servers []fs.NodeInfo
	for i := range n {
		id := nodeID(i)
		c.start(id)
		servers = append(servers, c.info(id, ""))
	}
	if n > 0 {
		if err := c.nodes[nodeID(0)].Bootstrap(servers, init); err != nil {
			t.Fatal(err)
		}
		leader := c.leader()
		if members := leader.roster.Members(); len(members) != n {
			t.Fatalf("the leader knows the members %v", members)
		}
		must.Happen(c.t, waitMax, "all nodes follow the leader, and it knows that", func() bool {
			r, _ := c.leader().leader.get()
			return r != nil && !slices.ContainsFunc(c.ids(), func(id fs.NodeID) bool {
				applied, _ := c.node(id).progress.Now()
				return applied == 0 || !r.members.Replies(id)
			})
		})
		must.Happen(c.t, waitMax, "the first quota scan is over, so that only the test changes the state", func() bool {
			var scanning bool
			err := c.leader().local(func(s *storage.ReadView) (err error) {
				scanning, err = s.QuotaScanning()
				return err
			})
			return err == nil && !scanning
		})
	}
}

// info returns what a running node reports about itself.
func (c *testCluster) info(id fs.NodeID, zone string) fs.NodeInfo {
	n := c.node(id)
	return fs.NodeInfo{ID: id, Addr: addrOf(id), Zone: zone, Directory: n.directory, Level: n.cfg.newestLevel(),
		Metadata: n.cfg.Metadata}
}

func nodeID(i int) fs.NodeID     { return fs.NodeID(fmt.Sprintf("n%d", i+1)) }
func addrOf(id fs.NodeID) string { return string(id) + ":1" }

func testInit() command.Init {
	return command.Init{Cluster: "test-cluster", Time: fs.TimeOf(time.Now()), Replicas: 3, MinReplicas: 2,
		InlineMax: 4096, SessionTimeout: 60_000}
}

func (c *testCluster) config(id fs.NodeID, trans raft.Transport) Config {
	cfg := Config{ID: id, Dir: filepath.Join(c.dir, string(id)), Addr: addrOf(id), Version: "test",
		Transport: trans, Timings: fast,
		SnapshotInterval: time.Hour, Gossip: c.gossiped, Faults: func(step string) error { return c.fault(id, step) },
		segmentSize: 1 << 20, stateTableSize: 4 << 20}
	cfg.since = func(t time.Time) time.Duration { return c.since(id, t) }
	cfg.Keys = testKeys(cfg.Dir)
	if testing.Verbose() && os.Getenv("RAFTMETA_LOG") != "" {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	if c.tune != nil {
		c.tune(&cfg)
	}
	return cfg
}

func (c *testCluster) gossiped() []fs.NodeInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []fs.NodeInfo
	for _, info := range c.gossip {
		list = append(list, info)
	}
	return list
}

// onStep calls fn whenever a node reaches a step; nil removes it.
func (c *testCluster) onStep(id fs.NodeID, step string, fn func() error) {
	if err := arch.CheckFailpoint(step); err != nil {
		c.t.Error(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.faults[id] == nil {
		c.faults[id] = map[string]func() error{}
	}
	c.faults[id][step] = fn
}

func (c *testCluster) fault(id fs.NodeID, step string) error {
	c.mu.Lock()
	fn := c.faults[id][step]
	c.mu.Unlock()
	if fn == nil {
		return nil
	}
	return fn()
}

// open opens a node and connects it. Unlike start, it returns the error.
func (c *testCluster) open(id fs.NodeID) (*Node, error) {
	n, err := Open(c.config(id, c.net.Listen(raft.ServerAddress(addrOf(id)))))
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[id] = n
	c.mounts.Go(func() { c.keepTelling(n) })
	return n, nil
}

func (c *testCluster) start(id fs.NodeID) *Node {
	c.t.Helper()
	n, err := c.open(id)
	if err != nil {
		c.t.Fatal(err)
	}
	return n
}

// latency is how long a message takes in a healthy network.
const latency = 200 * time.Microsecond

// route delivers all messages between nodes that are not cut off.
func (c *testCluster) route(m simnet.Message) simnet.Fate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return simnet.Fate{Delay: latency, Reset: c.cut[nodeAt(m.From)] || c.cut[nodeAt(m.To)]}
}

func nodeAt(addr raft.ServerAddress) fs.NodeID {
	return fs.NodeID(strings.TrimSuffix(string(addr), ":1"))
}

func (c *testCluster) setCut(id fs.NodeID, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut[id] = cut
}

func (c *testCluster) stop(id fs.NodeID) {
	c.t.Helper()
	if err := c.node(id).Close(); err != nil {
		c.t.Errorf("close %s: %v", id, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.nodes, id)
}

func (c *testCluster) close() {
	c.mu.Lock()
	nodes := c.nodes
	c.nodes = map[fs.NodeID]*Node{}
	c.mu.Unlock()
	var wg sync.WaitGroup
	for id, n := range nodes {
		wg.Go(func() {
			if err := n.Close(); err != nil {
				c.t.Errorf("close %s: %v", id, err)
			}
		})
	}
	wg.Wait()
	c.mounts.Wait()
}

// keepTelling replaces the mounts, which do not exist in these tests: whenever the node becomes the
// leader, it reports to it that all sessions hold nothing.
func (c *testCluster) keepTelling(n *Node) {
	for n.ctx.Err() == nil {
		r, changed := n.leader.get()
		if r != nil && !c.untold.Load() {
			tellNothing(n)
		}
		select {
		case <-changed:
		case <-n.ctx.Done():
		}
	}
}

// tellNothing reports to a leader that all sessions without a stream hold nothing.
func tellNothing(n *Node) {
	if r, _ := n.leader.get(); r != nil {
		r.leader.Probe().TellNothing()
	}
}

// probe gives access to the memory of a leader.
func (n *Node) probe() leader.Probe {
	r, err := n.leading(context.Background())
	if err != nil {
		panic(err) // it has lost the leadership, and no test that looks so closely survives that
	}
	return r.leader.Probe()
}

func (c *testCluster) ids() []fs.NodeID {
	c.mu.Lock()
	defer c.mu.Unlock()
	var ids []fs.NodeID
	for id := range c.nodes {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

func (c *testCluster) node(id fs.NodeID) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[id]
}

// leader waits for a leader that answers a read, among the nodes that are not cut off.
func (c *testCluster) leader() *Node {
	c.t.Helper()
	var leader *Node
	must.Happen(c.t, waitMax, "there is a leader", func() bool {
		for _, id := range c.ids() {
			c.mu.Lock()
			n, cut := c.nodes[id], c.cut[id]
			c.mu.Unlock()
			if cut || !n.IsLeader() {
				continue
			}
			if _, err := n.Getattr(c.ctx(), math.MaxUint64); errors.Is(err, fs.ErrNotExist) { // which waits for nobody's lease
				leader = n
				return true
			}
		}
		return false
	})
	return leader
}

func (c *testCluster) follower() *Node {
	c.t.Helper()
	leader := c.leader()
	for _, id := range c.ids() {
		if id != leader.cfg.ID {
			return c.node(id)
		}
	}
	c.t.Fatal("there is no follower")
	return nil
}

func (c *testCluster) ctx() context.Context { return c.t.Context() }

// pollPause is the time between two checks of a condition.
const pollPause = 5 * time.Millisecond

// session opens a session and allocates inode numbers for it.
type testSession struct {
	fs.Session
	seq  uint64
	next fs.Ino
}

func (c *testCluster) session() *testSession {
	c.t.Helper()
	n := c.leader()
	s, err := n.OpenSession(c.ctx(), fs.Mount{Host: "h", Path: "/mnt"})
	if err != nil {
		c.t.Fatal(err)
	}
	r, err := n.AllocInos(c.ctx(), s, 1000)
	if err != nil {
		c.t.Fatal(err)
	}
	return &testSession{Session: s, next: r.From}
}

// tx returns the next transaction of the session.
func (s *testSession) tx(ops ...fs.Op) *fs.Tx {
	s.seq++
	return &fs.Tx{ID: fs.TxID{Session: s.ID, Seq: s.seq}, Epoch: s.Epoch, Done: 1, Ops: ops, Replicas: 3}
}

// create returns an operation that creates a file in the root directory.
func (s *testSession) create(name string) *fs.Create {
	s.next++
	return &fs.Create{Parent: fs.RootIno, Name: name, Ino: s.next - 1, Type: fs.TypeRegular, Mode: 0o644, Time: 5}
}

// must commits a transaction and fails the test if that is not successful.
func (c *testCluster) must(n *Node, tx *fs.Tx) *fs.TxResult {
	c.t.Helper()
	r, err := n.Commit(c.ctx(), tx)
	if err != nil {
		c.t.Fatal(err)
	}
	if r.Err != fs.CodeOK {
		c.t.Fatalf("refused: %v", fs.FromCode(r.Err))
	}
	return r
}

// retry commits a transaction at the current leader until it is decided.
func (c *testCluster) retry(tx *fs.Tx) *fs.TxResult {
	c.t.Helper()
	var result *fs.TxResult
	must.Happen(c.t, waitMax, "the transaction is decided", func() bool {
		r, err := c.leader().Commit(c.ctx(), tx)
		if err != nil && !errors.Is(err, fs.ErrUnavailable) && !errors.Is(err, fs.ErrNotLeader) {
			c.t.Fatal(err)
		}
		result = r
		return err == nil
	})
	return result
}

// digest returns the digest of a node's own state.
func digest(t *testing.T, n *Node) [32]byte {
	t.Helper()
	_, d := n.indexAndDigest(t)
	return d
}

// converge waits until all nodes have applied the same entries, and compares their states.
func (c *testCluster) converge() {
	c.t.Helper()
	leader := c.leader()
	for _, id := range c.ids() {
		must.Happen(c.t, waitMax, fmt.Sprintf("%s has applied what %s has", id, leader.cfg.ID), func() bool {
			at, d := c.node(id).indexAndDigest(c.t)
			leaderAt, want := leader.indexAndDigest(c.t)
			if at == leaderAt && d != want {
				c.t.Fatalf("at entry %d the states of %s and %s differ", at, id, leader.cfg.ID)
			}
			return at == leaderAt
		})
	}
}

func (n *Node) indexAndDigest(t *testing.T) (index uint64, d [32]byte) {
	t.Helper()
	err := n.local(func(s *storage.ReadView) (err error) {
		index = s.Index
		d, err = state.Digest(s.Reader())
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return index, d
}

func txCommand(tx *fs.Tx) *command.Tx { return &command.Tx{Tx: *tx} }

func okReply() *state.Reply { return &state.Reply{Tx: &fs.TxResult{}} }

func setBigXattr(ino fs.Ino) fs.Op {
	return &fs.Setxattr{Ino: ino, Name: "user.big", Value: make([]byte, 30<<10), Time: 1}
}

func openTestStorage(t *testing.T, dir string) *storage.Store {
	t.Helper()
	s, err := storage.Open(storage.Config{Dir: dir, Keys: testKeys(dir), Logger: slog.New(slog.DiscardHandler),
		SegmentBytes:  64 << 10,
		MemtableBytes: 1 << 20, Fail: func(error) {}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}
