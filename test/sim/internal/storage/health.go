package storage

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/cmd/dfsnode/healthtest"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// This file checks the product's judgement of health against the disks.

// watchHealth checks the judgement at random times, until the faults have ended.
func (s *Nodes) watchHealth() {
	for retry.Sleep(s.life, cluster.Between(s.Dice("health"), 200*time.Millisecond, 4*time.Second)) == nil && !s.isResting {
		s.checkHealth()
	}
}

// checkHealth returns the findings. ok is false if there is no judgement now.
func (s *Nodes) checkHealth() (findings []healthtest.Finding, ok bool) {
	began := s.now()
	x := s.examine()
	if x == nil {
		return nil, false
	}
	findings = x.Judge()
	err := s.compareJudgement(x, findings)
	if s.now() != began { // this goroutine has stalled, so the evidence is older than the disks
		return nil, false
	}
	if err != nil {
		s.cfg.Failf("%v", err)
	}
	return findings, true
}

func (s *Nodes) compareJudgement(x *healthtest.Examination, findings []healthtest.Finding) error {
	blobs, doubts := neededBlobs(s.last().View), healthtest.Doubts(x.Nodes)
	for i := range blobs {
		if err := s.checkListedCopies(&blobs[i], doubts, !slices.ContainsFunc(findings, isPresent)); err != nil {
			return err
		}
	}
	for _, f := range findings {
		if !s.hasCause(f, blobs) {
			return fmt.Errorf("false finding: %s: %s", f.Name, f.Cause)
		}
	}
	if d := s.drawDeparture(); len(x.Objections(d, s.countRemoval)) == 0 {
		s.Reached[mayDepart] += min(len(doubts), 1)
		return s.checkDeparture(d, blobs)
	}
	return nil
}

// examine collects the evidence as the leader does. It returns nil if no node leads.
func (s *Nodes) examine() *healthtest.Examination {
	leader, e := s.leader, s.last()
	if leader == nil || leader.ctx.Err() != nil || !leader.works() {
		return nil
	}
	heard := s.withGossip(e)
	common := fs.Status{Cluster: "sim", Leader: leader.id, Quorum: true, Commit: e.Index, Level: state.NewestLevel,
		Replicas: cluster.Replicas, MinReplicas: heard.MinReplicas, MinReplicasWanted: cluster.MinReplicas,
		Time: fs.TimeOf(time.Now()), Blobs: fs.BlobsStatus{UnderReplicated: must.Get(e.Stats()).UnderReplicated}}
	for _, info := range heard.Nodes { // the log needs no majority here, so only the leader votes
		common.Nodes = append(common.Nodes, fs.NodeStatus{NodeInfo: info, Member: true, Storing: true, Voter: info.ID == leader.id})
	}
	x := &healthtest.Examination{Status: leader.status(common)}
	if s.cfg.HasWitness {
		x.Policies = []fs.Quota{{Path: "/", Policy: twoReplicas}}
	}
	x.Status.Relocation = leader.keeper.Relocation()
	for _, info := range heard.Nodes {
		a := healthtest.NodeAnswer{ID: info.ID, Addr: info.Addr, Err: fs.ErrUnavailable}
		if n := s.node(info.ID); n != nil && n.works() {
			a.Status, a.Err = n.proc.status(common), nil
		}
		x.Nodes = append(x.Nodes, a)
	}
	return x
}

// status adds what a node says about itself.
func (p *process) status(s fs.Status) *fs.Status {
	k := p.keeper.Counts()
	s.Node, s.Applied, s.Disks = p.id, p.applied, p.store.Disks(p.ctx)
	s.Upkeep = fs.Upkeep{Healed: k.Healed, Lost: k.Damaged, Missing: k.Missing, Whole: p.losses.Whole(k.Whole),
		LastHealed: k.LastHealed, LastDamaged: k.LastDamaged}
	s.OnlyDamaged = p.losses.OnlyDamaged(&k, &p.damage)
	return &s
}

// serves reports whether the node can read its copy without some of its disks. Faults that the node cannot
// know yet do not count: rot that nobody has read, and a disk that is just failing.
func (n *node) serves(info *fs.BlobInfo, without []string) bool {
	if n == nil || !n.works() || !n.isSound(info) && n.damage.Has(info.ID) {
		return false
	}
	return slices.ContainsFunc(n.drives, func(d *drive) bool {
		c := d.copies[info.ID] // it may have rotted, while an older one on a failed disk has not
		isUsable := c != nil && (c.sound == allChunks(info) || !n.damage.Has(info.ID))
		return d.isFailing || isUsable && d.isOpen && !d.hangs() && !slices.Contains(without, d.path)
	})
}

