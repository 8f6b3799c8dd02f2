package storage

import (
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// A copy is *stranded* if its disk is away, its node has given it up, and all listed copies have rotted since
// the node has read one. The blob cannot be read until the disk returns.

// Stranded returns the blobs that have had a stranded copy since some time.
func (s *Nodes) Stranded(since time.Time) (list []fs.BlobID) {
	for _, r := range neededBlobs(s.View()) {
		isStranded := func(n *node) bool {
			return !slices.Contains(r.Replicas, n.id) && n.isSound(&r.BlobInfo) && n.wasAway(since)
		}
		isUnspoilt := func(n *node) bool { return n.spoilt[r.ID].IsZero() }
		if slices.ContainsFunc(s.members, isStranded) && !slices.ContainsFunc(s.holders(&r.BlobInfo), isUnspoilt) {
			list = append(list, r.ID)
		}
	}
	return list
}

// Strand tries to strand a copy of a blob, and calls meanwhile if that works. No other fault may run.
func (s *Nodes) Strand(id fs.BlobID, meanwhile func()) {
	r := needed(s.View(), id)
	if r == nil || r.InStripe() || !s.isSoundEverywhere(r) {
		return
	}
	f := Fault{Nodes: s, Lasts: 3 * replaceAfter, victim: s.node(r.Replicas[0])}
	var unplugged sync.WaitGroup
	defer unplugged.Wait()
	unplugged.Go(func() { f.unplug(f.victim.drives) })
	for end := time.Now().Add(f.Lasts); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if r = needed(s.View(), id); r == nil || slices.Contains(r.Replicas, f.victim.id) {
			continue
		}
		for _, n := range s.holders(&r.BlobInfo) {
			for _, d := range n.drives {
				d.rot(id, 0)
			}
		}
		meanwhile()
		return
	}
}

func (s *Nodes) isSoundEverywhere(r *state.BlobRecord) bool {
	return !slices.ContainsFunc(s.holders(&r.BlobInfo), func(n *node) bool { return !n.isSound(&r.BlobInfo) })
}
