package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/internal/gossip"
	"dfs/fs"
	"dfs/fs/retry"
)

// simNet is a set of machines that run Bootstrap in fake time. Its gossip and RPCs can fail.
type simNet struct {
	t      *testing.T
	expect int
	dir    string
	ctx    context.Context // ends the simulation
	done   sync.WaitGroup

	mu    sync.Mutex
	rng   *rand.Rand
	chaos bool // lose and delay messages, crash nodes
	// alwaysAgree makes all nodes agree to every proposal without checks. Safety must not depend on
	// these checks.
	alwaysAgree bool
	cut         map[[2]fs.NodeID]bool
	nodes       []*simNode
	founded     []*Proposal // one for each time that Found has succeeded
}

// simNode is a machine. simNet.mu guards its fields.
type simNode struct {
	net     *simNet
	id      fs.NodeID
	up      bool
	boot    *Bootstrap
	cluster string // survives a crash, as Raft's state does
	seen    string // the first cluster seen in gossip; lost in a crash
	crashes int
}

var errCrash = errors.New("the machine has crashed")

func newSim(t *testing.T, ctx context.Context, seed uint64, expect int, chaos bool) *simNet {
	return &simNet{t: t, ctx: ctx, expect: expect, dir: t.TempDir(), chaos: chaos,
		rng: rand.New(rand.NewPCG(seed, 1)), cut: make(map[[2]fs.NodeID]bool)}
}

func (s *simNet) chance(p float64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chaos && s.rng.Float64() < p
}

func (s *simNet) between(from, to time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return from + time.Duration(s.rng.Int64N(int64(to-from)+1))
}

// add starts a machine after a delay and restarts it whenever it has crashed.
func (s *simNet) add(id fs.NodeID, after time.Duration) *simNode {
	n := &simNode{net: s, id: id}
	s.mu.Lock()
	s.nodes = append(s.nodes, n)
	s.mu.Unlock()
	if err := os.Mkdir(filepath.Join(s.dir, string(id)), 0o755); err != nil {
		s.t.Fatal(err)
	}
	s.done.Go(func() {
		_ = retry.Sleep(s.ctx, after)
		for s.ctx.Err() == nil {
			if err := n.run(); err == nil || s.ctx.Err() != nil {
				break
			}
			_ = retry.Sleep(s.ctx, s.between(100*time.Millisecond, 5*time.Second))
		}
	})
	return n
}

// run starts a machine and returns nil when it belongs to a cluster, or an error when it has
// crashed.
func (n *simNode) run() error {
	s := n.net
	ctx, kill := context.WithCancel(s.ctx)
	defer kill()
	boot, err := New(Config{
		Node: n.id, Addr: simAddr(n.id), Expect: s.expect, Dir: filepath.Join(s.dir, string(n.id)), View: n,
		Promise: func(ctx context.Context, f Founder, p *Proposal, bind bool) error {
			return s.rpc(ctx, n.id, f, p, bind)
		},
		FormCluster: n.found,
		Faults: func(string) error {
			if s.chance(0.15) {
				return errCrash
			}
			return nil
		},
	})
	if err != nil {
		s.t.Errorf("%s: %v", n.id, err)
		return nil
	}
	s.mu.Lock()
	n.up, n.boot, n.seen = true, boot, ""
	member := n.cluster != ""
	s.mu.Unlock()
	if member {
		return nil // Raft state on disk: no bootstrap
	}
	if s.chance(0.5) {
		time.AfterFunc(s.between(0, 20*time.Second), kill)
	}
	out, err := boot.Run(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		n.up, n.crashes = false, n.crashes+1
		return err
	}
	if n.cluster != "" && n.cluster != out.Cluster {
		s.t.Errorf("%s belongs to %s and now to %s", n.id, n.cluster, out.Cluster)
	}
	n.cluster = out.Cluster
	return nil
}

func (n *simNode) found(_ context.Context, p *Proposal) error {
	s := n.net
	if s.chance(0.2) {
		return errCrash // before anything was written
	}
	s.mu.Lock()
	s.founded = append(s.founded, p)
	n.cluster = p.Cluster
	s.mu.Unlock()
	return nil
}

func simAddr(id fs.NodeID) string { return string(id) + ":7400" }

func (s *simNet) link(a, b fs.NodeID) bool {
	return !s.cut[[2]fs.NodeID{min(a, b), max(a, b)}]
}

// rpc delivers a proposal and returns the reply. Either may be delayed or lost.
func (s *simNet) rpc(ctx context.Context, from fs.NodeID, f Founder, p *Proposal, bind bool) error {
	if s.chance(0.1) {
		return fmt.Errorf("request lost: %w", fs.ErrUnavailable)
	}
	if s.chance(0.3) {
		_ = retry.Sleep(ctx, s.between(0, 2*askTimeout))
	}
	s.mu.Lock()
	var to *Bootstrap
	for _, n := range s.nodes {
		if n.id == f.ID && n.up && s.link(from, n.id) {
			to = n.boot
		}
	}
	s.mu.Unlock()
	if to == nil {
		return fmt.Errorf("%s cannot be reached: %w", f.ID, fs.ErrUnavailable)
	}
	if s.alwaysAgree && !bind {
		return nil
	}
	err := to.Promise(ctx, p, bind) // runs even if the caller has given up
	if s.chance(0.1) || ctx.Err() != nil {
		return fmt.Errorf("reply lost: %w", fs.ErrUnavailable)
	}
	return err
}

// Details implements View. A node sees all nodes that it has a link to.
func (n *simNode) Details() []gossip.Member {
	s := n.net
	s.mu.Lock()
	defer s.mu.Unlock()
	var members []gossip.Member
	for _, o := range s.nodes {
		if o.up && s.link(n.id, o.id) {
			members = append(members, gossip.Member{NodeInfo: fs.NodeInfo{ID: o.id, Addr: simAddr(o.id),
				State: fs.NodeAlive}, Cluster: o.cluster, Expect: s.expect})
			if o.cluster != "" && n.seen == "" {
				n.seen = o.cluster
			}
		}
	}
	return members
}

func (n *simNode) SeenCluster() string {
	n.Details()
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	if n.cluster != "" {
		return n.cluster
	}
	return n.seen
}

func (n *simNode) Changed() <-chan struct{} { return nil } // never signals; Bootstrap polls as well

// cutRandomLinks cuts a quarter of the links, chosen at random, and restores the others.
func (s *simNet) cutRandomLinks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, a := range s.nodes {
		for _, b := range s.nodes[i+1:] {
			s.cut[[2]fs.NodeID{min(a.id, b.id), max(a.id, b.id)}] = s.rng.Float64() < 0.25
		}
	}
}

func (s *simNet) heal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.chaos = false
	clear(s.cut)
}

// clusters returns the clusters that were founded, and the nodes by the cluster that they belong
// to.
func (s *simNet) clusters() (founded []string, members map[string][]fs.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	members = make(map[string][]fs.NodeID)
	for _, p := range s.founded {
		if !slices.Contains(founded, p.Cluster) {
			founded = append(founded, p.Cluster)
		}
	}
	for _, n := range s.nodes {
		members[n.cluster] = append(members[n.cluster], n.id)
	}
	return founded, members
}

// simulate runs a scenario to its end in fake time.
func simulate(t *testing.T, seed uint64, expect int, chaos bool, scenario func(s *simNet)) (s *simNet) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.Background())
		s = newSim(t, ctx, seed, expect, chaos)
		scenario(s)
		cancel()
		s.done.Wait()
	})
	return s
}
