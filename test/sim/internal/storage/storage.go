// Package storage runs the product's storage nodes on disks in memory: their keepers, their sets of
// disks, and the mounts' way to them. It has their faults, and checks the bytes on the disks against
// the metadata.
//
// Gossip, the RPC servers and the wiring of a node are the simulation's own.
package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// Config describes the nodes of a run.
type Config struct {
	Count, Disks, Zones int         // Disks: of each node
	Code                stripe.Code // of blobs without a policy
	ScrubEvery          time.Duration
	HasWitness          bool // in addition to Count
	// BalancedBytes is the size of a node as the keepers see it, so that a few blobs start the
	// balancing; 0: its true size.
	BalancedBytes uint64
	Dir           string // for the nodes' own files
	Failf         func(format string, args ...any)
}

// Nodes are all storage nodes. They implement cluster.Nodes.
type Nodes struct {
	*cluster.Cluster
	cfg     Config
	life    context.Context
	members []*node
	joined  []*node // also those that were removed
	term    *cluster.Term
	leader  *process // nil: none works
	written map[fs.BlobID][]byte
	called  time.Time        // when a node last got a request
	upkeep  broadcast.Change // a copy was verified

	log        []*entry
	appended   broadcast.Change
	formed     uint64     // the index at which the first nodes had joined
	recoveries []uint64   // the numbers of the terms that "dfs recover" has begun, in order
	labelled   []labelled // all votes
	tightAt    time.Time  // when a leader last saw nearly full disks
	repack     Repack     // nil: no compaction runs
	isResting  bool       // the faults have ended

	ambushes                  int // so many copies may still rot just before they are verified
	disputedAt, disputedUntil time.Time
	echoUntil, slowLogUntil   time.Time
}

// New returns nodes that run from Start until ctx ends.
func New(ctx context.Context, cfg Config) *Nodes {
	return &Nodes{cfg: cfg, life: ctx, written: map[fs.BlobID][]byte{}}
}

// Start makes the nodes join a cluster.
func (s *Nodes) Start(c *cluster.Cluster) {
	s.Cluster = c
	for range s.cfg.Count {
		s.add(fmt.Sprint("z", len(s.joined)%s.cfg.Zones))
	}
	if s.cfg.HasWitness {
		s.add(witnessZone)
	}
	s.formed = s.index()
	go retry.Every(s.life, gossipEvery, s.gossip)
	go s.probe()
	go s.watchHealth()
}

// witnessZone makes a node a witness, and so also the node that replaces it.
const witnessZone = "witness"

func (s *Nodes) add(zone string) {
	n := newNode(s, fs.NodeID(fmt.Sprint("n", len(s.joined)+1)), zone)
	n.heard.Witness = zone == witnessZone
	s.joined = append(s.joined, n)
	s.commit(&command.PutNode{Node: n.heard, Storing: true})
	n.start()
	s.members = append(s.members, n)
}

// commit repeats a command until a leader has decided it.
func (s *Nodes) commit(cmd command.Command) {
	for s.life.Err() == nil {
		if err := s.Propose(s.life, cmd); !errors.Is(err, fs.ErrUnavailable) && !errors.Is(err, fs.ErrNotLeader) {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// node returns a member, or nil.
func (s *Nodes) node(id fs.NodeID) *node {
	if i := slices.IndexFunc(s.members, func(n *node) bool { return n.id == id }); i >= 0 {
		return s.members[i]
	}
	return nil
}

func (s *Nodes) isDisputed() bool { return time.Now().Before(s.disputedUntil) }

// Bytes returns a blob as its writer has sent it.
func (s *Nodes) Bytes(info *fs.BlobInfo) []byte { return s.written[info.ID] }

// Follow checks a log entry, and has the nodes apply it.
func (s *Nodes) Follow(e cluster.Entry) {
	if s.Cluster == nil { // it is being formed
		s.log = append(s.log, &entry{Entry: e})
		return
	}
	s.log = append(s.log, s.last().next(e, s.Fork()))
	if e.Succeeded && s.life.Err() == nil {
		s.checkEntry()
		s.appended.Announce()
	}
	for _, n := range s.members {
		if p := n.proc; p == s.leader {
			p.applyUpTo(e.Index)
		} else if n.works() {
			time.AfterFunc(s.Latency(s.Dice("follower")), func() { p.applyUpTo(e.Index) })
		}
	}
}

// Elect begins a term. The next gossip chooses its node.
func (s *Nodes) Elect(t *cluster.Term) { s.term, s.leader = t, nil }

// Announce implements cluster.Nodes.
func (s *Nodes) Announce() fs.Event { return s.withGossip(s.last()) }

// withGossip returns the members in some metadata, with their health and load.
func (s *Nodes) withGossip(e *entry) fs.Event {
	if e.members == nil {
		e.members = &fs.Event{Nodes: must.Get(e.Nodes()), MinReplicas: must.Get(e.MinReplicas())}
	}
	list := slices.Clone(e.members.Nodes)
	for i := range list {
		if n := s.node(list[i].ID); n != nil {
			list[i].State, list[i].Load = n.heard.State, n.heard.Load
		}
	}
	space.Cluster{Nodes: list, MinReplicas: e.members.MinReplicas}.SteerWriters()
	return fs.Event{Nodes: list, MinReplicas: e.members.MinReplicas}
}

const (
	gossipEvery = time.Second
	deadAfter   = 3 * time.Second
)

// gossip spreads the health of the nodes, and gives the term to one that works.
func (s *Nodes) gossip() {
	for _, n := range slices.Clone(s.members) {
		if !n.works() {
			n.absentAt = time.Now()
		}
		switch {
		case n.works():
			n.proc.refresh()
		case time.Since(n.heardAt) < deadAfter:
			n.heard.State = fs.NodeSuspect
		case n.heard.State != fs.NodeDead:
			n.heard.State = fs.NodeDead
			go s.commit(&command.VoidVotes{Node: n.id})
		}
	}
	working := slices.DeleteFunc(slices.Clone(s.members), func(n *node) bool { return !n.works() })
	if s.leader == nil && len(working) > 0 {
		s.leader = working[s.Dice("election").IntN(len(working))].proc
		s.leader.lagUntil, s.leader.leads = time.Time{}, s.term
		s.leader.applyUpTo(s.index())
		s.Notef(string(s.leader.id), "leads")
	}
}
