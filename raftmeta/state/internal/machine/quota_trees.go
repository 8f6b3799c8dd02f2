package machine

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// quotaTrees decides which quota tree an inode is charged to; see DESIGN.md, "Quotas".
type quotaTrees struct {
	*env
	quotas       *quotaAccounts
	blobs        *blobTable
	movedExtents int // that were looked at because a file moved to a tree with another policy
	searchedDirs int // that allNamesIn has looked at
}

// parentsMax is the largest number of parent directories from which the extra charges of a file are
// computed anew. Below LevelWholeSearches, a file with more cannot move into an inner tree either.
const parentsMax = 64

// enclosingTree returns the tree that an inode lies in. For the root of a tree, that is the tree
// that encloses it, not its own.
func (c *quotaTrees) enclosingTree(i *record.Inode) (fs.Ino, error) {
	if i.Tree != i.Ino {
		return i.Tree, nil
	}
	a, err := c.quotas.treeAccount(i.Ino)
	if err != nil {
		return 0, err
	}
	return a.Outer, nil
}

// moveToTree charges an inode to another tree. If the inode is the root of a tree, the whole tree
// moves. The usage is not new, so it does not count against the limits.
func (c *quotaTrees) moveToTree(i *record.Inode, to fs.Ino) error {
	if err := c.quotas.updateCharge(i, chargeMode{ignoreLimits: true}); err != nil {
		return err
	}
	from, err := c.enclosingTree(i)
	if err != nil {
		return err
	}
	changed := i.Ino
	if to != 0 && to == c.quotas.Walking { // one key stands for all that the quota scan moves
		changed = to
	}
	differ, err := c.quotas.policiesDiffer(from, to)
	if err == nil && differ {
		err = c.raisePolicies(changed)
	}
	if err != nil {
		return err
	}
	if i.Tree != i.Ino {
		i.Tree, i.Dirty = to, true
		return c.quotas.updateCharge(i, chargeMode{ignoreLimits: true})
	}
	a, err := c.quotas.treeAccount(i.Ino)
	if err != nil {
		return err
	}
	if err := c.quotas.addTreeUsage(a.Outer, a.Own(), chargeMode{refund: true, ignoreLimits: true}); err != nil {
		return err
	}
	a.Outer, a.Dirty = to, true
	return c.quotas.addTreeUsage(to, a.Own(), chargeMode{ignoreLimits: true})
}

// joinTree makes sure that an inode with a name in dir is charged to dir's tree. The two can differ
// while a quota scan has visited dir but not yet the entry, and for a file that had names in other
// trees. While it still has such names, it stays in the tree that encloses all of them, and
// gets an extra charge.
func (c *quotaTrees) joinTree(i, dir *record.Inode) error {
	if !c.quotas.on {
		return nil
	}
	if err := c.followDir(i, dir); err != nil {
		return err
	}
	return c.quotas.chargeExtra(i, dir.Tree, 0)
}

// followDir is the part of joinTree that changes the inode's own tree.
func (c *quotaTrees) followDir(i, dir *record.Inode) error {
	enclosing, err := c.enclosingTree(i)
	if err != nil || enclosing == dir.Tree {
		return err
	}
	to := dir.Tree
	if !i.IsDir() && i.Nlink > 1 {
		if to, err = c.commonTree(i, dir, enclosing); err != nil || to == enclosing {
			return err
		}
	}
	root := i.Tree == i.Ino
	if err := c.moveToTree(i, to); err != nil {
		return err
	}
	if i.IsDir() && !root && i.Entries > 0 {
		return c.enqueueDir(i.Ino)
	}
	return nil
}

