package storage

import (
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
)

// This file checks each copy that leaves a disk. The drive has already forgotten it.

// checkMove looks at a copy that the set of disks has dropped by itself.
func (p *process) checkMove(id fs.BlobID, old *diskCopy) {
	p.s.Reached[shifted]++
	isAsSafe := func(d *drive) bool {
		c := d.copies[id]
		return c != nil && min(time.Since(c.stagedAt), time.Since(c.verifiedAt)) < actMax &&
			c.label == labelAfter(c.label, old.label) &&
			(!old.isLive() || c.isLive() || c.label.ID.Session == blob.RepairSession)
	}
	if !slices.ContainsFunc(p.drives, isAsSafe) && time.Since(p.erasedAt) > actMax {
		p.s.cfg.Failf("move: node %s has dropped blob %v with the label %v, and no other disk has it in that state", p.id, id, old.label)
	}
}

// checkDrop looks at a copy that a keeper has dropped, by a verdict or as the leader.
func (p *process) checkDrop(id fs.BlobID, old *diskCopy, by caller) {
	s, permit := p.s, p.mayDrop[blob.Staged{ID: id, Tx: old.label.ID}]
	mayBeAbandoned := isLeaders(old.label) && (by == peer || p.leads != nil)
	if permit == nil && !mayBeAbandoned {
		s.cfg.Failf("drop: node %s has dropped blob %v with the label %v, which no verdict permits", p.id, id, old.label)
	}
	r := needed(s.View(), id)
	if r == nil || p.has(id) && old.sound&^p.soundChunks(id) == 0 {
		return
	}
	s.Notef(string(p.id), "    drops %v", id)
	s.Reached[dropped]++
	if slices.Contains(r.Replicas, p.id) {
		s.cfg.Failf("drop: node %s has dropped its replica of blob %v, which lists %v", p.id, id, r.Replicas)
	}
	evidence, known := demand{}, s.index()
	if permit != nil {
		if known = permit.first.index; permit.needsNoProof {
			return
		}
		if !mayBeAbandoned {
			evidence = demand{since: permit.first, by: p}
		}
	}
	proven := s.provenOn(&r.BlobInfo, evidence, p.id)
	if evidence.by != nil {
		proven = p.withDelegated(proven, &r.BlobInfo, permit.first)
	}
	if !s.areEnough(proven, r, known) {
		s.cfg.Failf("drop: node %s has dropped blob %v, which wants %d copies and lists %v, but only %v were verified",
			p.id, id, r.Wanted, r.Replicas, proven)
	}
}

// grace is for how long garbage stays, unless space is tight.
const grace = 30 * time.Second

// checkGrace fails the run if a blob is deleted while a reader with an old layout may need it.
func (s *Nodes) checkGrace(id fs.BlobID, act string) {
	least := grace
	if time.Since(s.tightAt) < actMax {
		least /= 10
	}
	then := s.ago(least)
	if needed(s.View(), id) != nil || needed(then.View, id) != nil || recordOf(s.View(), id) != nil && recordOf(then.View, id) == nil {
		s.cfg.Failf("garbage: %s blob %v, which has not been garbage for %v", act, id, least)
	}
}

// disputeLag is for how long a round of the collector may go on after a dispute has begun.
const disputeLag = 5 * time.Second

// checkCollection looks at a Delete that a leader sends.
func (s *Nodes) checkCollection(ids []fs.BlobID) {
	if s.isDisputed() && time.Since(s.disputedAt) > disputeLag {
		s.cfg.Failf("garbage: the leader deletes %v while the history of the metadata is disputed", ids)
	}
}
