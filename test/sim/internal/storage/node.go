package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"dfs/blob/catalog"
	"dfs/blob/disks"
	"dfs/blob/replica"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// node is a machine, on which one process after the other runs.
type node struct {
	s      *Nodes
	id     fs.NodeID
	dir    string
	link   cluster.Link
	drives []*drive
	damage replica.DamageList
	proc   *process
	busy   bool // a fault has stopped the node, or an operator works on it

	heard   fs.NodeInfo // by gossip
	heardAt time.Time

	// verified is when each copy was last written or read whole for the upkeep.
	verified map[fs.BlobID]time.Time
	spoilt   map[fs.BlobID]time.Time // when a fault last hit each copy
	// unreported has the copies that the node has lost since the log last voided its votes.
	unreported map[fs.BlobID]bool
}

func newNode(s *Nodes, id fs.NodeID, zone string) *node {
	n := &node{s: s, id: id, dir: filepath.Join(s.cfg.Dir, string(id)), link: cluster.Link{Name: string(id)},
		heard:    fs.NodeInfo{ID: id, Addr: string(id), Zone: zone},
		verified: map[fs.BlobID]time.Time{}, spoilt: map[fs.BlobID]time.Time{}, unreported: map[fs.BlobID]bool{}}
	for i := range s.cfg.Disks {
		n.drives = append(n.drives, &drive{node: n, path: fmt.Sprint(id, "/", i)})
	}
	return n
}

func (n *node) works() bool { return n.proc.ctx.Err() == nil && !time.Now().Before(n.link.CutUntil) }

// process is one run of dfsnode.
type process struct {
	*node
	ctx    context.Context
	kill   context.CancelFunc
	ended  chan struct{}
	peers  *Client
	store  *disks.Set
	keeper *replica.Keeper

	applied  uint64
	advanced broadcast.Change
	leads    *cluster.Term // the last one in which it has led, or nil
}

// start starts a process. Its metadata may be older than that of the one before, as after a power cut.
func (n *node) start() {
	s, log := n.s, n.s.Logger(string(n.id))
	must.Do(os.MkdirAll(n.dir, 0o700))
	p := &process{node: n, applied: uint64(len(s.log)), ended: make(chan struct{})}
	if n.proc != nil {
		p.applied = n.proc.applied - s.Dice("restart").Uint64N(min(n.proc.applied, 20))
	}
	p.ctx, p.kill = context.WithCancel(s.life)
	p.peers = s.newClient(s.Connect(&n.link), &n.link, p)
	lost := make(chan struct{}, 1)
	cfg := disks.Config{Record: filepath.Join(n.dir, "disks"), Open: p.openDrive, Fence: p.isFenced, Logger: log,
		Lost: func() { broadcast.Notify(lost) }, Bad: func(id fs.BlobID) { p.keeper.Suspect(id) }}
	for _, d := range n.drives {
		cfg.Paths = append(cfg.Paths, d.path)
	}
	p.store = must.Get(disks.Open(p.ctx, cfg))
	p.learnNodes()
	p.keeper = must.Get(replica.StartKeeper(replica.KeeperConfig{Node: n.id, Store: p.store, Set: p.peers.Set, Meta: p,
		Catalog:    &catalog.Local{Source: p, Seen: &catalog.Seen{}, Wait: catalog.WaitMax},
		SweepEvery: 5 * time.Second, InspectEvery: inspectEvery, ScrubEvery: s.cfg.ScrubEvery, ReplaceAfter: 4 * time.Second,
		Code: func(*state.BlobRecord) stripe.Code { return s.cfg.Code }, CodeAfter: 2 * time.Second, CodeBytesMin: 1,
		ScrubFile: filepath.Join(n.dir, "scrub"), Damage: &n.damage, Logger: log}))
	must.Do(p.store.SetCluster("sim"))
	p.reportLoad()
	n.proc = p
	go p.run(lost)
}

const inspectEvery = 10 * time.Second

// run has the node's votes voided at its start and after the loss of a disk, and closes it at its end.
func (p *process) run(lost <-chan struct{}) {
	defer close(p.ended)
	for p.ctx.Err() == nil {
		for p.ctx.Err() == nil && p.atLeader(p.ctx, &command.VoidVotes{Node: p.id}) != nil {
			_ = retry.Sleep(p.ctx, 200*time.Millisecond)
		}
		select {
		case <-lost:
			p.keeper.Inspect()
		case <-p.ctx.Done():
		}
	}
	must.Do(errors.Join(p.keeper.Close(), p.peers.Close(), p.store.Close()))
}

// stop kills the process, and waits until its goroutines have noticed.
func (n *node) stop() {
	n.proc.peers.conn.Dead = true
	n.proc.kill()
	n.endTerm()
	<-n.proc.ended
}

// endTerm causes an election if the node leads.
func (n *node) endTerm() {
	if n.s.leader == n.proc {
		go n.s.Failover()
	}
}

// refresh applies the whole log, updates the list of nodes, and reports the load of this node.
func (p *process) refresh() {
	p.applyUpTo(uint64(len(p.s.log)))
	p.learnNodes()
	p.reportLoad()
}

func (p *process) reportLoad() {
	if u, err := p.store.Usage(p.ctx); err == nil {
		p.heard.State, p.heardAt = fs.NodeAlive, time.Now()
		p.heard.Load = fs.Load{DiskTotalBytes: u.TotalBytes, DiskFreeBytes: u.FreeBytes, ReadOnly: u.ReadOnly}
	}
}

func (p *process) learnNodes() {
	e := p.s.withGossip(p.entry().View)
	for i := range e.Nodes {
		if l, size := &e.Nodes[i].Load, p.s.cfg.BalancedBytes; size > 0 && l.DiskTotalBytes > 0 {
			l.DiskTotalBytes, l.DiskFreeBytes = size, size-min(l.DiskTotalBytes-l.DiskFreeBytes, size*3/4)
		}
	}
	p.peers.Update(e.Nodes, e.MinReplicas)
}

func (n *node) isDraining() bool {
	return slices.ContainsFunc(must.Get(n.s.View().Nodes()), func(m fs.NodeInfo) bool { return m.ID == n.id && m.Draining })
}
