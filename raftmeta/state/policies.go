package state

import (
	"math"
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Storage policies: which one each blob has. See DESIGN.md, "Storage policies".

// movedExtentsMax is how many extents a file may have to be looked at when it moves to a tree with
// another policy. For larger files, the next policy scan does this.
const movedExtentsMax = 1024

// policies says how far the policies of trees have reached the blobs. The record exists from the
// first policy on. All fields but trees are Raft indexes.
type policies struct {
	trees uint64 // trees that have a policy
	// After this entry, files may want more than the policies of their blobs say. The results of a
	// policy scan that began before are worthless.
	raised uint64
	// After this entry, the policies of some blobs may say more than files want.
	lowered uint64
	scanned uint64 // where the last complete policy scan began
	placed  uint64 // the last entry with results of a scan that changed the zones of blobs
	// The last entry that changed whether nodes should compress blobs that they had already.
	compressed uint64
}

func (r *policies) wire(c *wire.Coder) {
	for _, n := range []*uint64{&r.trees, &r.raised, &r.lowered, &r.scanned, &r.placed, &r.compressed} {
		c.Uint64(n)
	}
}

// matter reports whether any tree or blob may have a policy.
func (r *policies) matter() bool { return r.trees > 0 || r.scanned < max(r.raised, r.lowered) }

// raisePolicies records that files may now want more than their blobs' policies say.
func (c *change) raisePolicies() { c.policies.raised, c.policiesChanged = c.index, true }

func (c *change) storePolicies() error {
	if !c.policiesChanged {
		return nil
	}
	return c.kv.Set([]byte(keyPolicies), encode(&c.policies))
}

// treePolicy returns the policy of the files that are charged to a tree.
func (c *change) treePolicy(tree fs.Ino) (fs.Policy, error) {
	return resultingPolicy(func(fn func(*account) error) error { return c.eachOuterTree(tree, fn) })
}

// resultingPolicy returns the policy that results from those of a tree and of all trees around it.
// each calls a function for them, the innermost first.
func resultingPolicy(each func(func(*account) error) error) (p fs.Policy, err error) {
	err = each(func(a *account) error {
		p = p.Over(a.policy)
		return nil
	})
	if p.Placement == fs.PolicyAny {
		p.Placement = ""
	}
	return p, err
}

// coverFile makes sure that a blob has at least the policy of a file that maps it.
func (c *change) coverFile(b *blob, i *inode) error {
	// A blob of a snapshot keeps its policy when the last directory with a policy is removed.
	if !c.policies.matter() && (b.Policy.IsZero() || c.n.level < levelSnapshotPolicies) {
		return nil
	}
	p, err := c.treePolicy(i.tree)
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

// setBlobPolicy changes the policy of a blob, and how many replicas it wants.
func (c *change) setBlobPolicy(b *blob, p fs.Policy) error {
	was := b.Policy
	if p == was {
		return nil
	}
	b.Policy, b.dirty = p, true
	if p.Compress != was.Compress && (!b.isNew || c.policies.compressed == 0) {
		c.policies.compressed, c.policiesChanged = c.index, true
	}
	if p.Replicas == was.Replicas {
		return nil
	}
	if b.InStripe() {
		var s StripeRecord
		if ok, err := get(c.kv, blobKey(keyStripe, b.Stripe), &s); err != nil {
			return err
		} else if !ok {
			return corrupt("blob %v refers to stripe %v, which does not exist", b.ID, b.Stripe)
		}
		if !s.Dissolving {
			return nil // one replica is enough
		}
	}
	b.Wanted = c.replicasOf(b)
	return nil
}

// replicasOf returns how many replicas a blob should have, if it is not in a stripe.
func (c *change) replicasOf(b *blob) int {
	if b.Policy.Replicas > 0 {
		return b.Policy.Replicas
	}
	return c.config.Replicas
}

// policiesDiffer reports whether the files in two trees have different policies.
func (c *change) policiesDiffer(a, b fs.Ino) (bool, error) {
	if a == b || !c.policies.matter() {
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
func (c *change) movePolicy(i *inode, from, to fs.Ino) error {
	if i.Type != fs.TypeRegular || i.Used == 0 {
		return nil
	}
	if differ, err := c.policiesDiffer(from, to); err != nil || !differ {
		return err
	}
	var list []fs.BlobID
	n := 0
	err := scanExtents(c.kv, i.Ino, 0, math.MaxUint64, func(e fs.Extent) (bool, error) {
		if n++; !e.Inline() {
			list = append(list, e.Blob)
		}
		return n <= movedExtentsMax, nil
	})
	if err != nil {
		return err
	}
	if c.movedExtents += n; n > movedExtentsMax || c.movedExtents > fs.TxExtentsMax {
		c.raisePolicies()
		return nil
	}
	c.policies.lowered, c.policiesChanged = c.index, true
	for _, id := range list {
		b, err := c.blob(id)
		if err == nil && b == nil {
			err = corrupt("inode %d has an extent in blob %v, which is not in the blob table", i.Ino, id)
		}
		if err == nil {
			err = c.coverFile(b, &inode{tree: to})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// setPolicy sets or removes the policy of a directory.
func (c *change) setPolicy(m *command.SetPolicy) error {
	if c.n.level < LevelPolicies || !c.quotas.on {
		return refuse(fs.ErrNotSupported)
	}
	if !m.Remove && (m.Policy.IsZero() || m.Policy.Validate() != nil) {
		return refuse(fs.ErrInvalid)
	}
	return c.changeTree(m.Path, m.Remove, func(a *account) (keep bool, err error) {
		had := !a.policy.IsZero()
		if m.Remove {
			if !had {
				return true, refuse(fs.ErrNotExist)
			}
			keep = !a.noQuota
			a.policy, a.noQuota = fs.Policy{}, false
			c.policies.trees--
		} else {
			if a.noQuota = a.noQuota || !a.exists || a.removePending; !had {
				c.policies.trees++
			}
			a.policy, keep = m.Policy.Over(a.policy), true
		}
		c.raisePolicies()
		return keep, nil
	})
}

// setBlobPolicies records the results of a policy scan.
func (c *change) setBlobPolicies(m *command.SetBlobPolicies) error {
	if c.n.level < LevelPolicies {
		return refuse(fs.ErrNotSupported)
	}
	if m.Began < c.policies.raised || m.Began >= c.index {
		return refuse(fs.ErrStale)
	}
	for i := range m.Blobs {
		p := m.Blobs[i].Policy
		if p.Validate() != nil {
			return refuse(fs.ErrInvalid)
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
				c.policies.lowered, c.policiesChanged = c.index, true
				p = all
			}
		}
		if p.Placement != b.Policy.Placement {
			c.policies.placed, c.policiesChanged = c.index, true
		}
		if err := c.setBlobPolicy(b, p); err != nil {
			return err
		}
	}
	if m.Done {
		c.policies.scanned, c.policiesChanged = max(c.policies.scanned, m.Began), true
	}
	return nil
}

// updateMisplaced sets or deletes the blob's key in the list of blobs that have more replicas than
// they want, or replicas in other zones than their policy names.
func (c *change) updateMisplaced(b *blob, replicas int) error {
	if c.n.level < LevelPolicies {
		return nil
	}
	misplaced := b.Needed() && !b.InStripe() && replicas > b.Wanted
	if zones := b.Policy.Zones(); zones != nil && b.Needed() && !b.InStripe() && !misplaced {
		for _, id := range b.Replicas {
			var n node
			if _, err := get(c.kv, nodeKey(id), &n); err != nil {
				return err
			}
			misplaced = misplaced || !slices.Contains(zones, n.zone)
		}
	}
	if misplaced == b.misplaced {
		return nil
	}
	b.misplaced = misplaced
	if misplaced {
		return c.kv.Set(blobKey(keyMisplaced, b.ID), encode(&emptyRecord{}))
	}
	return c.kv.Delete(blobKey(keyMisplaced, b.ID))
}
