package storage

import (
	"context"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
)

// This file checks the replies of the catalog against blob/replica/DESIGN.md, "Settle".

// watchedCatalog checks each reply that a keeper gets, and records what its verdicts permit.
type watchedCatalog struct {
	catalog.Catalog
	p *process
}

// permit is what the verdicts on one copy allow its node to do.
type permit struct {
	first moment // of the first verdict; its index is that of the node's metadata
	// needsNoProof says that the metadata did not have the blob, so no other copies could be verified.
	needsNoProof bool
}

// checkOrder fails the run if a reply is older than those that the node had when it asked.
func (c watchedCatalog) checkOrder(seen uint64, at catalog.Position) {
	if at.Index < seen {
		c.p.s.cfg.Failf("verdict: node %s has seen entry %d, and then gets a reply from entry %d", c.p.id, seen, at.Index)
	}
	c.p.seen = max(c.p.seen, at.Index)
}

func (c watchedCatalog) Blob(ctx context.Context, id fs.BlobID) (*catalog.Blob, catalog.Position, error) {
	seen := c.p.seen
	b, at, err := c.Catalog.Blob(ctx, id)
	if err == nil {
		c.checkOrder(seen, at)
		if r := needed(c.p.s.at(at.Index).View, id); (r == nil) != (b == nil) || r != nil && r.InStripe() != (b.Stripe != nil) {
			c.p.s.cfg.Failf("verdict: node %s is told %+v about the blob %+v", c.p.id, b, r)
		}
	}
	return b, at, err
}

func (c watchedCatalog) Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*catalog.Page, error) {
	seen := c.p.seen
	page, err := c.Catalog.Expected(ctx, node, after)
	if err == nil {
		c.checkOrder(seen, page.At)
	}
	return page, err
}

func (c watchedCatalog) Judge(ctx context.Context, copies *catalog.Copies) (*catalog.Judgment, error) {
	p, s, seen := c.p, c.p.s, c.p.seen
	j, err := c.Catalog.Judge(ctx, copies)
	if err != nil || p.ctx.Err() != nil {
		return j, err
	}
	c.checkOrder(seen, j.At)
	if copies.Committed != 0 && copies.Committed < p.began {
		s.cfg.Failf("verdict: node %s has started after entry %d, but takes entry %d for complete", p.id, p.began, copies.Committed)
	}
	s.checkJudgment(copies, j)
	if p.firstTerm == 0 && isComplete(copies, j) {
		p.firstTerm = j.At.Term
	}
	if len(copies.List) > 0 && j.At.Index < s.ago(deadAfter).Index {
		s.Reached[behind]++
	}
	for i, e := range copies.List {
		p.notePermit(blob.Staged{ID: e.ID, Tx: e.Tx.ID}, &j.Verdicts[i], j.At)
	}
	return j, nil
}

func isComplete(c *catalog.Copies, j *catalog.Judgment) bool {
	return c.Committed != 0 && j.At.Index >= c.Committed
}

func isDrop(a catalog.Action) bool { return a == catalog.Drop || a == catalog.Surplus }

func (p *process) notePermit(of blob.Staged, v *catalog.Verdict, at catalog.Position) {
	if v.Action == catalog.Commit {
		p.mayCommit[of.ID] = true
	}
	if !isDrop(v.Action) || !v.Registered && (p.keepsUnlisted(at.Term) || p.s.isDisputed()) {
		return
	}
	if p.mayDrop[of] == nil {
		p.mayDrop[of] = &permit{first: moment{time.Now(), at.Index}}
	}
	p.mayDrop[of].needsNoProof = p.mayDrop[of].needsNoProof || !v.Registered
}

// keepsUnlisted reports whether other metadata may list blobs that the metadata of some term lacks.
func (p *process) keepsUnlisted(term uint64) bool {
	return p.hasAside || p.firstTerm != 0 && term>>recoveryShift != p.firstTerm>>recoveryShift
}

// checkJudgment fails the run if a verdict endangers a copy. To keep a copy is always safe.
func (s *Nodes) checkJudgment(c *catalog.Copies, j *catalog.Judgment) {
	e := s.at(j.At.Index)
	for i, v := range j.Verdicts {
		copied, why := &c.List[i], ""
		switch {
		case v.Action == catalog.Commit:
			why = objectToCommit(e, c.Node, copied)
		case !isDrop(v.Action):
		case v.Registered != (recordOf(e.View, copied.ID) != nil):
			why = "it is wrong about the blob's record"
		case !copied.Staged && !isComplete(c, j):
			why = "the entry that has made the copy live may follow"
		default:
			why = s.objectToDrop(e, c.Node, copied)
		}
		if why != "" {
			s.cfg.Failf("verdict: entry %d gives node %s the action %d for blob %v with the label %v, but %s", e.Index, c.Node,
				v.Action, copied.ID, copied.Tx, why)
		}
	}
}

// objectToCommit returns why a copy must stay staged after an entry, or "".
func objectToCommit(e *entry, node fs.NodeID, c *blob.Entry) string {
	if r := recordOf(e.View, c.ID); r == nil || !slices.Contains(r.Replicas, node) {
		return "the node is no replica"
	}
	if c.Tx.ID.Session == blob.RepairSession && uint64(c.Tx.Epoch) > e.Index {
		return "a removal of the replica follows"
	}
	return ""
}

// objectToDrop returns why a copy must stay after an entry, or "".
func (s *Nodes) objectToDrop(e *entry, node fs.NodeID, c *blob.Entry) string {
	r, session, madeAt := recordOf(e.View, c.ID), c.Tx.ID.Session, uint64(c.Tx.Epoch)
	mayBeListed := session == blob.RepairSession && r != nil || session == fs.ParitySession && r == nil
	switch {
	case r != nil && slices.Contains(r.Replicas, node):
		return "the node is a replica"
	case r != nil && r.Needed() && len(r.Replicas) < r.Wanted:
		return "the blob lacks replicas"
	case !c.Staged:
	case mayBeListed:
		if termOf(c.Tx) >= e.Term && !e.isVoid(node, madeAt) {
			return "the leader may still list the copy"
		}
	case session == blob.RepairSession || session == blob.HealSession:
		if madeAt > e.Index {
			return "the label is from a later entry"
		}
	case r == nil && s.mayRegister(e, c.Tx, c.ID):
		return "its transaction may still be committed"
	}
	return ""
}
