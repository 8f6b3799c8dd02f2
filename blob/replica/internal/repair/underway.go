package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/blob/catalog"
	"dfs/fs"
	diskspace "dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

const (
	// underwayMax is how many stripes the Encoder dissolves at a time, unless a policy demands more.
	underwayMax = 128
	// stallAfter is how long after the last command for a stripe the pass still waits for room.
	stallAfter = time.Minute
)

// underway has stripes that are being dissolved. Such a stripe takes more space until it ends. If too many
// began at once, their copies would fill the disks before any of them has ended.
type underway struct {
	copies     map[fs.BlobID]uint64 // the bytes that each stripe adds
	progressed time.Time
}

func (u *underway) has(id fs.BlobID) bool {
	_, ok := u.copies[id]
	return ok
}

func (u *underway) makesProgress() bool { return time.Since(u.progressed) < stallAfter }

// follow has endUnderway look at a stripe in each round. Beyond underwayMax, the next pass ends it.
func (e *Encoder) follow(s *stripeUse) {
	if len(e.underway.copies) < underwayMax {
		if e.underway.copies[s.ID()] = e.copiesFor(s); !s.Dissolving {
			e.underway.progressed = time.Now()
		}
	}
}

// copiesFor returns the bytes of the copies that the Repairer makes to dissolve a stripe.
func (e *Encoder) copiesFor(s *stripeUse) (bytes uint64) {
	for _, b := range s.live {
		bytes += uint64(b.Length) * uint64(cmp.Or(b.Policy.Replicas, e.Pool.Replicas)-1)
	}
	return bytes
}

// keptForSmallWrites returns how many bytes must stay free on a node while a stripe is dissolved to
// free its deleted data. The new replicas need space only for a short time, so they may fill the
// node up to the point at which small writes would fail.
func keptForSmallWrites(totalBytes uint64) uint64 { return diskspace.SmallWrites.Bytes(totalBytes) }

// keptForTrash returns how many bytes must stay free on a node if the data of a dissolved stripe
// stays replicated. The new replicas must not make the leader delete files from the trash early.
func keptForTrash(totalBytes uint64) uint64 {
	return diskspace.LeftByTrash(totalBytes) + diskspace.Headroom(totalBytes)
}

// hasRoomFor reports whether one more stripe may be dissolved, so that each node keeps some free space.
// The stripes that are underway count twice, because the nodes report their space late.
func (e *Encoder) hasRoomFor(s *stripeUse, kept func(totalBytes uint64) uint64) bool {
	if len(e.underway.copies) >= underwayMax {
		return false
	}
	c := e.clusterFor(slices.Clone(e.members), s.live[0].Policy)
	if len(c.Nodes) < c.Replicas { // the Repairer then uses other zones
		c.Nodes = slices.Clone(e.members)
	}
	for i := range c.Nodes {
		l := &c.Nodes[i].Load
		l.DiskFreeBytes -= min(l.DiskFreeBytes, kept(l.DiskTotalBytes))
	}
	need := e.copiesFor(s)
	for _, bytes := range e.underway.copies {
		need += 2 * bytes
	}
	return c.Total() == 0 || c.Free(diskspace.Empty)*int64(c.Replicas) >= int64(need) // 0: no node has reported
}

// endUnderway ends the stripes whose blobs have their replicas. It tries each only once, because that reads
// all copies, and leaves further attempts to the pass.
func (e *Encoder) endUnderway(ctx context.Context, term uint64) (Result, error) {
	if len(e.underway.copies) == 0 {
		return Idle, nil
	}
	var found []dissolution
	var planned uint64
	isLost := func(b state.BlobRecord) bool { return e.Unreadable.Has(b.ID) }
	err := e.Meta.View(func(v state.View, at catalog.Position) error {
		planned = at.Index
		for id := range e.underway.copies {
			r, _, err1 := v.Stripe(id)
			s, err2 := readUse(v, &r)
			if err := cmp.Or(err1, err2); err != nil {
				return err
			}
			done, err := isReplicated(v, s)
			if err != nil {
				return err
			}
			if done && s.Dissolving {
				found = append(found, dissolution{s, true})
			}
			if done || !s.Dissolving || slices.ContainsFunc(s.live, isLost) {
				delete(e.underway.copies, id)
			}
		}
		return nil
	})
	if err != nil {
		return Idle, fmt.Errorf("read the stripes that are being dissolved: %w", err)
	}
	return e.proposeAll(ctx, term, planned, found)
}
