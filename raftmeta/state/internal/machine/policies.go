package machine

import (
	"cmp"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// Storage policies: which one each blob has. See DESIGN.md, "Storage policies".

// movedExtentsMax is how many extents a file may have to be looked at when it moves to a tree with
// another policy. For larger files, the next policy scan does this.
const movedExtentsMax = 1024

func (c *change) storePolicies() error {
	err1 := c.logChanges(record.KeyRezoned, &c.policies.Placed, c.blobs.rezoned)
	err2 := c.logChanges(record.KeyRecompressed, &c.policies.Compressed, c.blobs.recompressed)
	if err := cmp.Or(err1, err2); err != nil || !c.policiesChanged {
		return err
	}
	return c.Put([]byte(record.KeyPolicies), &c.policies)
}

// treePolicy returns the policy of the files that are charged to a tree.
func (c *quotaAccounts) treePolicy(tree fs.Ino) (fs.Policy, error) {
	return record.ResultingPolicy(func(fn func(*record.Account) error) error { return c.eachOuterTree(tree, fn) })
}

// coverFile makes sure that a blob has at least the policy of a file that maps it.
func (c *blobTable) coverFile(b *blob, i *record.Inode) error {
	// A blob of a snapshot keeps its policy when the last directory with a policy is removed.
	if !c.policies.Matter() && (b.Policy.IsZero() || c.n.Level < record.LevelSnapshotPolicies) {
		return nil
	}
	p, err := c.quotas.treePolicy(i.Tree)
	if err != nil {
		return err
	}
	if b.isNew && !b.covered {
		b.covered = true
		return c.setBlobPolicy(b, p)
	}
	if b.dirty = true; !b.isNew {
		b.Mapped = c.index
	}
	return c.setBlobPolicy(b, b.Policy.Join(p, c.config.Replicas))
}

// inheritPolicy gives a copy of bytes that snapshots have at least the policy of their old blob.
// Only a policy scan can tell what the files in snapshots want.
func (c *blobTable) inheritPolicy(to, from fs.BlobID) error {
	b, err1 := c.blob(to)
	source, err2 := c.blob(from)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if b == nil || source == nil {
		return record.Corrupt("blob %v or its copy %v is not in the blob table", from, to)
	}
	p := source.Policy
	if b.isNew && b.LiveBytes == 0 {
		b.covered = true
	} else if p != b.Policy {
		p = p.Join(b.Policy, c.config.Replicas)
	}
	if !b.isNew {
		b.Mapped, b.dirty = c.index, true
	}
	if p != b.Policy && b.LiveBytes > 0 { // the copy may get more than its files want
		c.policies.Lowered, c.policiesChanged = c.index, true
	}
	return c.setBlobPolicy(b, p)
}

// noteUnmapped is called after files of a tree have left the trash. A policy scan lowers no blob
// that such a file maps. So a scan is due if a blob lives on with another policy than the tree has.
func (c *blobTable) noteUnmapped(tree fs.Ino) error {
	var p fs.Policy
	a, err := record.ReadAccount(c.KV, record.TreeKey(tree))
	if err == nil && a.Exists {
		p, err = c.quotas.treePolicy(tree)
	}
	if slices.ContainsFunc(c.order, func(b *blob) bool { return b.LiveBytes > 0 && !b.Policy.IsZero() && b.Policy != p }) {
		c.policies.Lowered, c.policiesChanged = c.index, true
	}
	return err
}

// setBlobPolicy changes the policy of a blob, and how many replicas it wants.
func (c *blobTable) setBlobPolicy(b *blob, p fs.Policy) (err error) {
	was, wasClass := b.Policy, b.Class()
	if p == was {
		return nil
	}
	b.Policy, b.dirty = p, true
	if p.OldAfter != was.OldAfter {
		if b.Old, err = c.hasReachedAge(b); err != nil {
			return err
		}
	}
	if (p.Compress != was.Compress || b.Class() != wasClass) && (!b.isNew || c.policies.Compressed == 0) {
		c.recompressed = append(c.recompressed, b.ID)
	}
	if p.Replicas == was.Replicas {
		return nil
	}
	if b.InStripe() {
		s, err := c.stripeOf(b)
		if err != nil {
			return err
		}
		if !s.Dissolving {
			return nil // one replica is enough
		}
	}
	b.Wanted = c.replicasOf(b)
	return nil
}

// replicasOf returns how many replicas a blob should have, if it is not in a stripe.
func (c *blobTable) replicasOf(b *blob) int { return cmp.Or(b.Policy.Replicas, c.config.Replicas) }

// policiesDiffer reports whether the files in two trees have different policies.
func (c *quotaAccounts) policiesDiffer(a, b fs.Ino) (bool, error) {
	if a == b || !c.policies.Matter() {
		return false, nil
	}
	first, err := c.treePolicy(a)
	if err != nil {
		return false, err
	}
	second, err := c.treePolicy(b)
	return first != second, err
}

// movePolicy is called when an operation moves an inode to another tree. The blobs of a file get the
// policy of that tree, too. If there are many, the next policy scan does this.
func (c *quotaTrees) movePolicy(i *record.Inode, from, to fs.Ino) error {
	if i.Type != fs.TypeRegular || i.Used == 0 && !i.Tail.Exists {
		return nil
	}
	if differ, err := c.quotas.policiesDiffer(from, to); err != nil || !differ {
		return err
	}
	var list []fs.BlobID
	n := 0
	err := record.ScanExtents(c.KV, i.Ino, 0, math.MaxUint64, func(e fs.Extent) (bool, error) {
		if n++; !e.Inline() {
			list = append(list, e.Blob)
		}
		return n <= movedExtentsMax, nil
	})
	if err != nil {
		return err
	}
	if c.movedExtents += n; n > movedExtentsMax || c.movedExtents > fs.TxExtentsMax {
		return c.raisePolicies(i.Ino)
	}
	if err := c.lowerPolicies(i.Ino); err != nil {
		return err
	}
	for _, id := range list {
		b, err := c.blobs.blob(id)
		if err == nil && b == nil {
			err = record.Corrupt("inode %d has an extent in blob %v, which is not in the blob table", i.Ino, id)
		}
		if err == nil {
			err = c.blobs.coverFile(b, &record.Inode{Tree: to})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *quotaTrees) setPolicy(m *command.SetPolicy) error {
	if c.n.Level < record.LevelPolicies || !c.quotas.on || m.Policy.HasClasses() && c.n.Level < record.LevelClasses {
		return record.Refuse(fs.ErrNotSupported)
	}
	if !m.Remove && (m.Policy.IsZero() || m.Policy.Validate() != nil) {
		return record.Refuse(fs.ErrInvalid)
	}
	return c.changeTree(m.Path, m.Remove, func(a *record.Account) (keep bool, err error) {
		had := !a.Policy.IsZero()
		if m.Remove {
			if !had {
				return true, record.Refuse(fs.ErrNotExist)
			}
			keep = !a.NoQuota
			a.Policy, a.NoQuota = fs.Policy{}, false
			c.policies.Trees--
		} else {
			if a.NoQuota = a.NoQuota || !a.Exists || a.RemovePending; !had {
				c.policies.Trees++
			}
			a.Policy, keep = m.Policy.Over(a.Policy), true
		}
		root, err := record.KeyNumber(a.Key, 1)
		return keep, cmp.Or(err, c.raisePolicies(fs.Ino(root)))
	})
}

func (c *blobTable) setBlobPolicies(m *command.SetBlobPolicies) error {
	if c.n.Level < record.LevelPolicies {
		return record.Refuse(fs.ErrNotSupported)
	}
	if m.Began < c.policies.Raised || m.Began >= c.index {
		return record.Refuse(fs.ErrStale)
	}
	for i := range m.Blobs {
		p := m.Blobs[i].Policy
		if p.Validate() != nil {
			return record.Refuse(fs.ErrInvalid)
		}
		b, err := c.blob(m.Blobs[i].Blob)
		if err != nil {
			return err
		}
		if b == nil || b.wasDead {
			continue
		}
		if max(b.Index, b.Mapped) > m.Began { // the scan may not have seen all files that map it
			if all := p.Join(b.Policy, c.config.Replicas); all != p {
				c.policies.Lowered, c.policiesChanged = c.index, true
				p = all
			}
		}
		if p.Placement != b.Policy.Placement {
			c.rezoned = append(c.rezoned, b.ID)
		}
		if err := c.setBlobPolicy(b, p); err != nil {
			return err
		}
	}
	if m.Done {
		return c.endPolicyScan(m)
	}
	return nil
}

// updateMisplaced sets or deletes the blob's key in the list of blobs that have more replicas than
// they want, or replicas in other zones than their policy names, or on nodes without their class.
func (c *blobTable) updateMisplaced(b *blob, replicas int) error {
	if c.n.Level < record.LevelPolicies {
		return nil
	}
	misplaced, err := c.lacksClass(b)
	if err != nil {
		return err
	}
	misplaced = misplaced || b.Needed() && !b.InStripe() && replicas > b.Wanted
	if zones := b.Policy.Zones(); zones != nil && b.Needed() && !b.InStripe() && !misplaced {
		for _, id := range b.Replicas {
			var n record.Node
			if _, err := record.Get(c.KV, record.NodeKey(id), &n); err != nil {
				return err
			}
			misplaced = misplaced || !slices.Contains(zones, n.Zone)
		}
	}
	if misplaced == b.Misplaced {
		return nil
	}
	b.Misplaced = misplaced
	if misplaced {
		return c.Put(record.BlobKey(record.KeyMisplaced, b.ID), &record.Empty{})
	}
	return c.KV.Delete(record.BlobKey(record.KeyMisplaced, b.ID))
}
