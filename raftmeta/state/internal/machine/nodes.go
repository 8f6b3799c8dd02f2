package machine

import (
	"bytes"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// nodeTable keeps the records of the members.
type nodeTable struct {
	*env
	removed map[fs.NodeID]bool // what isRemoved has read
}

// putNode records a node. A removed node cannot come back: its name stays reserved for ever.
func (c *nodeTable) putNode(m *command.PutNode) error {
	id := m.Node.ID
	if id == "" || len(id) > record.NodeIDMax {
		return record.Refuse(fs.ErrInvalid)
	}
	if m.Node.Witness && c.n.Level < record.LevelWitnesses {
		return record.Refuse(fs.ErrNotSupported)
	}
	var n record.Node
	if _, err := record.Get(c.KV, record.NodeKey(id), &n); err != nil {
		return err
	}
	if n.Removed {
		return record.Refuse(fs.ErrRemoved)
	}
	if m.Storing && !n.Storing {
		n.Storing = true
		c.n.Storing++
	}
	if n.Witness != m.Node.Witness {
		n.Witness = m.Node.Witness
		c.setDraining(&n, n.Witness)
	}
	n.Addr, n.Zone = m.Node.Addr, m.Node.Zone
	return c.Put(record.NodeKey(id), &n)
}

// drainNode records whether a node's replicas are to be moved away. The leader moves them.
func (c *nodeTable) drainNode(m *command.DrainNode) error {
	if c.n.Level < record.LevelPlacement {
		return record.Refuse(fs.ErrNotSupported)
	}
	var n record.Node
	if err := c.load(record.NodeKey(m.Node), &n); err != nil {
		return err
	}
	if n.Removed {
		return record.Refuse(fs.ErrRemoved)
	}
	if n.Witness && !m.Drain {
		return record.Refuse(fs.ErrInvalid)
	}
	c.setDraining(&n, m.Drain)
	return c.Put(record.NodeKey(m.Node), &n)
}

func (c *nodeTable) setDraining(n *record.Node, drain bool) {
	if drain && c.n.Level >= record.LevelVoidVotes { // the drain moves only the blobs that the metadata lists
		n.VoidedAt = c.index
	}
	n.Draining = drain
}

func (c *nodeTable) isRemoved(id fs.NodeID) (bool, error) {
	if removed, ok := c.removed[id]; ok {
		return removed, nil
	}
	var n record.Node
	if _, err := record.Get(c.KV, record.NodeKey(id), &n); err != nil {
		return false, err
	}
	c.removed[id] = n.Removed
	return n.Removed, nil
}

// removeNode replaces the node's record by a permanent tombstone, so that an in-flight transaction
// does not count the node as a replica, and no other node can take the name. The node is then removed
// from the replica list of every blob (see countReplicas), since LevelForgetReplicas in steps.
func (c *blobTable) removeNode(m *command.RemoveNode) error {
	var n record.Node
	if found, err := record.Get(c.KV, record.NodeKey(m.Node), &n); err != nil || !found || n.Removed {
		return err
	}
	if n.Storing {
		c.n.Storing--
	}
	c.nodes.removed[m.Node] = true
	tombstone := &record.Node{Removed: true, Draining: true}
	if c.n.Level < record.LevelForgetReplicas {
		if _, err := c.markListing(m.Node, fs.BlobID{}, math.MaxInt); err != nil {
			return err
		}
		tombstone.Draining = false
	}
	return c.Put(record.NodeKey(m.Node), tombstone)
}

// forgetReplicas continues to remove one removed node from the replica lists.
func (c *blobTable) forgetReplicas(m *command.ForgetReplicas) error {
	if m.Blobs < 1 {
		return record.Refuse(fs.ErrInvalid)
	}
	id, n, err := record.ListedNode(c.KV)
	if err != nil || id == "" {
		return err
	}
	if n.Past, err = c.markListing(id, n.Past, m.Blobs); err != nil {
		return err
	}
	if n.Past == (fs.BlobID{}) {
		n.Draining = false
	}
	return c.Put(record.NodeKey(id), &n)
}

// markListing marks the blobs that list a node as changed. It looks at limit blobs with ids above past,
// and returns the last of them, or zero if there are no more.
func (c *blobTable) markListing(node fs.NodeID, past fs.BlobID, limit int) (last fs.BlobID, err error) {
	listing, last, err := c.findListing(node, past, limit)
	if err != nil {
		return last, err
	}
	for _, id := range listing {
		b, err := c.blob(id)
		if err != nil {
			return last, err
		}
		if b == nil {
			return last, record.Corrupt("the replica index has blob %v, which is not in the blob table", id)
		}
		b.dirty = true
	}
	return last, nil
}

func (c *blobTable) findListing(node fs.NodeID, past fs.BlobID, limit int) (listing []fs.BlobID, last fs.BlobID, err error) {
	indexed, err := record.HasReplicaIndex(c.KV, c.n.Level)
	if err != nil {
		return nil, last, err
	}
	if indexed {
		if listing, err = record.IndexedBlobs(c.KV, node, past, limit); len(listing) == limit {
			last = listing[limit-1]
		}
		return listing, last, err
	}
	seen := 0
	err = record.Each(c.KV, record.KeyBlob, record.BlobKey(record.KeyBlob, past), func(key, value []byte) (bool, error) {
		if seen == limit {
			return false, nil
		}
		seen++
		if last, err = record.KeyBlobID(key); err != nil || !bytes.Contains(value, []byte(node)) {
			return true, err // much faster than decoding the record
		}
		var b record.BlobRecord
		err := record.Decode(value, &b)
		if slices.Contains(b.Replicas, node) {
			listing = append(listing, b.ID)
		}
		return true, err
	})
	if seen < limit {
		last = fs.BlobID{}
	}
	return listing, last, err
}
