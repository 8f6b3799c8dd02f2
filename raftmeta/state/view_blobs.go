package state

import (
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Blob returns a live or garbage blob from the blob table.
func (v clusterView) Blob(id fs.BlobID) (fs.BlobInfo, bool, error) {
	b, ok, err := v.BlobRecord(id)
	return b.BlobInfo, ok, err
}

// BlobRecord returns the whole record of a blob.
func (v clusterView) BlobRecord(id fs.BlobID) (b BlobRecord, ok bool, err error) {
	ok, err = record.Get(v.r, record.BlobKey(record.KeyBlob, id), &b)
	return b, ok, err
}

// BlobKeys returns the range of keys of the blob table, [from, to), for readers of dumps. The keys
// have the order of the blobs' ids.
func BlobKeys() (from, to []byte) {
	return []byte{record.KeyBlob}, record.PrefixEnd([]byte{record.KeyBlob})
}

// DecodeBlob decodes the value of a key in BlobKeys.
func DecodeBlob(value []byte) (b BlobRecord, err error) {
	err = record.Decode(value, &b)
	return b, err
}

// Blobs returns at most limit records of the blob table, with ids above past.
func (v clusterView) Blobs(past fs.BlobID, limit int) ([]BlobRecord, error) {
	var list []BlobRecord
	if limit < 1 {
		return nil, fmt.Errorf("list %d blobs: %w", limit, fs.ErrInvalid)
	}
	err := record.List(v.r, record.KeyBlob, record.BlobKey(record.KeyBlob, past), func(_ []byte, b *BlobRecord) bool {
		list = append(list, *b)
		return len(list) < limit
	})
	return list, err
}

// GarbageRecord is a blob that no extent maps any more.
type GarbageRecord struct {
	fs.BlobInfo
	Index uint64 // Raft index since which the blob has been garbage
}

// Garbage returns at most limit garbage blobs with ids above past.
func (v clusterView) Garbage(past fs.BlobID, limit int) (list []GarbageRecord, err error) {
	err = v.listedBlobs(record.KeyGarbage, past, limit, func(b BlobRecord, value []byte) error {
		var g record.Garbage
		err := record.Decode(value, &g)
		list = append(list, GarbageRecord{b.BlobInfo, g.Since})
		return err
	})
	return list, err
}

// UnderReplicated returns at most limit under-replicated live blobs with ids above past.
func (v clusterView) UnderReplicated(past fs.BlobID, limit int) (list []fs.BlobInfo, err error) {
	err = v.listedBlobs(record.KeyUnderReplicated, past, limit, func(b BlobRecord, _ []byte) error {
		list = append(list, b.BlobInfo)
		return nil
	})
	return list, err
}

// listedBlobs calls fn for the blobs that have a key of the given kind.
func (v clusterView) listedBlobs(kind byte, past fs.BlobID, limit int, fn func(b BlobRecord, value []byte) error) error {
	if limit < 1 {
		return fmt.Errorf("list %d blobs: %w", limit, fs.ErrInvalid)
	}
	return record.Each(v.r, kind, record.BlobKey(kind, past), func(key, value []byte) (bool, error) {
		id, err := record.KeyBlobID(key)
		if err != nil {
			return false, err
		}
		b, ok, err := v.BlobRecord(id)
		if err == nil && !ok {
			err = record.Corrupt("a key of kind %c refers to blob %v, which is not in the blob table", kind, id)
		}
		if err != nil {
			return false, err
		}
		limit--
		return limit > 0, fn(b, value)
	})
}

// HasGarbageUpTo reports whether a blob that became garbage up to a Raft index is still to be
// deleted.
func (v clusterView) HasGarbageUpTo(index uint64) (found bool, err error) {
	err = record.List(v.r, record.KeyGarbage, nil, func(_ []byte, g *record.Garbage) bool {
		found = g.Since <= index
		return !found
	})
	return found, err
}

// Stripe returns a stripe.
func (v clusterView) Stripe(id fs.BlobID) (s StripeRecord, ok bool, err error) {
	ok, err = record.Get(v.r, record.BlobKey(record.KeyStripe, id), &s)
	return s, ok, err
}

// StripeNodes returns the nodes that must not get a replica of a blob, because they have others of
// its stripe. While a stripe is dissolved, the blobs that are in use get their replicas anywhere.
func (v clusterView) StripeNodes(b *BlobRecord) (nodes []fs.NodeID, err error) {
	if !b.InStripe() {
		return nil, nil
	}
	s, _, err := v.Stripe(b.Stripe)
	if err != nil || s.Dissolving && b.LiveBytes > 0 {
		return nil, err
	}
	for _, id := range s.Blobs {
		other, _, err := v.Blob(id)
		if err != nil {
			return nil, err
		}
		if id != b.ID {
			nodes = append(nodes, other.Replicas...)
		}
	}
	return nodes, nil
}

// DependsOn reports whether a blob is in use and can be read only with a node, given the other nodes
// that are alive. The node may have its last replica, or a blob that is needed to compute it. That
// also holds if the computation needs further nodes that are not alive, because these may return.
func (v clusterView) DependsOn(b *BlobRecord, node fs.NodeID, alive func(fs.NodeID) bool) (bool, error) {
	remains := func(id fs.NodeID) bool { return id != node && alive(id) }
	if b.LiveBytes == 0 || slices.ContainsFunc(b.Replicas, remains) {
		return false, nil
	}
	if computable, err := v.Computable(b, remains); err != nil || computable {
		return false, err
	}
	if slices.Contains(b.Replicas, node) {
		return true, nil
	}
	if own, _, err := v.countSources(b, func(id fs.NodeID) bool { return id == node }); err != nil || own == 0 {
		return false, err
	}
	return v.Computable(b, func(fs.NodeID) bool { return true })
}

// Computable reports whether the bytes of a blob can be computed from others of its stripe, with
// the replicas on those nodes for which has returns true.
func (v clusterView) Computable(b *BlobRecord, has func(fs.NodeID) bool) (bool, error) {
	found, needed, err := v.countSources(b, has)
	return err == nil && b.InStripe() && found >= needed, err
}

// countSources returns how many other blobs of b's stripe are on the nodes for which has returns true,
// and how many are needed to compute b. Both are 0 without a stripe.
func (v clusterView) countSources(b *BlobRecord, has func(fs.NodeID) bool) (found, needed int, err error) {
	if !b.InStripe() {
		return 0, 0, nil
	}
	s, _, err := v.Stripe(b.Stripe)
	if err != nil {
		return 0, 0, err
	}
	for _, id := range s.Blobs {
		other, _, err := v.Blob(id)
		if err != nil {
			return 0, 0, err
		}
		if id != b.ID && slices.ContainsFunc(other.Replicas, has) {
			found++
		}
	}
	return found, s.Data, nil
}

// Stripes returns at most limit stripes with ids above past.
func (v clusterView) Stripes(past fs.BlobID, limit int) ([]StripeRecord, error) {
	if limit < 1 {
		return nil, fmt.Errorf("list %d stripes: %w", limit, fs.ErrInvalid)
	}
	var list []StripeRecord
	err := record.List(v.r, record.KeyStripe, record.BlobKey(record.KeyStripe, past), func(_ []byte, s *StripeRecord) bool {
		list = append(list, *s)
		return len(list) < limit
	})
	return list, err
}
