package machine

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// stripeSumsMax is how many bytes the checksums of one data blob may take in the record of a stripe.
const stripeSumsMax = 1 << 10

// makeStripe codes blobs; see DESIGN.md, "Stripes".
func (c *blobTable) makeStripe(m *command.MakeStripe) error {
	if c.n.Level < record.LevelStripes {
		return record.Refuse(fs.ErrNotSupported)
	}
	if len(m.Data) < 1 || len(m.Parity) < 1 || len(m.Data)+len(m.Parity) > fs.StripeMax || len(m.Sums) != len(m.Data) ||
		slices.ContainsFunc(m.Sums, func(sums []byte) bool { return len(sums) > stripeSumsMax }) {
		return record.Refuse(fs.ErrInvalid)
	}
	s := &record.StripeRecord{Data: len(m.Data), Sums: m.Sums}
	var all []*blob
	length := uint32(0)
	for i := range m.Data {
		b, err := c.blob(m.Data[i].Blob)
		if err != nil {
			return err
		}
		if b == nil || b.wasDead {
			return record.Refuse(fs.ErrStale)
		}
		if b.InStripe() || slices.Contains(all, b) {
			return record.Refuse(fs.ErrExist)
		}
		if err := c.setReplicas(&m.Data[i]); err != nil {
			return err
		}
		all, length = append(all, b), max(length, b.Length)
	}
	for i := range m.Parity {
		b, err := c.newParity(&m.Parity[i], length, all[0].Policy.Placement)
		if err != nil {
			return err
		}
		all = append(all, b)
	}
	used := map[fs.NodeID]bool{}
	for _, b := range all {
		if count, err := c.countReplicas(b); err != nil {
			return err
		} else if count != 1 || len(b.Replicas) != 1 || used[b.Replicas[0]] {
			return record.Refuse(fs.ErrConflict)
		}
		if err := c.nodes.checkCopies(b.Replicas, nil, m.CheckedAfter); err != nil {
			return err
		}
		used[b.Replicas[0]] = true
		b.Stripe, b.Wanted, b.dirty = m.Parity[0].ID, 1, true
		s.Blobs = append(s.Blobs, b.ID)
	}
	return c.Put(record.BlobKey(record.KeyStripe, s.ID()), s)
}

// newParity adds a parity blob to the blob table. It must have the given length, which is that of
// the stripe's longest data blob. Parity belongs to no file, so no directory gives it a policy:
// placement names the zones in which its data may be, and updateStripeClasses sets its class.
func (c *blobTable) newParity(info *fs.BlobInfo, length uint32, placement string) (*blob, error) {
	if info.ID.Session != fs.ParitySession || info.ID.Counter == 0 || info.Length != length {
		return nil, record.Refuse(fs.ErrInvalid)
	}
	if b, err := c.blob(info.ID); err != nil {
		return nil, err
	} else if b != nil {
		return nil, record.Refuse(fs.ErrExist)
	}
	b := &blob{isNew: true, wasDead: true, dirty: true}
	b.BlobInfo, b.Index = *info, c.index
	b.Replicas, b.Policy.Placement = distinct(info.Replicas), placement
	c.addBlob(b)
	return b, nil
}

// dissolveStripe makes the live blobs of a stripe want all their replicas, or ends the stripe.
func (c *blobTable) dissolveStripe(m *command.DissolveStripe) error {
	var s record.StripeRecord
	if err := c.load(record.BlobKey(record.KeyStripe, m.Stripe), &s); err != nil {
		return err
	}
	for _, id := range s.Blobs {
		b, err := c.striped(id)
		if err != nil {
			return err
		}
		b.dirty = true
		if b.LiveBytes == 0 {
			b.Wanted = 1
			continue
		}
		if err := c.nodes.checkCopies(nil, b.Replicas, m.CheckedAfter); err != nil {
			return err
		}
		b.Wanted = c.replicasOf(b)
		if count, err := c.countReplicas(b); err != nil {
			return err
		} else if m.End && uint64(count) < max(1, min(uint64(b.Wanted), c.n.Storing)) {
			return record.Refuse(fs.ErrConflict)
		}
	}
	if !m.End {
		s.Dissolving = true
		return c.Put(record.BlobKey(record.KeyStripe, m.Stripe), &s)
	}
	for _, id := range s.Blobs {
		c.byID[id].Stripe = fs.BlobID{}
	}
	return c.KV.Delete(record.BlobKey(record.KeyStripe, m.Stripe))
}

