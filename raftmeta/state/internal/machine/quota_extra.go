package machine

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// A file belongs to one quota tree, but other trees may have to pay for it, too. See DESIGN.md,
// "Files in several trees".

// updateExtra makes the extra charge of a file follow its usage and its names.
func (c *quotaAccounts) updateExtra(i *record.Inode) error { return c.chargeExtra(i, 0, 0) }

// chargeExtra is updateExtra for a file that counts for the given tree, unless that is 0. upload is
// record.ExtraCharge.Upload for a file that is about to get its first name, and otherwise 0.
func (c *quotaAccounts) chargeExtra(i *record.Inode, tree, upload fs.Ino) error {
	isNew := tree != 0 && tree != i.Tree && c.n.Level >= record.LevelExtraCharges
	if i.IsDir() || !isNew && c.ExtraCharges == 0 {
		return nil
	}
	old := record.ExtraCharge{Usage: i.CurrentCharge().Usage, Upload: upload}
	found, err := record.Get(c.KV, record.ExtraChargeKey(i.Ino), &old)
	if err != nil || !found && !isNew {
		return err
	}
	now := record.ExtraCharge{Usage: i.CurrentCharge().Usage}
	if i.Nlink != 1 || i.ParentDir == old.Upload {
		now.Upload = old.Upload
	}
	payers := append(slices.Clone(old.Trees), tree)
	if now.Upload == 0 {
		payers, err = c.treesOfNames(i, payers)
	}
	if err == nil && !i.Gone {
		now.Trees, err = c.treesBeyond(i.Tree, payers)
	}
	if err != nil {
		return err
	}
	// Only the change of the usage counts against the limits, not that of the trees.
	return cmp.Or(c.addExtra(old.Trees, old.Usage, chargeMode{refund: true, ignoreLimits: true}),
		c.addExtra(now.Trees, old.Usage, chargeMode{ignoreLimits: true}),
		c.addExtra(now.Trees, old.Usage, chargeMode{refund: true}),
		c.addExtra(now.Trees, now.Usage, chargeMode{}),
		c.storeExtra(i.Ino, &now, found))
}

// treesOfNames returns the trees of a file's directories. It returns known for an orphan, and if the
// directories are too many to read.
func (c *quotaAccounts) treesOfNames(i *record.Inode, known []fs.Ino) (trees []fs.Ino, err error) {
	parents := []fs.Ino{i.ParentDir}
	if i.Nlink > 1 {
		parents, err = record.ReadParents(c.KV, i.Ino, parentsMax+1)
	}
	if err != nil || i.Nlink == 0 || len(parents) > parentsMax {
		return known, err
	}
	for _, parent := range parents {
		dir, err := c.MustInode(parent)
		if err != nil {
			return nil, err
		}
		trees = append(trees, dir.Tree)
	}
	return trees, nil
}

// treesBeyond returns the given trees and those around them, in order. It leaves out own and the trees
// around that, and trees that are gone or being dissolved.
func (c *quotaAccounts) treesBeyond(own fs.Ino, trees []fs.Ino) (list []fs.Ino, _ error) {
	seen := map[fs.Ino]bool{0: true}
	for n, tree := range append([]fs.Ino{own}, trees...) {
		for !seen[tree] {
			a, err := c.account(record.TreeKey(tree))
			if err != nil {
				return nil, err
			}
			if n > 0 && a.Exists && a.Phase != record.TreeRemoving {
				list = append(list, tree)
			}
			seen[tree], tree = true, a.Outer
		}
	}
	slices.Sort(list)
	return list, nil
}

func (c *quotaAccounts) addExtra(trees []fs.Ino, u fs.Usage, how chargeMode) error {
	for _, tree := range trees {
		a, err := c.account(record.TreeKey(tree))
		if err == nil && a.Exists {
			a.Extra = how.apply(a.Extra, u)
			err = c.addUsage(a, u, how)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *quotaAccounts) storeExtra(ino fs.Ino, r *record.ExtraCharge, existed bool) error {
	switch needed := len(r.Trees) > 0; {
	case !needed && !existed:
		return nil
	case !needed:
		c.ExtraCharges, c.dirty = c.ExtraCharges-1, true
		return c.KV.Delete(record.ExtraChargeKey(ino))
	case !existed:
		c.ExtraCharges, c.dirty = c.ExtraCharges+1, true
	}
	return c.Put(record.ExtraChargeKey(ino), r)
}

// joinFirstTree charges a file that gets its first name to the tree of dir. If the file is a part of an
// upload, the tree that it was made for goes on paying.
func (c *quotaTrees) joinFirstTree(i, dir *record.Inode) error {
	from := i.Tree
	err := c.movePolicy(i, from, dir.Tree)
	i.Tree = dir.Tree
	if err != nil || from == 0 || from == dir.Tree {
		return err
	}
	if isUpload, err := record.Has(c.KV, record.XattrKey(dir.Ino, fs.XattrUploadParts)); !isUpload {
		return err
	}
	return c.quotas.chargeExtra(i, from, dir.Ino)
}
