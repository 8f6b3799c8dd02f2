package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/disks"
	"dfs/blob/replica"
	"dfs/blob/stripe"
	"dfs/cmd/dfsnode/healthtest"
	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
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

	borrows  bool      // its catalog asks other nodes
	hasAside bool      // it has set metadata aside; see replica.KeeperConfig.KeepUnlisted
	lagUntil time.Time // its metadata stands still
	standIn  *node     // gets the blobs that others send to this node; may be nil
	erasedAt time.Time // when it last lost a disk
	lackedAt time.Time // when it was last seen without a sound copy that it should have
	absentAt time.Time // when gossip last missed it

	votes    map[fs.BlobID][]vote
	readings map[fs.BlobID][]reading
	// These say when each copy was last:
	staged   blobTimes // written
	gained   blobTimes // put on a disk that lacked it, except by a move
	verified blobTimes // written or read whole for the upkeep
	listed   blobTimes // the first entry of a List
	spoilt   blobTimes // hit by a fault
	missed   blobTimes // absent because of a fault
	// unreported has the copies that the node has lost since the log last voided its votes.
	unreported map[fs.BlobID]bool
}

type blobTimes map[fs.BlobID]time.Time

func newNode(s *Nodes, id fs.NodeID, zone string) *node {
	n := &node{s: s, id: id, dir: filepath.Join(s.cfg.Dir, string(id)), link: cluster.Link{Name: string(id)},
		heard:   fs.NodeInfo{ID: id, Addr: string(id), Zone: zone},
		borrows: s.Dice("borrower").IntN(3) == 0, votes: map[fs.BlobID][]vote{}, readings: map[fs.BlobID][]reading{},
		staged: blobTimes{}, gained: blobTimes{}, verified: blobTimes{}, spoilt: blobTimes{}, missed: blobTimes{},
		listed: blobTimes{}, unreported: map[fs.BlobID]bool{}}
	for i := range s.cfg.Disks {
		n.drives = append(n.drives, &drive{node: n, path: fmt.Sprint(id, "/", i), class: classOfDrive(len(s.joined), i)})
	}
	return n
}

func (n *node) works() bool { return n.proc.ctx.Err() == nil && !time.Now().Before(n.link.CutUntil) }

// process is one run of dfsnode.
type process struct {
	beforeRead func(context.Context, fs.BlobID) error // may be nil; see interruptScrub

	*node
	ctx     context.Context
	kill    context.CancelFunc
	ended   chan struct{}
	peers   *Client
	store   *disks.Set
	keeper  *replica.Keeper
	catalog *catalog.Local
	losses  healthtest.Losses

	applied  uint64
	advanced broadcast.Change
	leads    *cluster.Term // the last one in which it has led, or nil

	began     uint64 // the length of the log at its start
	seen      uint64 // the newest entry in a reply of its catalog
	firstTerm uint64 // of its metadata at its start, or when a new member had caught up
	whole     uint64 // the last replica.Counts.Whole that was checked
	mayCommit map[fs.BlobID]bool
	mayDrop   map[blob.Staged]*permit
	delegated map[fs.BlobID][]demand // the evidence that it has asked workers for
}

// start starts a process. Its metadata may be older than that of the one before, as after a power cut.
func (n *node) start() {
	s, log := n.s, n.s.Logger(string(n.id))
	must.Do(os.MkdirAll(n.dir, 0o700))
	p := &process{node: n, applied: s.index(), began: s.index(), ended: make(chan struct{}),
		mayCommit: map[fs.BlobID]bool{}, mayDrop: map[blob.Staged]*permit{}, delegated: map[fs.BlobID][]demand{}}
	if n.proc != nil {
		dice := s.Dice("restart")
		p.applied = n.proc.applied - dice.Uint64N(min(n.proc.applied, []uint64{20, 1000}[dice.IntN(2)]))
		p.firstTerm = s.raftTerm(n.proc.entry().Term)
	}
	p.ctx, p.kill = context.WithCancel(s.life)
	p.peers = s.newClient(s.Connect(&n.link), &n.link, p)
	p.losses.Due = make(chan struct{}, 1)
	p.losses.Add()
	cfg := disks.Config{Record: filepath.Join(n.dir, "disks"), Open: p.openDrive, Fence: p.isFenced, Logger: log,
		Lost: p.noteLoss, Bad: func(id fs.BlobID) { p.keeper.Suspect(id) },
		IsDamaged: n.damage.Has, Moved: func() { p.keeper.Moved() }}
	for _, d := range n.drives {
		cfg.Paths, d.hasRestarted, d.failedAt = append(cfg.Paths, d.path), false, time.Time{}
	}
	p.store = must.Get(disks.Open(p.ctx, cfg))
	p.learnNodes()
	p.catalog = &catalog.Local{Source: source{p}, Seen: &catalog.Seen{}, Wait: catalog.WaitMax}
	p.keeper = must.Get(replica.StartKeeper(replica.KeeperConfig{Node: n.id, Store: p.storeFor(keeper), Set: p.peers.Set, Meta: p,
		Catalog: watchedCatalog{p.catalog, p}, Disks: p.store,
		Term: p.firstTerm, KeepUnlisted: n.hasAside, IsDisputed: s.isDisputed, Grace: grace, Repack: p.repack,
		SweepEvery: 5 * time.Second, InspectEvery: inspectEvery, ScrubEvery: s.cfg.ScrubEvery, ReplaceAfter: replaceAfter,
		Code: func(*state.BlobRecord) stripe.Code { return s.cfg.Code }, CodeAfter: 2 * time.Second, CodeBytesMin: 1,
		ScrubFile: filepath.Join(n.dir, "scrub"), Damage: &n.damage, Logger: log}))
	must.Do(p.store.SetCluster("sim"))
	p.reportLoad()
	n.proc = p
	go p.run()
}

