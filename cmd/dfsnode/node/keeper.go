package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/catalog"
	"dfs/blob/replica"
	"dfs/blob/stripe"
	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/dfsnode/node/internal/incidents"
	"dfs/cmd/internal/balance"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/raftmeta"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

const (
	nodesInterval = time.Second // between two updates of the keeper's list of nodes
	// sweepInterval is the time between two looks at the staged copies of a node without metadata of its
	// own, which does not learn of decisions.
	sweepInterval = 2 * time.Second
	suspectsMax   = 256
)

// keeperHost runs the node's replica.Keeper, and passes the requests of other parts to it.
type keeperHost struct {
	n       *Node
	running atomic.Pointer[replica.Keeper]   // nil before the node is a member
	members atomic.Pointer[balance.Balancer] // has the list of nodes; nil before the node is a member
	// suspects wait here for the keeper. A node serves reads before that runs.
	suspects    chan fs.BlobID
	scrubs      chan struct{} // so does a request for a scrub
	inspections chan struct{} // and one for an inspection
	damage      replica.DamageList
}

func newKeeperHost(n *Node) *keeperHost {
	return &keeperHost{n: n, suspects: make(chan fs.BlobID, suspectsMax), scrubs: make(chan struct{}, 1),
		inspections: make(chan struct{}, 1)}
}

// run runs the keeper, which commits, repairs and deletes blobs, and compaction, until ctx ends.
// It first waits until the node agrees with its cluster, and has the cluster's configuration.
func (kh *keeperHost) run(ctx context.Context) (err error) {
	n := kh.n
	if err := n.meta.WaitAgreed(ctx); err != nil {
		return err
	}
	config, err := kh.waitConfig(ctx)
	if err != nil {
		return err
	}
	kh.warnOfOptions(config)
	b, err := balance.New(n.cfg.Placement, "p2c", n.cfg.Zone, rand.Uint64())
	if err != nil {
		return err
	}
	settings, _ := kh.updateNodes(ctx, b) // after an error, feed does it
	kh.members.Store(b)
	set, err := replica.NewSet(replica.Config{
		Nodes: b.Nodes, Open: n.openPeer, Replicas: config.Replicas, MinReplicas: b.MinReplicas,
		WriteOrder: b.WriteOrder, ReadOrder: b.ReadOrder, Observer: b, Faults: n.deps.Faults, Logger: n.log,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, set.Close()) }()
	learner := incidents.Learner{List: n.incidents, Self: n.dir.ID, Status: n.peers.Status}
	learner.Ask(ctx, n.peers.WithMetadata()) // before the keeper can delete anything
	term, err := n.meta.Term()               // before HasAside, because rejoin may change both now
	if err != nil {
		return err
	}
	aside, err := storage.HasAside(n.dir.Sub(datadir.Meta))
	if err != nil {
		return fmt.Errorf("look for old metadata: %w", err)
	}
	keeper, err := replica.StartKeeper(replica.KeeperConfig{
		Node: n.dir.ID, Store: n.store, Disks: n.classedDisks(), Set: set, Catalog: n.catalog, Meta: keeperMeta{n.meta, n},
		ScrubFile: n.dir.Sub(datadir.Scrub), KeepUnlisted: aside, Term: term, Grace: n.cfg.GarbageGrace,
		ReplaceAfter: n.cfg.ReplaceAfter, SweepEvery: n.cfg.SweepInterval, ScrubEvery: n.cfg.ScrubInterval,
		Repack: compaction{n, backgroundBlobs{set}}.Repack, Damage: &kh.damage,
		IsDisputed: func() bool { return n.incidents.HasDropped(b.Nodes()) },
		Code:       kh.codeOf(config.Replicas), CodeAfter: n.cfg.CodeAfter, Faults: n.deps.Faults, Logger: n.log,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, keeper.Close()) }()
	keeper.SetRepair(settings)
	kh.running.Store(keeper)
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() {
		for retry.Sleep(ctx, nodesInterval) == nil {
			learner.Ask(ctx, n.peers.WithMetadata())
		}
	})
	loops.Go(func() { compaction{n, set}.run(ctx, keeper) })
	kh.feed(ctx, keeper, b)
	return ctx.Err()
}

// warnOfOptions logs the options that the node cannot follow in its cluster.
func (kh *keeperHost) warnOfOptions(c *state.Config) {
	for _, warning := range kh.n.cfg.WithoutEffect(config.Formed{Replicas: c.Replicas, MinReplicas: c.MinReplicas,
		SessionTimeout: time.Duration(c.SessionTimeout) * time.Millisecond}) {
		kh.n.log.Warn(warning)
	}
}