// commonTree returns the tree for a file with hard links that has a name in dir: the tree of dir if
// it contains all names. Otherwise the file stays in its present tree or, if that is being
// dissolved, goes to the next outer one.
func (c *quotaTrees) commonTree(i, dir *record.Inode, enclosing fs.Ino) (fs.Ino, error) {
	all, err := c.allNamesIn(i, dir)
	if err != nil || all {
		return dir.Tree, err
	}
	if enclosing == 0 || enclosing != c.quotas.Walking {
		return enclosing, nil
	}
	a, err := c.quotas.treeAccount(enclosing)
	if err != nil || a.Phase != record.TreeRemoving {
		return enclosing, err
	}
	return a.Outer, nil
}

// allNamesIn reports whether all directories that hold names of the file belong to the tree of dir.
// It begins after dir, because the quota scan visits directories in the order of their numbers.
func (c *quotaTrees) allNamesIn(i, dir *record.Inode) (bool, error) {
	if c.n.Level < record.LevelWholeSearches {
		return c.fewNamesIn(i, dir.Tree)
	}
	for parent, err := range record.ParentsFrom(c.KV, i.Ino, dir.Ino+1) {
		if err != nil {
			return false, err
		}
		c.searchedDirs++
		if other, err := c.MustInode(parent); err != nil || other.Tree != dir.Tree {
			return false, err
		}
	}
	return true, nil
}

// hasSearchedEnough reports whether the command must leave further files to the next one.
func (c *quotaTrees) hasSearchedEnough() bool { return c.searchedDirs > quotaScanMax*parentsMax }

// fewNamesIn is allNamesIn below LevelWholeSearches: false for more than parentsMax directories.
func (c *quotaTrees) fewNamesIn(i *record.Inode, tree fs.Ino) (bool, error) {
	parents, err := record.ReadParents(c.KV, i.Ino, parentsMax+1)
	if err != nil || len(parents) > parentsMax {
		return false, err
	}
	for _, parent := range parents {
		dir, err := c.MustInode(parent)
		if err != nil || dir.Tree != tree {
			return false, err
		}
	}
	return true, nil
}

// JoinTreeForLink is called before an inode gets another name, in dir. The new name must be in the
// tree that the inode is charged to, unless it is the first name. Otherwise it refuses with
// ErrCrossDevice.
func (c *quotaTrees) JoinTreeForLink(i, dir *record.Inode) error {
	if !c.quotas.on {
		return nil
	}
	if c.hasSearchedEnough() {
		return record.Refuse(fs.ErrTooManyExtents)
	}
	if err := c.keepListed(i.Ino); err != nil {
		return err
	}
	if i.Nlink == 0 {
		return c.joinFirstTree(i, dir)
	}
	if i.Nlink == 1 {
		parent, err := c.MustInode(i.ParentDir)
		if err != nil {
			return err
		}
		if err := c.joinTree(i, parent); err != nil {
			return err
		}
	} else if c.n.Level >= record.LevelOverdraft { // its names in other trees may be gone by now
		if err := c.joinTree(i, dir); err != nil {
			return err
		}
	}
	if i.Tree != dir.Tree {
		return record.Refuse(fs.ErrCrossDevice)
	}
	return nil
}

// JoinTreeForRename is called before a name moves between directories. A file with one name takes
// its usage along to another tree. A directory cannot leave its tree, nor can a file that keeps
// names there: as on XFS, that is ErrCrossDevice. Moving a directory would mean recounting any
// number of inodes.
func (c *quotaTrees) JoinTreeForRename(i, from, to *record.Inode) error {
	if !c.quotas.on {
		return nil
	}
	if c.hasSearchedEnough() {
		return record.Refuse(fs.ErrTooManyExtents)
	}
	if err := c.joinTree(i, from); err != nil || from == to {
		return err
	}
	if err := c.keepListed(i.Ino); err != nil {
		return err
	}
	if from.Tree == to.Tree {
		return nil
	}
	if i.IsDir() || i.Nlink > 1 {
		return record.Refuse(fs.ErrCrossDevice)
	}
	i.Tree = to.Tree
	return c.movePolicy(i, from.Tree, to.Tree)
}