const (
	inspectEvery = 10 * time.Second
	replaceAfter = 4 * time.Second
)

func (p *process) noteLoss() {
	if p.losses.Add(); p.keeper != nil {
		p.keeper.Inspect()
	}
}

// voidVotes returns an index at which the node's votes are void, when its metadata has that entry.
func (p *process) voidVotes() (uint64, error) {
	if err := p.atLeader(p.ctx, &command.VoidVotes{Node: p.id}); err != nil {
		return 0, err
	}
	index := p.s.index()
	return index, p.catalog.Reach(p.ctx, index)
}

// run has the node's votes voided at its start and after the loss of a disk, and closes it at its end.
func (p *process) run() {
	defer close(p.ended)
	for p.ctx.Err() == nil {
		select {
		case <-p.losses.Due:
			for p.ctx.Err() == nil && p.losses.Report(p.voidVotes) != nil {
				_ = retry.Sleep(p.ctx, 200*time.Millisecond)
			}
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
	p.applyUpTo(p.s.index())
	p.learnNodes()
	p.reportLoad()
	p.checkWhole()
}

// checkWhole fails the run if the node claims to have all its copies, and lacks one. Operators stop other
// nodes on that word.
func (p *process) checkWhole() {
	index := p.keeper.Counts().Whole
	if index == p.whole || index == 0 { // 0 claims nothing
		return
	}
	p.whole = index
	for _, r := range neededBlobs(p.s.at(index).View) {
		if p.has(r.ID) || !slices.Contains(r.Replicas, p.id) || !p.spoilt[r.ID].Before(p.s.at(index).Time) {
			continue
		}
		isUnlisted := func(e *entry) bool { r := needed(e.View, r.ID); return r == nil || !slices.Contains(r.Replicas, p.id) }
		if !slices.ContainsFunc(p.s.log[index:], isUnlisted) {
			p.s.cfg.Failf("missing: node %s claims to have all its copies of entry %d, but lacks blob %v", p.id, index, r.ID)
		}
	}
}

func (p *process) reportLoad() {
	if u, err := p.store.Usage(p.ctx); err == nil {
		p.heard.State, p.heardAt = fs.NodeAlive, time.Now()
		p.heard.Load = fs.Load{DiskTotalBytes: u.TotalBytes, DiskFreeBytes: u.FreeBytes, ReadOnly: u.ReadOnly,
			Classes: p.store.Classes(p.ctx)}
	}
}

func (p *process) learnNodes() {
	e := p.s.withGossip(p.entry())
	for i := range e.Nodes {
		e.Nodes[i].Load.ReadOnly = e.Nodes[i].Load.ReadOnly || e.Nodes[i].Draining // keepers avoid a witness even if it is needed
		if l, size := &e.Nodes[i].Load, p.s.cfg.BalancedBytes; size > 0 && l.DiskTotalBytes > 0 {
			l.DiskTotalBytes, l.DiskFreeBytes = size, size-min(l.DiskTotalBytes-l.DiskFreeBytes, size*3/4)
		}
	}
	if p.leads != nil && (space.Cluster{Nodes: e.Nodes, MinReplicas: cluster.MinReplicas}).Free(space.Tight) < 0 {
		p.s.tightAt = time.Now()
	}
	p.peers.Update(e.Nodes, e.MinReplicas)
}

func (n *node) isDraining() bool {
	return slices.ContainsFunc(must.Get(n.s.View().Nodes()), func(m fs.NodeInfo) bool { return m.ID == n.id && m.Draining })
}
