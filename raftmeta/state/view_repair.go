package state

import (
	"cmp"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// RepairSettings returns what the operator has set.
func (v clusterView) RepairSettings() (fs.RepairSettings, error) {
	var r record.Repair
	_, err := record.Get(v.r, []byte(record.KeyRepair), &r)
	return r.RepairSettings, err
}

// IndexingReplicas reports whether command.IndexReplicas has work left.
func (v clusterView) IndexingReplicas() (bool, error) {
	return record.Has(v.r, []byte(record.KeyIndexing))
}

// BlobsOn is like Blobs, but leaves out the blobs that do not list a node, at no cost. Until the
// replica index is complete, it leaves out none.
func (v clusterView) BlobsOn(node fs.NodeID, past fs.BlobID, limit int) ([]BlobRecord, error) {
	level, err := v.Level()
	if err != nil {
		return nil, err
	}
	if indexed, err := record.HasReplicaIndex(v.r, level); err != nil {
		return nil, err
	} else if !indexed || limit < 1 {
		return v.Blobs(past, limit)
	}
	ids, err := record.IndexedBlobs(v.r, node, past, limit)
	list := make([]BlobRecord, len(ids))
	for i := 0; i < len(ids) && err == nil; i++ {
		var found bool
		if list[i], found, err = v.BlobRecord(ids[i]); err == nil && !found {
			err = record.Corrupt("the replica index has blob %v, which is not in the blob table", ids[i])
		}
	}
	return list, err
}

// CountRemoval sets Blobs, Bytes and Last of the removal of a node. It reads only the blobs of this
// node, and their stripes. It ends early if stop returns an error.
func (v clusterView) CountRemoval(r *fs.Removal, alive func(fs.NodeID) bool, stop func() error) error {
	return v.CountRemovalDoubting(r, alive, nil, stop, func(*BlobRecord) {})
}

// CountRemovalDoubting is CountRemoval with fs.Doubted.Copies. It passes each counted blob to visit.
func (v clusterView) CountRemovalDoubting(r *fs.Removal, alive func(fs.NodeID) bool, damaged map[fs.NodeID][]fs.BlobID,
	stop func() error, visit func(*BlobRecord)) error {
	const pageBlobs = 1024
	doubted, err := v.doubtedNodes(damaged)
	if err != nil {
		return err
	}
	for past := (fs.BlobID{}); ; {
		page, err := v.BlobsOn(r.Node, past, pageBlobs)
		if err := cmp.Or(err, stop()); err != nil {
			return err
		}
		for i := range page {
			b := &page[i]
			if !b.Needed() || !slices.Contains(b.Replicas, r.Node) {
				continue
			}
			visit(b)
			isSound := func(id fs.NodeID) bool { return alive(id) && !slices.Contains(doubted[b.ID], id) }
			last, err := v.countDependent(b, r.Node, isSound)
			if err != nil {
				return err
			}
			if slices.Contains(doubted[b.ID], r.Node) && slices.Contains(damaged[r.Node], b.ID) && !b.InStripe() {
				last = 0 // it cannot be read there now
			}
			if b.Wanted == 1 && !b.InStripe() {
				r.Single += last
			}
			r.Blobs, r.Bytes, r.Last = r.Blobs+1, r.Bytes+uint64(b.Length), r.Last+last
		}
		if len(page) < pageBlobs {
			r.Last = min(r.Last, r.Blobs) // several blobs may need the same parity
			return nil
		}
		past = page[len(page)-1].ID
	}
}

// doubtedNodes returns for each blob the nodes with a damaged copy of it, or of another blob of its stripe.
func (v clusterView) doubtedNodes(damaged map[fs.NodeID][]fs.BlobID) (map[fs.BlobID][]fs.NodeID, error) {
	doubted := map[fs.BlobID][]fs.NodeID{}
	for _, node := range slices.Sorted(maps.Keys(damaged)) {
		for _, id := range damaged[node] {
			b, _, err := v.BlobRecord(id)
			if err != nil {
				return nil, err
			}
			concerned := []fs.BlobID{id}
			if b.InStripe() {
				s, _, err := v.Stripe(b.Stripe)
				if err != nil {
					return nil, err
				}
				concerned = append(concerned, s.Blobs...)
			}
			for _, one := range concerned {
				doubted[one] = append(doubted[one], node)
			}
		}
	}
	return doubted, nil
}

// countDependent returns how many blobs cannot be read without a node's copy of b: b itself, and
// those of its stripe that the node does not store.
func (v clusterView) countDependent(b *BlobRecord, node fs.NodeID, alive func(fs.NodeID) bool) (n uint64, err error) {
	spare, err := v.Computable(b, func(id fs.NodeID) bool { return id != node && alive(id) })
	if err != nil || spare {
		return 0, err
	}
	concerned := []*BlobRecord{b}
	if b.InStripe() {
		s, _, err := v.Stripe(b.Stripe)
		if err != nil {
			return 0, err
		}
		for _, id := range s.Blobs {
			other, _, err := v.BlobRecord(id)
			if err != nil {
				return 0, err
			}
			if !slices.Contains(other.Replicas, node) {
				concerned = append(concerned, &other)
			}
		}
	}
	for _, one := range concerned {
		depends, err := v.DependsOn(one, node, alive)
		if err != nil {
			return 0, err
		}
		if depends {
			n++
		}
	}
	return n, nil
}

// UnderReplicatedRecords is UnderReplicated with whole records.
func (v clusterView) UnderReplicatedRecords(past fs.BlobID, limit int) ([]BlobRecord, error) {
	return v.listedRecords(record.KeyUnderReplicated, past, limit)
}

// Misplaced returns at most limit blobs with ids above past that have more replicas than they want,
// or replicas outside of the zones of their policy.
func (v clusterView) Misplaced(past fs.BlobID, limit int) ([]BlobRecord, error) {
	return v.listedRecords(record.KeyMisplaced, past, limit)
}

func (v clusterView) listedRecords(kind byte, past fs.BlobID, limit int) (list []BlobRecord, err error) {
	err = v.listedBlobs(kind, past, limit, func(b BlobRecord, _ []byte) error {
		list = append(list, b)
		return nil
	})
	return list, err
}
