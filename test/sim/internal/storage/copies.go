package storage

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// This file reads what the disks really have, without delay.

// chunks has a bit for each chunk of a blob.
type chunks uint64

func allChunks(info *fs.BlobInfo) chunks { return 1<<blob.Chunks(info.Length) - 1 }

// read returns the sound chunks of the drive's copy, and whether it has one at all.
func (d *drive) read(info *fs.BlobInfo) (sound chunks, exists bool) {
	for i := 0; i < blob.Chunks(info.Length) && d.blobs != nil; i++ {
		_, err := d.blobs.Get(context.Background(), info, uint32(i)*blob.ChunkSize, 1)
		if err == nil {
			sound |= 1 << i
		}
		exists = !errors.Is(err, fs.ErrNotExist)
	}
	return sound, exists
}

func (n *node) soundChunks(info *fs.BlobInfo) (all chunks) {
	for _, d := range n.drives {
		sound, _ := d.read(info)
		all |= sound
	}
	return all
}

func (n *node) isSound(info *fs.BlobInfo) bool { return n.soundChunks(info) == allChunks(info) }

// standsBehind reports whether the node has a copy, or has lost it so recently that the log does not say so.
func (n *node) standsBehind(info *fs.BlobInfo) bool {
	return n.unreported[info.ID] || slices.ContainsFunc(n.drives, func(d *drive) bool {
		_, exists := d.read(info)
		return exists
	})
}

// actMax bounds the time from a look at the copies or the policy to the act that relies on it. A stalled
// disk or a cut link can delay the act.
const actMax = 90 * time.Second

func (n *node) noteVerified(id fs.BlobID) {
	n.verified[id] = time.Now()
	n.s.upkeep.Announce()
}

// wasJustVerified reports whether the upkeep may still rely on a copy, whatever has happened to it since.
func (n *node) wasJustVerified(id fs.BlobID) bool { return time.Since(n.verified[id]) < actMax }

// recentMin returns the least value that a property of a blob has had within actMax.
func (s *Nodes) recentMin(id fs.BlobID, of func(*state.BlobRecord) int) int {
	least := math.MaxInt
	for _, e := range slices.Backward(s.log) {
		if r := needed(e.View, id); r != nil {
			least = min(least, of(r))
		}
		if time.Since(e.Time) > actMax {
			break
		}
	}
	return least
}

// needed returns the record of a blob, or nil if the blob is garbage or not registered.
func needed(v state.View, id fs.BlobID) *state.BlobRecord {
	r, ok, err := v.BlobRecord(id)
	if !must.Get(ok, err) || !r.Needed() {
		return nil
	}
	return &r
}

func (s *Nodes) neededBlobs() []state.BlobRecord {
	all := must.Get(s.View().Blobs(fs.BlobID{}, blob.ListMax))
	return slices.DeleteFunc(all, func(r state.BlobRecord) bool { return !r.Needed() })
}

// holders returns the members that the metadata lists for a blob.
func (s *Nodes) holders(info *fs.BlobInfo) []*node {
	return slices.DeleteFunc(slices.Clone(s.members), func(n *node) bool { return !slices.Contains(info.Replicas, n.id) })
}

// mates returns the other blobs of a blob's stripe, and how many of them suffice to compute it.
func (s *Nodes) mates(r *state.BlobRecord) (others []*state.BlobRecord, enough int) {
	stripe, _, err := s.View().Stripe(r.Stripe)
	for _, id := range must.Get(stripe, err).Blobs {
		if id != r.ID {
			others = append(others, needed(s.View(), id))
		}
	}
	return others, stripe.Data
}

// isReadable reports whether the listed copies on some of the nodes give all bytes of a blob.
func (s *Nodes) isReadable(r *state.BlobRecord, counts func(*node) bool) bool {
	isLost := func(r *state.BlobRecord) bool {
		return !slices.ContainsFunc(s.holders(&r.BlobInfo), func(n *node) bool { return counts(n) && n.isSound(&r.BlobInfo) })
	}
	if !isLost(r) {
		return true
	}
	others, enough := s.mates(r)
	return r.InStripe() && len(slices.DeleteFunc(others, isLost)) >= enough
}
