package memleader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
)

// never is longer than any test.
const never = 1000 * time.Hour

// Config is what the cluster is formed with. Zero fields take the defaults.
type Config struct {
	Replicas      int   // 1
	MinReplicas   int   // 1
	InlineMax     int   // fs.InlineMax, bytes
	TimeoutMillis int64 // of sessions, as mounts are told; 10,000
	// Expires lets the leader end silent sessions by that time-out. Otherwise only Cluster.Expire does.
	Expires bool
	// ReapDelay is how long an orphan is left alone at least; the leader frees it within twice that
	// time. 0 frees it as soon as no session pins it.
	ReapDelay time.Duration
	Level     uint64         // the feature level; state.NewestLevel
	Trash     bool           // deleted files are kept
	Nodes     []fs.NodeInfo  // the founders, told to every mount in its first event
	Space     fs.Statfs      // what Statfs returns; Inodes is counted
	Backlog   leader.Backlog // nil: the data of small fsyncs stays in the metadata

	LeaseBytes int64 // see leader.Config
}

type noBacklog struct{}

func (noBacklog) Add(*fs.Write) {}
func (noBacklog) HasRoom() bool { return true }

// Cluster is the replicated metadata in memory, with its leader. Its methods may be called from any
// goroutine.
type Cluster struct {
	cfg   Config
	nodes atomic.Pointer[fs.Event] // what the leader hears of the nodes

	// failover is held while terms change. It is taken before mu.
	failover sync.Mutex
	leader   *leader.Leader
	end      func() // ends the term, and waits

	mu    sync.Mutex // guards the log and the state
	kv    *state.Memory
	index uint64
	term  uint64
}

// New forms a cluster with an empty root directory. Close must follow.
func New(cfg Config) (*Cluster, error) {
	cfg.Replicas = max(cfg.Replicas, 1)
	cfg.MinReplicas = max(cfg.MinReplicas, 1)
	cfg.InlineMax = cmp.Or(cfg.InlineMax, fs.InlineMax)
	cfg.TimeoutMillis = cmp.Or(cfg.TimeoutMillis, 10_000)
	cfg.Backlog = cmp.Or[leader.Backlog](cfg.Backlog, noBacklog{})
	cfg.Space = cmp.Or(cfg.Space, fs.Statfs{TotalBytes: 1 << 40, FreeBytes: 1 << 39})
	c := &Cluster{cfg: cfg, kv: state.NewMemory(), end: func() {}}
	c.nodes.Store(&fs.Event{Nodes: cfg.Nodes})
	timeout := never.Milliseconds()
	if cfg.Expires {
		timeout = cfg.TimeoutMillis
	}
	for _, cmd := range []command.Command{&command.Init{Cluster: "local", Time: 1, Replicas: cfg.Replicas,
		MinReplicas: cfg.MinReplicas, InlineMax: cfg.InlineMax, SessionTimeout: timeout,
		Founders: cfg.Nodes}, &command.EnableQuotas{}, &command.RaiseLevel{Level: cmp.Or(cfg.Level, state.NewestLevel)},
		&command.ScheduleSnapshots{}} {
		if _, is := cmd.(*command.ScheduleSnapshots); is && cmp.Or(cfg.Level, state.NewestLevel) < state.LevelSnapshots {
			continue
		}
		if reply, err := c.apply(cmd); err != nil || reply.Err != fs.CodeOK {
			return nil, fmt.Errorf("%T: %w", cmd, cmp.Or(err, fs.FromCode(reply.Err)))
		}
	}
	if cfg.Trash {
		if _, err := c.apply(&command.TendTrash{}); err != nil {
			return nil, err
		}
	}
	return c, c.Failover()
}

// apply applies the next command of the log. mu is held, or c is not shared yet.
func (c *Cluster) apply(cmd command.Command) (state.Reply, error) {
	c.index++
	reply, err := state.Apply(countedKV{c.kv}, c.index, cmd)
	if err != nil {
		return reply, fmt.Errorf("the state machine is broken: %w", err)
	}
	if _, tx := cmd.(*command.Tx); !tx {
		c.setNodes(c.nodes.Load().Nodes)
	}
	return reply, nil
}

// setNodes changes what the leader hears of the nodes. mu is held.
func (c *Cluster) setNodes(nodes []fs.NodeInfo) {
	least, err := state.NewView(c.kv).MinReplicas()
	if err != nil {
		panic(err) // a map does not fail
	}
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Load.DiskFreeBytes = cmp.Or(nodes[i].Load.DiskFreeBytes, c.cfg.Space.FreeBytes)
	}
	c.nodes.Store(&fs.Event{Nodes: nodes, MinReplicas: least})
}