// codeOf returns the function that says which erasure code a blob should have; nil: none has any.
func (kh *keeperHost) codeOf(replicas int) func(*state.BlobRecord) stripe.Code {
	code := kh.n.cfg.Code
	if code.IsZero() {
		return nil
	}
	if code.Parity < replicas-1 {
		kh.n.log.Error("file data is not erasure-coded, because it would survive the loss of fewer nodes than now; "+
			"set another --code", "code", code.String(), "replicas", replicas)
		return nil
	}
	return func(*state.BlobRecord) stripe.Code { return code }
}

// feed passes decisions about transactions and suspect copies to the keeper, and updates the
// balancer's list of nodes, until ctx ends.
func (kh *keeperHost) feed(ctx context.Context, keeper *replica.Keeper, b *balance.Balancer) {
	tick := time.NewTicker(nodesInterval)
	defer tick.Stop()
	var swept time.Time
	var served fs.Activity // over HTTP
	var failed error       // of the last update of the nodes
	for {
		select {
		case <-ctx.Done():
			return
		case d := <-kh.n.meta.Decisions():
			keeper.Decided(blob.Tx{ID: d.Tx, Epoch: d.Epoch}, d.Blobs)
		case id := <-kh.suspects:
			keeper.Suspect(id)
		case <-kh.scrubs:
			keeper.Scrub()
		case <-kh.inspections:
			keeper.Inspect()
		case <-tick.C:
			served = kh.countHTTP(served)
			settings, err := kh.updateNodes(ctx, b)
			if err == nil {
				keeper.SetRepair(settings)
			} else if failed == nil && ctx.Err() == nil {
				kh.n.log.Warn("the node continues with the list of nodes that it has", "err", err)
			}
			failed = err
			if kh.n.meta.MissedDecisions() || !kh.n.catalog.UsesLocal() && time.Since(swept) >= sweepInterval {
				keeper.Sweep()
				swept = time.Now()
			}
		}
	}
}

// counts returns what the keeper has done. Before it runs, only the damage is known.
func (kh *keeperHost) counts() replica.Counts {
	if k := kh.running.Load(); k != nil {
		return k.Counts()
	}
	damaged := uint64(kh.damage.Len())
	return replica.Counts{Damaged: damaged, Missing: damaged}
}

// scrub has the keeper begin a scrub as soon as it runs.
func (kh *keeperHost) scrub() { broadcast.Notify(kh.scrubs) }

// inspect has the keeper begin an inspection as soon as it runs.
func (kh *keeperHost) inspect() { broadcast.Notify(kh.inspections) }

// suspect has a copy checked that a reader has found missing or damaged.
func (kh *keeperHost) suspect(id fs.BlobID) {
	select {
	case kh.suspects <- id:
	default: // an inspection or the next scrub finds it
	}
}

// compute returns a range of a blob that this node does not have, from others of its stripe.
func (kh *keeperHost) compute(ctx context.Context, info *fs.BlobInfo, off, length uint32) (*blob.Range, error) {
	if k := kh.running.Load(); k != nil {
		return k.Compute(ctx, info, off, length)
	}
	return nil, fmt.Errorf("this node has just been started: %w", fs.ErrUnavailable)
}

// Do implements blob.Worker.
func (kh *keeperHost) Do(ctx context.Context, t *blob.Task) (*blob.TaskResult, error) {
	if k := kh.running.Load(); k != nil {
		return k.Do(ctx, t)
	}
	return nil, errStarting
}

// tell returns a function that passes a request to the keeper. If there is none yet, it does nothing:
// a new keeper looks at all blobs of the node soon after its start.
func (kh *keeperHost) tell(request func(*replica.Keeper)) func() {
	return func() {
		if k := kh.running.Load(); k != nil {
			request(k)
		}
	}
}

// waitConfig waits until the node has the cluster's configuration.
func (kh *keeperHost) waitConfig(ctx context.Context) (*state.Config, error) {
	for {
		_, advanced := kh.n.meta.AppliedNotify()
		o, err := kh.n.overview(ctx)
		if err == nil && o.Config != nil {
			return o.Config, nil
		}
		if err != nil && !errors.Is(err, fs.ErrUnavailable) {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-advanced:
		case <-time.After(nodesInterval): // other nodes may have it sooner
		}
	}
}