func (s *Nodes) checkListedCopies(r *state.BlobRecord, doubts map[fs.NodeID]string, isHealthy bool) error {
	for _, n := range s.holders(&r.BlobInfo) {
		serves := n.serves(&r.BlobInfo, nil)
		if !serves || !n.isSound(&r.BlobInfo) {
			n.lackedAt = time.Now()
		}
		switch {
		case serves:
		case isHealthy:
			return fmt.Errorf("healthy: there is no finding, but node %s cannot read blob %v", n.id, r.ID)
		case doubts[n.id] == "":
			return fmt.Errorf("healthy: the copies of node %s count, but it cannot read blob %v", n.id, r.ID)
		}
	}
	if isHealthy && len(r.Replicas) < r.Wanted {
		return fmt.Errorf("healthy: there is no finding, but blob %v wants %d copies, and lists %v", r.ID, r.Wanted, r.Replicas)
	}
	return nil
}

// drawDeparture returns up to three nodes or disks.
func (s *Nodes) drawDeparture() *healthtest.Departure {
	dice := s.Dice("departure")
	d := &healthtest.Departure{ForGood: dice.IntN(2) == 0, Disks: map[fs.NodeID][]string{}}
	for _, i := range dice.Perm(len(s.members))[:1+dice.IntN(3)] {
		if n := s.members[i]; n.proc == s.leader || dice.IntN(2) == 0 {
			d.Disks[n.id] = []string{n.drives[dice.IntN(len(n.drives))].path}
		} else {
			d.Nodes = append(d.Nodes, n.id)
		}
	}
	return d
}

func (s *Nodes) countRemoval(id fs.NodeID, d fs.Doubted) (*fs.Removal, error) {
	r := &fs.Removal{Node: id}
	return r, s.last().CountRemovalDoubting(r, func(other fs.NodeID) bool {
		n := s.node(other)
		return n != nil && n.heard.State == fs.NodeAlive && !slices.Contains(d.Nodes, other)
	}, d.Copies, s.life.Err, func(*state.BlobRecord) {})
}

// checkDeparture returns an error if a blob needs a part that may stop or go. What goes for good must not have the
// last copy either that is only out of reach now.
func (s *Nodes) checkDeparture(d *healthtest.Departure, blobs []state.BlobRecord) error {
	before := func(r *state.BlobRecord, id fs.NodeID) bool {
		n := s.node(id)
		// A copy is back with its disk before the node has verified it. Until then, a stop only delays that.
		return n.serves(&r.BlobInfo, nil) && (d.ForGood || !n.damage.Has(r.ID)) ||
			d.ForGood && slices.Contains(d.Nodes, id) && n != nil && n.isSound(&r.BlobInfo)
	}
	after := func(r *state.BlobRecord, id fs.NodeID) bool {
		return !slices.Contains(d.Nodes, id) && s.node(id).serves(&r.BlobInfo, d.Disks[id])
	}
	for _, r := range blobs {
		if v := s.last().View; r.LiveBytes > 0 && !isAvailable(v, &r, after) && isAvailable(v, &r, before) {
			return fmt.Errorf("departure: %+v is allowed, but blob %v on %v cannot be read then", *d, r.ID, r.Replicas)
		}
	}
	return nil
}

// isPresent is false for the findings that tell of a fault which is over.
func isPresent(f healthtest.Finding) bool {
	return f.Name != "replica-damaged" && f.Name != "disk-unreliable"
}

// unhealthy returns a finding that must not remain at rest. A policy may want more copies than there are nodes.
func (s *Nodes) unhealthy() error {
	findings, ok := s.checkHealth()
	if !ok {
		return errors.New("health at rest: there is no judgement")
	}
	wantsMore := slices.ContainsFunc(neededBlobs(s.View()), func(r state.BlobRecord) bool { return r.Wanted > len(s.members) })
	for _, f := range findings {
		if isPresent(f) && !(wantsMore && f.Name == "under-replicated") {
			return fmt.Errorf("health at rest: %s: %s", f.Name, f.Cause)
		}
	}
	return nil
}
