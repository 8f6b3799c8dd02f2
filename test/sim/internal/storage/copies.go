package storage

import (
	"bytes"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// This file tells what the disks really have, without delay and without the product's checksums.

// chunks has a bit for each chunk of a blob.
type chunks uint64

// chunksOf returns the chunks that contain some bytes of a range.
func chunksOf(off, n uint32) chunks {
	return (1<<((off+n-1)/blob.ChunkSize+1) - 1) &^ (1<<(off/blob.ChunkSize) - 1)
}

func allChunks(info *fs.BlobInfo) chunks { return chunksOf(0, info.Length) }

// diskCopy is the simulation's own record of a copy on a drive.
type diskCopy struct {
	label    blob.Tx // zero: the copy is live
	sound    chunks
	stagedAt time.Time
	// verifiedAt is when the set of disks last read the whole copy, and it was sound.
	verifiedAt time.Time
}

func (c *diskCopy) isLive() bool { return c.label == blob.Tx{} }

func (n *node) soundChunks(id fs.BlobID) (all chunks) {
	for _, d := range n.drives {
		if c := d.copies[id]; c != nil {
			all |= c.sound
		}
	}
	return all
}

func (n *node) isSound(info *fs.BlobInfo) bool { return n.soundChunks(info.ID) == allChunks(info) }

// has reports whether the node has a copy, sound or not.
func (n *node) has(id fs.BlobID) bool {
	return slices.ContainsFunc(n.drives, func(d *drive) bool { return d.copies[id] != nil })
}

// hasHadSince reports whether the node has had a copy all the time, apart from moves between its disks.
func (n *node) hasHadSince(id fs.BlobID, t time.Time) bool {
	return n.has(id) && n.gained[id].Before(t)
}

// standsBehind reports whether the node has a copy, or has lost it so recently that the log does not say so.
func (n *node) standsBehind(id fs.BlobID) bool { return n.unreported[id] || n.has(id) }

// checkBytes fails the run if a store or a reader has taken other bytes for a blob than its writer has sent.
func (s *Nodes) checkBytes(id fs.BlobID, off uint32, data []byte) {
	if all := s.written[id]; int(off) > len(all) || !bytes.HasPrefix(all[off:], data) {
		s.cfg.Failf("bytes: %d wrong bytes at offset %d pass for blob %v", len(data), off, id)
	}
}

// holders returns the members that the metadata lists for a blob.
func (s *Nodes) holders(info *fs.BlobInfo) []*node {
	return slices.DeleteFunc(slices.Clone(s.members), func(n *node) bool { return !slices.Contains(info.Replicas, n.id) })
}

// isReadable reports whether the listed copies on some of the nodes give all bytes of a blob.
func (s *Nodes) isReadable(r *state.BlobRecord, counts func(*node) bool) bool {
	return isAvailable(s.View(), r, func(r *state.BlobRecord, id fs.NodeID) bool {
		n := s.node(id)
		return n != nil && counts(n) && n.isSound(&r.BlobInfo)
	})
}