// endUnusedStripes ends the stripes whose last byte this command has unmapped. So their space counts
// as garbage at once; the leader's pass through all stripes may take hours.
func (c *blobTable) endUnusedStripes() error {
	if c.n.Level < record.LevelUnusedStripes {
		return nil
	}
	for _, b := range c.order {
		if !b.InStripe() || b.wasDead || b.LiveBytes > 0 {
			continue
		}
		used, err := c.isStripeUsed(b)
		if err == nil && !used {
			err = c.dissolveStripe(&command.DissolveStripe{Stripe: b.Stripe, End: true})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *blobTable) isStripeUsed(of *blob) (bool, error) {
	s, err := c.stripeOf(of)
	if err != nil {
		return false, err
	}
	for _, id := range s.Blobs[:s.Data] {
		if b, err := c.striped(id); err != nil || b.LiveBytes > 0 {
			return true, err
		}
	}
	return false, nil
}

// countWaste adds the changes of this command to record.CodedWaste.
func (c *blobTable) countWaste() error {
	var before, after record.CodedWaste
	for _, b := range c.order {
		before.Add(b.wasWaste)
		after.Add(record.WasteOf(&b.BlobRecord))
	}
	if before == after || c.n.Level < record.LevelCodedWaste {
		return nil
	}
	var sum record.CodedWaste
	key := []byte(record.KeyCodedWaste)
	if _, err := record.Get(c.KV, key, &sum); err != nil {
		return err
	}
	sum.Add(after)
	sum.Unused -= min(sum.Unused, before.Unused) // waste from before the level was never added
	sum.Dead -= min(sum.Dead, before.Dead)
	if sum == (record.CodedWaste{}) {
		return c.KV.Delete(key)
	}
	return c.Put(key, &sum)
}

// striped returns a blob that a stripe refers to.
func (c *blobTable) striped(id fs.BlobID) (*blob, error) {
	b, err := c.blob(id)
	if err == nil && b == nil {
		err = record.Corrupt("a stripe refers to blob %v, which is not in the blob table", id)
	}
	return b, err
}

// checkStriped refuses a change of the replicas of a blob in a stripe after which a node has two
// blobs of the stripe, or after which the blob has no replica and cannot be computed. count is the
// number of its replicas on members.
func (c *blobTable) checkStriped(b *blob, added []fs.NodeID, count int) error {
	if count > record.ReplicasMax {
		return record.Refuse(fs.ErrInvalid)
	}
	if len(added) == 0 && count > 0 {
		return nil
	}
	s, err := c.stripeOf(b)
	if err != nil {
		return err
	}
	others := 0 // that have a replica
	for _, id := range s.Blobs {
		if id == b.ID {
			continue
		}
		other, err := c.striped(id)
		if err != nil {
			return err
		}
		n, err := c.countReplicas(other)
		if err != nil {
			return err
		}
		if n > 0 {
			others++
		}
		hasOther := func(id fs.NodeID) bool { return slices.Contains(other.Replicas, id) }
		if !s.Dissolving && slices.ContainsFunc(b.Replicas, hasOther) {
			return record.Refuse(fs.ErrConflict)
		}
	}
	if count == 0 && others < s.Data {
		return record.Refuse(fs.ErrInvalid)
	}
	return nil
}

func (c *blobTable) stripeOf(b *blob) (s record.StripeRecord, err error) {
	ok, err := record.Get(c.KV, record.BlobKey(record.KeyStripe, b.Stripe), &s)
	if err == nil && !ok {
		err = record.Corrupt("blob %v refers to stripe %v, which does not exist", b.ID, b.Stripe)
	}
	return s, err
}
