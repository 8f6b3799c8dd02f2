package storage

import (
	"context"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/sim/internal/seeded"
)

// This file records what the product has learnt about copies. An act is judged by this evidence, so a
// copy may rot after its verification, but not before it.

// actMax bounds the time from a look at the copies or the policy to the act that relies on it. A stalled
// disk or a cut link can delay the act.
const actMax = 90 * time.Second

// moment is a time, with the length of the log at that time.
type moment struct {
	time  time.Time
	index uint64
}

func (s *Nodes) now() moment { return moment{time.Now(), s.index()} }

// vote is a Stage that a node has carried out.
type vote struct {
	moment
	label blob.Tx
}

// reader is one goroutine of a keeper.
type reader struct {
	*process
	goroutine uint64
}

// reading has the chunks of a copy that a reader has received since its last failure.
type reading struct {
	moment // of the last reply
	by     reader
	got    chunks
}

// noteRead records the reply that a keeper has got from a node. Computed bytes prove nothing.
func (p *process) noteRead(ctx context.Context, from *node, id fs.BlobID, of chunks, isSound bool) {
	if from == nil || !blob.WantsOwnCopy(ctx) {
		return
	}
	now := reading{p.s.now(), reader{p, seeded.Goroutine()}, of}
	from.readings[id] = slices.DeleteFunc(from.readings[id], func(old reading) bool {
		if old.by == now.by && of&1 == 0 { // a further piece
			now.got |= old.got
		}
		return old.by == now.by || time.Since(old.time) > actMax
	})
	if !isSound { // the keeper may still use the pieces that it has got
		now.got &^= of
	}
	if now.got != 0 {
		from.readings[id] = append(from.readings[id], now)
	}
}

// demand says which evidence an act may rely on.
type demand struct {
	since moment
	by    *process // must have read the copies; nil: any keeper
}

func (d demand) accepts(m moment) bool {
	return m.index >= d.since.index && !m.time.Before(d.since.time) && time.Since(m.time) < actMax
}

// isProven reports whether the upkeep has written the node's copy, or has read it whole.
func (n *node) isProven(info *fs.BlobInfo, d demand) bool {
	return slices.ContainsFunc(n.votes[info.ID], func(v vote) bool { return isLeaders(v.label) && d.accepts(v.moment) }) ||
		slices.ContainsFunc(n.readings[info.ID], func(r reading) bool {
			return r.got == allChunks(info) && d.accepts(r.moment) && (d.by == nil || d.by == r.by.process)
		})
}

// wasReadBy reports whether a keeper has lately received some of the node's copy.
func (n *node) wasReadBy(p *process, id fs.BlobID) bool {
	return slices.ContainsFunc(n.readings[id], func(r reading) bool { return r.by.process == p })
}

// provenOn returns the nodes with a proven copy, also removed ones.
func (s *Nodes) provenOn(info *fs.BlobInfo, d demand, except ...fs.NodeID) (ids []fs.NodeID) {
	for _, n := range s.joined {
		if !slices.Contains(except, n.id) && n.isProven(info, d) {
			ids = append(ids, n.id)
		}
	}
	return ids
}

// hasVoted reports whether the node has staged a blob after a log entry, under a label that fits.
func (n *node) hasVoted(id fs.BlobID, after uint64, fits func(blob.Tx) bool) bool {
	return slices.ContainsFunc(n.votes[id], func(v vote) bool { return v.index >= after && fits(v.label) })
}

// isLeaders reports whether the leader has made a label, for a repair or for parity.
func isLeaders(label blob.Tx) bool {
	return label.ID.Session == blob.RepairSession || label.ID.Session == fs.ParitySession
}

// termOf returns the number of the term in a label of the leader.
func termOf(label blob.Tx) uint64 { return label.ID.Seq >> (64 - recoveryShift) }