// updateNodes gives b the cluster's nodes, with their health and load from gossip. It returns the
// settings of the repair, which come with them.
func (kh *keeperHost) updateNodes(ctx context.Context, b *balance.Balancer) (fs.RepairSettings, error) {
	o, err := kh.n.overview(ctx)
	if err != nil {
		return fs.RepairSettings{}, fmt.Errorf("read the list of nodes: %w", err)
	}
	nodes := o.Nodes
	gossiped := map[fs.NodeID]fs.NodeInfo{}
	for _, m := range kh.n.peers.Members() {
		gossiped[m.ID] = m
	}
	for i := range nodes {
		if m, ok := gossiped[nodes[i].ID]; ok {
			nodes[i].State, nodes[i].Load = m.State, m.Load
			nodes[i].Load.ReadOnly = m.Load.ReadOnly || nodes[i].Draining
		}
	}
	b.Update(nodes, o.MinReplicas)
	return o.Repair, nil
}

// member returns the client of a member of the cluster, at the address that the metadata has.
func (kh *keeperHost) member(id fs.NodeID) (*blobrpc.Client, error) {
	if b := kh.members.Load(); b != nil {
		for _, peer := range b.Nodes() {
			if peer.ID == id {
				return kh.n.dialPeer(peer)
			}
		}
	}
	return nil, fmt.Errorf("this node knows no member %.64q: %w", id, fs.ErrUnavailable)
}

// openPeer returns the blob store of a node. It reaches its own store without the network.
func (n *Node) openPeer(peer fs.NodeInfo) (blob.Store, error) {
	if peer.ID == n.dir.ID {
		return ownStore{n.store, n.keeper}, nil
	}
	return n.dialPeer(peer)
}

func (n *Node) dialPeer(peer fs.NodeInfo) (*blobrpc.Client, error) {
	conn, err := n.transport.DialGRPC(peer.Addr)
	if err != nil {
		return nil, err
	}
	return blobrpc.NewClient(conn, peer.ID), nil
}

// keeperMeta adapts the metadata to replica.Metadata and catalog.Source.
type keeperMeta struct {
	*raftmeta.Node
	n *Node
}

func (m keeperMeta) View(fn func(v state.View, at catalog.Position) error) error {
	return m.Node.View(func(v state.View, index, term uint64) error { return fn(v, catalog.Position{Index: index, Term: term}) })
}

const (
	committedTimeout = 10 * time.Second
	appliedPoll      = 20 * time.Millisecond // between two questions to a leader that is behind its log
)

// Committed implements catalog.Source. The leader proves that it leads before it reads the index.
func (m keeperMeta) Committed(ctx context.Context) (index uint64, err error) {
	own, err := m.Status(ctx)
	if err != nil {
		return 0, err
	}
	if own.Leader == own.Node {
		return committed(ctx, own, m.Status)
	}
	i := slices.IndexFunc(own.Nodes, func(n fs.NodeStatus) bool { return n.ID == own.Leader })
	if i < 0 {
		return 0, fmt.Errorf("the leader is not known: %w", fs.ErrUnavailable)
	}
	err = m.n.peers.AtLeader(own.Cluster, committedTimeout, func(c *metarpc.Client) error {
		leader := c.Admin(own.Nodes[i].Addr)
		s, err := leader.Status(ctx)
		if err == nil {
			index, err = committed(ctx, s, leader.Status)
		}
		return err
	})
	return index, err
}

func (m keeperMeta) GiveUpReplicas(ctx context.Context, blobs []fs.BlobID) error {
	return m.n.peers.AtLeader(m.n.ring.Cluster(), committedTimeout, func(c *metarpc.Client) error {
		return c.GiveUpReplicas(ctx, m.n.dir.ID, blobs)
	})
}

// committed returns, from the reply of a leader, the last committed entry that has changed the
// metadata. Entries after it, such as a change of Raft's members, leave the state of a node as it is.
//
// A leader that is being written to is often behind its log. Then committed asks it again, until it has
// applied what was committed at the first reply.
func committed(ctx context.Context, s *fs.Status, ask func(context.Context) (*fs.Status, error)) (uint64, error) {
	commit, deadline := s.Commit, time.Now().Add(committedTimeout)
	for {
		switch {
		case s.Leader != s.Node || !s.Quorum:
			return 0, fmt.Errorf("node %s does not lead: %w", s.Node, fs.ErrUnavailable)
		case s.Changed == 0: // an older version
			return s.Commit, nil
		case s.Applied >= commit:
			return s.Changed, nil
		case time.Now().After(deadline):
			return 0, fmt.Errorf("the leader %s has not applied the whole log yet: %w", s.Node, fs.ErrUnavailable)
		}
		err := retry.Sleep(ctx, appliedPoll)
		if err == nil {
			s, err = ask(ctx)
		}
		if err != nil {
			return 0, err
		}
	}
}