// Failover ends the leader term and begins the next. The new leader knows nothing of the old one's
// memory. Calls that were waiting go on in the new term.
func (c *Cluster) Failover() error {
	c.failover.Lock()
	defer c.failover.Unlock()
	c.mu.Lock()
	c.term++
	term := c.term
	c.mu.Unlock()
	c.end()
	ctx, cancel := context.WithCancel(context.Background())
	steps := never
	if c.cfg.Trash {
		steps = time.Second
	}
	l, err := leader.New(ctx, term, memLog{c, term}, leader.Config{Operation: time.Minute, Retry: 10 * time.Millisecond,
		NodesInterval: time.Second, Reap: cmp.Or(c.cfg.ReapDelay, never), Steps: steps, Backlog: c.cfg.Backlog,
		LeaseBytes: c.cfg.LeaseBytes, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		cancel()
		return err
	}
	var run sync.WaitGroup
	run.Go(l.Run)
	c.leader, c.end = l, func() { cancel(); run.Wait() }
	return nil
}

// Close ends the leader.
func (c *Cluster) Close() {
	c.failover.Lock()
	defer c.failover.Unlock()
	c.end()
}

// present is the leader of the present term.
func (c *Cluster) present() *leader.Leader {
	c.failover.Lock()
	defer c.failover.Unlock()
	return c.leader
}

// View calls fn with a view of the state as it is now.
func (c *Cluster) View(fn func(state.View)) { fn(state.NewView(c.clone())) }

// Check audits the state; nil means that all of its invariants hold.
func (c *Cluster) Check() error { return state.Check(c.clone()) }

func (c *Cluster) clone() *state.Memory {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kv.Clone()
}

// Expire ends a session as the leader does when it hears nothing from it.
func (c *Cluster) Expire(s fs.Session) error {
	defer c.reapUnlessDelayed()
	return c.present().Probe().Expire(s)
}

// ExpireAll ends every session.
func (c *Cluster) ExpireAll() error {
	var all []state.SessionRecord
	var err error
	c.View(func(v state.View) { all, err = v.Sessions() })
	for _, s := range all {
		if err == nil {
			err = c.Expire(s.Session)
		}
	}
	return err
}

// Reap frees every orphan that no session pins.
func (c *Cluster) Reap() error { return c.present().Probe().Reap() }

func (c *Cluster) reapUnlessDelayed() {
	if c.cfg.ReapDelay == 0 {
		_ = c.Reap() // the next call of the test shows what is wrong with the state
	}
}

// Pins counts the pins of all sessions.
func (c *Cluster) Pins() int {
	n := 0
	for _, s := range c.present().Sessions() {
		n += s.Pins
	}
	return n
}

// Locks lists all locks.
func (c *Cluster) Locks() []fs.LockStatus {
	list, err := c.present().Locks(context.Background(), 0, fs.LocksListedMax)
	if err != nil {
		return nil // the term has just ended: the next leader has not been told of any
	}
	return list.Locks
}

// Record has the state machine record a node that stores blobs, of which mounts are not told; see
// Tell.
func (c *Cluster) Record(node fs.NodeInfo) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	reply, err := c.apply(&command.PutNode{Node: node, Storing: true})
	return cmp.Or(err, fs.FromCode(reply.Err))
}

// Tell sends every attached mount a new list of nodes.
func (c *Cluster) Tell(nodes []fs.NodeInfo) {
	c.mu.Lock()
	c.setNodes(nodes)
	c.mu.Unlock()
	c.present().Probe().SendEvent()
}

// SetQuota sets or, without a change, removes a quota, counts all of its usage and tells every
// mount.
func (c *Cluster) SetQuota(of fs.QuotaOf, change *fs.LimitChange) (err error) {
	l := c.present()
	if change != nil {
		err = l.SetQuota(context.Background(), of, *change)
	} else {
		err = l.RemoveQuota(context.Background(), of)
	}
	return errors.Join(err, c.countQuotas())
}

// SetPolicy sets or, if it is zero, removes the policy of a directory.
func (c *Cluster) SetPolicy(path string, p fs.Policy) error {
	change := func() error { return c.present().SetPolicy(context.Background(), path, p) }
	if p.IsZero() {
		change = func() error { return c.present().RemovePolicy(context.Background(), path) }
	}
	return errors.Join(change(), c.countQuotas())
}

// BeginPolicy is SetPolicy for a test that acts before the quota scan. scan does the rest.
func (c *Cluster) BeginPolicy(path string, p fs.Policy) (scan func() error, err error) {
	return c.countQuotas, c.present().SetPolicy(context.Background(), path, p)
}

// countQuotas finishes the quota scan, and tells every mount whether there are limits.
func (c *Cluster) countQuotas() (err error) {
	c.mu.Lock()
	for more := true; more && err == nil; {
		if _, err = c.apply(&command.QuotaScan{Inodes: 1000}); err == nil {
			more, err = state.NewView(c.kv).QuotaScanning()
		}
	}
	c.mu.Unlock()
	c.present().Probe().SendEvent()
	return err
}

// CreateSnapshot makes a snapshot.
func (c *Cluster) CreateSnapshot(ctx context.Context, name string, now fs.Time) error {
	return c.operate(ctx, func(l *leader.Leader) error { return l.CreateSnapshot(ctx, name, now) })
}

// RemoveSnapshot removes a snapshot.
func (c *Cluster) RemoveSnapshot(ctx context.Context, name string) error {
	return c.present().RemoveSnapshot(ctx, name)
}
