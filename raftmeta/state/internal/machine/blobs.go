package machine

import (
	"bytes"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// blobTable keeps the records of blobs and stripes, and the lists of garbage, under-replicated and
// misplaced blobs.
type blobTable struct {
	*env
	nodes  *nodeTable
	quotas *quotaAccounts // for the policies of trees
	byID   map[fs.BlobID]*blob
	order  []*blob // the same blobs, in the order of loading

	rezoned      []fs.BlobID // may have to move to other nodes, because of their zones or their class
	recompressed []fs.BlobID // have got another compression or class

	ages    *record.Ages         // nil: not read yet
	classes *record.Classes      // the same
	uncoded *record.UncodedIndex // the same
}

// blob is a blob record during a command. Operations change LiveBytes; storeBlobs then decides
// once, at the end of the command, whether the blob is live or garbage.
type blob struct {
	record.BlobRecord
	isNew      bool              // this command registered it
	wasDead    bool              // it had no live bytes before this command, so no extent can map it
	wasGarbage bool              // it was garbage before this command
	wasCoded   uint64            // its CodedBytes before this command
	wasWaste   record.CodedWaste // its waste before this command
	wasOn      []fs.NodeID       // its Replicas before this command
	wasYoung   []byte            // its YoungKey before this command
	wasUncoded []byte            // its UncodedKey before this command
	wasStriped stripedClass      // before this command
	covered    bool              // it is new, and has the policy of a file
	dirty      bool
	forgotten  bool
}

// blob returns the change's only copy of a blob record, nil if the blob is not in the blob table.
func (c *blobTable) blob(id fs.BlobID) (*blob, error) {
	if b, ok := c.byID[id]; ok {
		return b, nil
	}
	b := &blob{}
	ok, err := record.Get(c.KV, record.BlobKey(record.KeyBlob, id), &b.BlobRecord)
	if err != nil || !ok {
		return nil, err
	}
	b.wasDead, b.wasGarbage, b.wasCoded = b.LiveBytes == 0, !b.Needed(), b.CodedBytes()
	b.wasOn, b.wasWaste, b.wasYoung = slices.Clone(b.Replicas), record.WasteOf(&b.BlobRecord), b.YoungKey()
	b.wasUncoded, b.wasStriped = record.UncodedKey(&b.BlobRecord), stripedClassOf(b)
	c.byID[id] = b
	c.order = append(c.order, b)
	return b, nil
}

// register adds a new blob of a transaction to the blob table.
func (c *blobTable) register(tx *fs.Tx, info *fs.BlobInfo) error {
	if info.ID.Session != tx.ID.Session || info.ID.Counter == 0 || info.Length == 0 || info.Length > fs.BlobMax ||
		tx.Replicas < 1 || tx.Replicas > record.ReplicasMax || len(info.Replicas) > record.ReplicasMax {
		return record.Refuse(fs.ErrInvalid)
	}
	if b, err := c.blob(info.ID); err != nil {
		return err
	} else if b != nil {
		return record.Refuse(fs.ErrInvalid)
	}
	b := &blob{isNew: true, dirty: true}
	b.BlobInfo, b.Wanted, b.Seq, b.Index = *info, tx.Replicas, tx.ID.Seq, c.index
	if c.n.Level >= record.LevelPlacement {
		b.Wanted = min(b.Wanted, c.config.Replicas)
	}
	if b.Replicas = distinct(info.Replicas); len(b.Replicas) == 0 {
		return record.Refuse(fs.ErrInvalid)
	}
	if count, err := c.countReplicas(b); err != nil {
		return err
	} else if count < c.minReplicas() {
		// Since the storage nodes voted, a node was removed, or a new node raised the required
		// number of replicas.
		return record.Refuse(fs.ErrConflict)
	}
	if err := c.nodes.checkVotes(b.Replicas, tx.StagedAfter); err != nil {
		return err
	}
	c.addBlob(b)
	return nil
}

func (c *blobTable) addBlob(b *blob) {
	c.byID[b.ID] = b
	c.order = append(c.order, b)
}

// countReplicas returns how many replicas lie on nodes that are still members, and drops the others
// from the list. If none is left it keeps the list, because a removed node may still have the
// bytes.
func (c *blobTable) countReplicas(b *blob) (int, error) {
	var count []fs.NodeID
	for _, id := range b.Replicas {
		removed, err := c.nodes.isRemoved(id)
		if err != nil {
			return 0, err
		}
		if !removed {
			count = append(count, id)
		}
	}
	if len(count) > 0 {
		b.Replicas = count
	}
	return len(count), nil
}

// distinct copies ids without repetitions, in order. It returns nil if ids is empty or contains an
// invalid id.
func distinct(ids []fs.NodeID) []fs.NodeID {
	var out []fs.NodeID
	for _, id := range ids {
		if id == "" || len(id) > record.NodeIDMax {
			return nil
		}
		if !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

// CheckMapping refuses a Write that maps a missing blob or one without live bytes, or bytes beyond
// the blob's end.
func (c *blobTable) CheckMapping(e *fs.Extent) error {
	b, err := c.blob(e.Blob)
	if err != nil {
		return err
	}
	if b == nil || b.wasDead {
		return record.Refuse(fs.ErrStale)
	}
	if length := uint64(b.Length); e.BlobOff > length || e.Len > length-e.BlobOff {
		return record.Refuse(fs.ErrInvalid)
	}
	return nil
}

// AddReference and DropReference update the live bytes of a blob when an extent is added or
// removed. i is the file of the extent; nil: it belongs to the history.
func (c *blobTable) AddReference(i *record.Inode, e *fs.Extent) error {
	if e.Inline() {
		return nil
	}
	b, err := c.blob(e.Blob)
	if err != nil {
		return err
	}
	if b == nil || b.wasDead {
		return record.Corrupt("an extent refers to blob %v, which is not live", e.Blob)
	}
	b.LiveBytes += e.Len
	c.n.Stats.LiveBytes += e.Len
	if b.dirty = true; i == nil {
		return nil
	}
	return c.coverFile(b, i)
}

func (c *blobTable) DropReference(e *fs.Extent) error {
	if e.Inline() {
		return nil
	}
	b, err := c.blob(e.Blob)
	if err != nil {
		return err
	}
	if b == nil || b.LiveBytes < e.Len {
		return record.Corrupt("blob %v has fewer live bytes than its extents map", e.Blob)
	}
	b.LiveBytes -= e.Len
	c.n.Stats.LiveBytes -= e.Len
	b.dirty = true
	return nil
}

// storeBlobs stores the changed blobs at the end of a command and updates the keys that list
// garbage and under-replicated blobs.
func (c *blobTable) storeBlobs() error {
	if err := c.endUnusedStripes(); err != nil {
		return err
	}
	if err := c.updateStripeClasses(); err != nil {
		return err
	}
	for _, b := range c.order {
		if !b.dirty {
			continue
		}
		if err := c.storeBlob(b); err != nil {
			return err
		}
	}
	return c.countWaste()
}

func (c *blobTable) storeBlob(b *blob) error {
	s := &c.n.Stats
	s.CodedBytes += b.CodedBytes() - b.wasCoded
	if b.isNew {
		s.Blobs++
		s.BlobBytes += uint64(b.Length)
	}
	if b.forgotten {
		s.Blobs--
		s.BlobBytes -= uint64(b.Length)
		s.Garbage--
		for _, kind := range []byte{record.KeyGarbage, record.KeyMisplaced} {
			if err := c.KV.Delete(record.BlobKey(kind, b.ID)); err != nil {
				return err
			}
		}
		if err := c.updateIndex(b.ID, b.wasOn, nil); err != nil {
			return err
		}
		return c.KV.Delete(record.BlobKey(record.KeyBlob, b.ID))
	}
	if b.InStripe() && b.LiveBytes == 0 {
		b.Wanted = 1
	}
	if !b.Needed() && !b.wasGarbage {
		s.Garbage++
		if err := c.Put(record.BlobKey(record.KeyGarbage, b.ID), &record.Garbage{Since: c.index}); err != nil {
			return err
		}
	}
	if err := c.updateUnderReplicated(b); err != nil {
		return err
	}
	if err := c.replaceKey(b.wasYoung, b.YoungKey()); err != nil {
		return err
	}
	if err := c.updateUncoded(b); err != nil {
		return err
	}
	if err := c.updateIndex(b.ID, b.wasOn, b.Replicas); err != nil {
		return err
	}
	return c.Put(record.BlobKey(record.KeyBlob, b.ID), &b.BlobRecord)
}

// replaceKey changes the key of a blob in an index. A nil key means that the blob is not listed.
func (c *blobTable) replaceKey(before, after []byte) (err error) {
	if bytes.Equal(before, after) {
		return nil
	}
	if before != nil {
		err = c.KV.Delete(before)
	}
	if err == nil && after != nil {
		err = c.Put(after, &record.Empty{})
	}
	return err
}

// updateUnderReplicated sets or deletes the blob's keys in the lists of under-replicated and of
// misplaced blobs. Garbage is in neither of them.
func (c *blobTable) updateUnderReplicated(b *blob) error {
	count, err := c.countReplicas(b)
	if err != nil {
		return err
	}
	if err := c.updateMisplaced(b, count); err != nil {
		return err
	}
	short := b.Needed() && count < b.Wanted
	if short == b.UnderReplicated {
		return nil
	}
	b.UnderReplicated = short
	if short {
		c.n.Stats.UnderReplicated++
		return c.Put(record.BlobKey(record.KeyUnderReplicated, b.ID), &record.Empty{})
	}
	c.n.Stats.UnderReplicated--
	return c.KV.Delete(record.BlobKey(record.KeyUnderReplicated, b.ID))
}

// forget deletes garbage blobs from the blob table. It ignores blobs that are live or unknown.
func (c *blobTable) forget(m *command.DeleteBlobs) error {
	for _, id := range m.Blobs {
		b, err := c.blob(id)
		if err != nil {
			return err
		}
		if b != nil && b.wasGarbage {
			b.forgotten, b.dirty = true, true
		}
	}
	return nil
}

// setReplicas changes the list of nodes that hold a blob. It refuses with ErrInvalid if no replica
// on a member would remain, unless the blob can be computed from others. It refuses with
// ErrConflict if a node to add has been removed from the cluster, or has another blob of the
// stripe.
func (c *blobTable) setReplicas(m *command.SetReplicas) error {
	b, err := c.blob(m.Blob)
	if err != nil {
		return err
	}
	if b == nil {
		return record.Refuse(fs.ErrNotExist)
	}
	for _, id := range m.Add {
		removed, err := c.nodes.isRemoved(id)
		if err != nil {
			return err
		}
		if removed {
			return record.Refuse(fs.ErrConflict)
		}
	}
	list := distinct(slices.Concat(b.Replicas, m.Add))
	list = slices.DeleteFunc(list, func(id fs.NodeID) bool { return slices.Contains(m.Remove, id) })
	b.Replicas, b.dirty = list, true
	count, err := c.countReplicas(b)
	if err != nil {
		return err
	}
	var kept []fs.NodeID
	if len(m.Remove) > 0 {
		kept = b.Replicas
	}
	if err := c.nodes.checkCopies(m.Add, kept, m.CheckedAfter); err != nil {
		return err
	}
	if m.CheckedAfter != 0 && len(m.Remove) > 0 && count < b.Wanted { // another command has come in between
		return record.Refuse(fs.ErrConflict)
	}
	if b.InStripe() {
		return c.checkStriped(b, m.Add, count)
	}
	if count == 0 || count > record.ReplicasMax {
		return record.Refuse(fs.ErrInvalid)
	}
	return nil
}
