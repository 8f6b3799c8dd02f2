package storage

import (
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/sim/internal/cluster"
)

// This file checks each act of the product against the rules in blob/replica/DESIGN.md, "Rules".

// The acts that this package counts in Env.Reached.
const (
	added     = "route replica added"
	moved     = "route replica moved"
	balanced  = "route replica moved from a working node"
	reduced   = "route replica removed"
	dropped   = "route surplus copy dropped"
	coded     = "route stripe made"
	dissolved = "route stripe dissolved"
	compacted = "route replicated blob compacted"
	collected = "route garbage collected by a keeper"
	emptied   = "fault disk emptied"
	rotted    = "fault copy rotted"
	takenAway = "fault drained node taken away"
	destroyed = "fault all copies destroyed"
)

// Expected lists what a long search must reach.
var Expected = []string{added, moved, balanced, reduced, dropped, coded, dissolved, compacted, collected, emptied, rotted,
	takenAway, destroyed}

// checkEntry checks the last entry of the log.
func (s *Nodes) checkEntry(cmd command.Command) {
	// partial: the other commands claim nothing about copies
	switch cmd := cmd.(type) {
	case *command.VoidVotes:
		if n := s.node(cmd.Node); n != nil {
			clear(n.unreported)
		}
	case *command.Tx:
		s.checkTx(cmd)
	case *command.SetReplicas:
		s.countChange(cmd)
		s.checkChange(cmd)
	case *command.MakeStripe:
		s.Reached[coded]++
		s.checkStripe(cmd.Parity[0].ID, s.View())
	case *command.DissolveStripe:
		if cmd.End {
			s.Reached[dissolved]++
			s.checkStripe(cmd.Stripe, s.log[len(s.log)-2].View)
		}
	case *command.DeleteBlobs:
		s.Reached[collected] += len(cmd.Blobs)
	}
}

func (s *Nodes) checkTx(tx *command.Tx) {
	for i := range tx.Blobs {
		b := &tx.Blobs[i]
		s.checkVotes(b, b.Replicas)
		if count := len(s.holders(b)); count < cluster.MinReplicas {
			s.cfg.Failf("copies: transaction %v has committed blob %v on %d nodes", tx.ID, b.ID, count)
		}
	}
	for _, op := range tx.Ops {
		if remap, ok := op.(*fs.Remap); ok {
			s.checkCompaction(remap, &tx.Blobs[0])
		}
	}
}

func (s *Nodes) checkVotes(b *fs.BlobInfo, voters []fs.NodeID) {
	for _, id := range voters {
		if n := s.node(id); n != nil && !n.standsBehind(b) {
			s.cfg.Failf("copies: the log lists blob %v on node %s, which does not have it", b.ID, id)
		}
	}
}

func (s *Nodes) checkCompaction(op *fs.Remap, to *fs.BlobInfo) {
	for _, e := range op.From {
		if e.Inline() || needed(s.log[len(s.log)-2].View, e.Blob) == nil {
			continue
		}
		s.Reached[compacted]++
		if had := s.recentMin(e.Blob, func(r *state.BlobRecord) int { return min(r.Wanted, len(r.Replicas)) }); len(to.Replicas) < had {
			s.cfg.Failf("compaction: blob %v has %d copies, and replaces blob %v with %d", to.ID, len(to.Replicas), e.Blob, had)
		}
	}
}

func (s *Nodes) countChange(c *command.SetReplicas) {
	switch {
	case len(c.Remove) == 0:
		s.Reached[added]++
	case len(c.Add) == 0:
		s.Reached[reduced]++
	case s.node(c.Remove[0]) != nil && !s.node(c.Remove[0]).busy:
		s.Reached[balanced]++
	default:
		s.Reached[moved]++
	}
}

func (s *Nodes) checkChange(c *command.SetReplicas) {
	r := needed(s.View(), c.Blob)
	if r == nil {
		return
	}
	s.checkVotes(&r.BlobInfo, c.Add)
	if c.CheckedAfter == 0 { // a full node gives up its copy. If it has healed it since, checkDrop guards the bytes
		return
	}
	staying := slices.DeleteFunc(s.holders(&r.BlobInfo), func(n *node) bool { return !n.standsBehind(&r.BlobInfo) })
	for _, id := range c.Remove {
		if n := s.node(id); n != nil && n.isSound(&r.BlobInfo) && !s.haveEnough(staying, r, allChunks(&r.BlobInfo)) {
			s.cfg.Failf("removal: the log gives up the sound copy of blob %v on node %s, but %v have too few", r.ID, id, r.Replicas)
		}
	}
}

// checkStripe verifies all copies that stay when a stripe begins or ends. v has the stripe.
func (s *Nodes) checkStripe(id fs.BlobID, v state.View) {
	stripe, _, _ := v.Stripe(id)
	for _, member := range stripe.Blobs {
		r := needed(s.View(), member)
		if r == nil {
			continue
		}
		s.checkVotes(&r.BlobInfo, r.Replicas)
		for _, n := range s.holders(&r.BlobInfo) {
			if !n.isSound(&r.BlobInfo) && !n.wasJustVerified(r.ID) {
				s.cfg.Failf("stripe: the log relies on the damaged copy of blob %v on node %s", r.ID, n.id)
			}
		}
	}
}

// checkDrop calls drop, which may delete the copy on one of the node's disks.
func (n *node) checkDrop(id fs.BlobID, drop func()) {
	s := n.s
	r := needed(s.View(), id)
	if r == nil {
		drop()
		return
	}
	before := n.soundChunks(&r.BlobInfo)
	drop()
	if n.wasJustVerified(id) && n.standsBehind(&r.BlobInfo) { // it has moved to another disk
		return
	}
	if gone := before &^ n.soundChunks(&r.BlobInfo); gone != 0 {
		s.Notef(string(n.id), "    drops %v", id)
		s.Reached[dropped]++
		others := slices.DeleteFunc(slices.Clone(s.joined), func(o *node) bool { return o == n })
		if slices.Contains(r.Replicas, n.id) || !s.haveEnough(others, r, gone) {
			s.cfg.Failf("drop: node %s has deleted sound bytes of blob %v, which wants %d copies and lists %v", n.id, id, r.Wanted, r.Replicas)
		}
	}
}

// haveEnough reports whether some nodes have the wanted number of sound copies of some chunks, as far as
// the product could know.
func (s *Nodes) haveEnough(nodes []*node, r *state.BlobRecord, of chunks) bool {
	count := 0
	for _, n := range nodes {
		if n.wasJustVerified(r.ID) || n.soundChunks(&r.BlobInfo)&of == of {
			count++
		}
	}
	return count >= r.Wanted || count >= s.recentMin(r.ID, func(r *state.BlobRecord) int { return r.Wanted })
}

// checkFull fails the run if the node has had a disk with space ever since some time.
func (n *node) checkFull(since time.Time) {
	for _, d := range n.drives {
		if since.After(d.fullUntil) && since.After(d.unusedUntil) {
			n.s.cfg.Failf("space: node %s says that it is full, but disk %s is not", n.id, d.path)
		}
	}
}

// checkReadable fails the run if a blob depends on a node that may go.
func (s *Nodes) checkReadable(without *node) {
	for _, r := range s.neededBlobs() {
		if !s.isReadable(&r, func(n *node) bool { return n != without }) {
			s.cfg.Failf("drain: node %s may go, but blob %v is lost without it", without.id, r.ID)
		}
	}
}
