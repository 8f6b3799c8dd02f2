package machine

import (
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// The quota scan counts what existed before a quota, in steps of bounded size; see DESIGN.md,
// "Quotas".

// quotaScanMax bounds how many inodes one command.QuotaScan looks at.
const quotaScanMax = 4096

// enqueueDir adds a directory to those that the scan has to visit, from its first entry on.
func (c *quotaTrees) enqueueDir(dir fs.Ino) error {
	if c.quotas.Walking == 0 {
		return record.Corrupt("directory %d is to be scanned, but no tree is being counted or dissolved", dir)
	}
	return c.Put(record.WalkKey(dir), &record.WalkProgress{})
}

// enableAccounting starts to charge inodes. The quota scan charges those that exist already.
func (c *quotaTrees) enableAccounting() error {
	if c.quotas.on {
		return nil
	}
	c.quotas.on, c.quotas.NextUncounted = true, fs.RootIno
	c.quotas.dirty = true
	return c.quotaScan(&command.QuotaScan{Inodes: 1})
}

// quotaScan continues counting, for about m.Inodes inodes.
func (c *quotaTrees) quotaScan(m *command.QuotaScan) error {
	if !c.quotas.on {
		return nil
	}
	left := min(max(m.Inodes, 1), quotaScanMax)
	for more := true; more && left > 0; {
		var err error
		if more, err = c.quotaScanStep(&left); err != nil {
			return err
		}
	}
	return nil
}

// quotaScanStep does one step of the scan and subtracts the number of inodes from left. It returns
// false if nothing is left to count.
func (c *quotaTrees) quotaScanStep(left *int) (more bool, err error) {
	l := c.quotas
	switch {
	case l.NextUncounted != 0:
		l.NextUncounted, err = c.eachInode(record.KeyInode, l.NextUncounted, left, c.quotas.chargeExisting)
		l.dirty = true
		return true, err
	case l.NextUngrouped != 0:
		l.NextUngrouped, err = c.eachInode(record.KeyInode, l.NextUngrouped, left, c.quotas.chargeGroup)
		l.dirty = true
		return true, err
	case l.Walking == 0:
		return c.startNextWalk(left)
	case l.Sweep != 0:
		return true, c.sweepInodes(left)
	}
	dir, found, err := c.nextDir()
	if err != nil {
		return false, err
	}
	if !found {
		return true, c.endWalk(left)
	}
	return true, c.walkDir(dir, left)
}

// eachInode calls fn for at most left inodes that have a key of the given kind, starting at from. It
// returns the number to continue with, or 0 after the last inode.
func (c *quotaTrees) eachInode(kind byte, from fs.Ino, left *int, fn func(*record.Inode) error) (fs.Ino, error) {
	var list []fs.Ino
	err := record.Scan(c.KV, record.Key1(kind, uint64(from)), record.PrefixEnd([]byte{kind}), func(key, _ []byte) (bool, error) {
		ino, err := record.KeyNumber(key, 1)
		list = append(list, fs.Ino(ino))
		return len(list) < *left, err
	})
	if err != nil {
		return 0, err
	}
	for _, ino := range list {
		i, err := c.MustInode(ino)
		if err == nil {
			err = fn(i)
		}
		if err != nil {
			return 0, err
		}
	}
	next := fs.Ino(0)
	if len(list) == *left {
		next = list[len(list)-1] + 1
	}
	*left -= max(len(list), 1)
	return next, nil
}

// startNextWalk starts with the next tree that waits to be counted or dissolved.
func (c *quotaTrees) startNextWalk(left *int) (bool, error) {
	if c.quotas.Waiting == 0 {
		return false, nil
	}
	root, err := c.findWaitingTree(left)
	if err != nil || root == 0 {
		return true, err
	}
	c.quotas.addWaiting(-1)
	a, err := c.quotas.treeAccount(root)
	if err != nil {
		return false, err
	}
	d, err := c.MustInode(root)
	if err != nil {
		return false, err
	}
	return true, c.startWalk(a, d)
}

// startWalk starts to count a tree or, if it has been counted already, to dissolve it.
func (c *quotaTrees) startWalk(a *record.Account, root *record.Inode) error {
	c.quotas.Walking, c.quotas.dirty = root.Ino, true
	a.Dirty = true
	if a.Phase == record.TreeWaiting {
		a.Phase = record.TreeCounting
		if err := c.makeTreeRoot(a, root); err != nil {
			return err
		}
		return c.enqueueDir(root.Ino)
	}
	a.Phase, a.RemovePending = record.TreeRemoving, false
	if err := c.moveDirToTree(root, a.Outer); err != nil {
		return err
	}
	return c.enqueueDir(root.Ino)
}

// makeTreeRoot makes a directory the root of its own tree.
func (c *quotaTrees) makeTreeRoot(a *record.Account, root *record.Inode) error {
	a.Outer, a.Dirty = root.Tree, true
	return c.moveDirToTree(root, root.Ino)
}

// moveDirToTree charges a directory itself, without its contents, to another tree.
func (c *quotaTrees) moveDirToTree(d *record.Inode, to fs.Ino) error {
	if err := c.quotas.updateCharge(d, chargeMode{ignoreLimits: true}); err != nil {
		return err
	}
	d.Tree, d.Dirty = to, true
	return c.quotas.updateCharge(d, chargeMode{ignoreLimits: true})
}

// nextDir returns a directory that the scan still has to visit.
func (c *quotaTrees) nextDir() (dir fs.Ino, found bool, err error) {
	err = record.Each(c.KV, record.KeyWalk, nil, func(key, _ []byte) (bool, error) {
		ino, err := record.KeyNumber(key, 1)
		dir, found = fs.Ino(ino), true
		return false, err
	})
	return dir, found, err
}

// walkDir processes entries of a directory: it charges each to the directory's own tree.
func (c *quotaTrees) walkDir(dir fs.Ino, left *int) error {
	d, err := c.Inode(dir)
	if err != nil {
		return err
	}
	if d == nil {
		*left--
		return c.KV.Delete(record.WalkKey(dir))
	}
	var at record.WalkProgress
	if _, err := record.Get(c.KV, record.WalkKey(dir), &at); err != nil {
		return err
	}
	list, err := record.ReadEntries(c.KV, dir, at.Past, *left)
	if err != nil {
		return err
	}
	for n := range list {
		i, err := c.MustInode(list[n].Attr.Ino)
		if err == nil {
			err = c.joinTree(i, d)
		}
		if err != nil {
			return err
		}
		at.Past = list[n].Cookie
		if c.hasSearchedEnough() {
			*left = 0
			return c.Put(record.WalkKey(dir), &at)
		}
	}
	done := len(list) < *left
	*left -= max(len(list), 1)
	if done {
		return c.KV.Delete(record.WalkKey(dir))
	}
	return c.Put(record.WalkKey(dir), &at)
}

// endWalk is called when no directory is left to visit. When a tree is being dissolved, orphans and
// files with names in other trees may still be charged to it. If there are any, a final pass over
// all inodes finds them.
func (c *quotaTrees) endWalk(left *int) error {
	defer func() { *left-- }() // eachInode needs at least one
	l := c.quotas
	from := l.NextOrphan
	l.NextOrphan, l.dirty = 0, true
	a, err := c.quotas.account(record.TreeKey(l.Walking))
	switch {
	case err != nil:
		return err
	case !a.Exists: // the directory of the tree was removed
		l.Walking = 0
	case a.Phase == record.TreeCounting && l.ExtraCharges > 0: // the walk has not entered inner trees
		l.Sweep = fs.RootIno
	case a.Phase == record.TreeCounting:
		c.endCount(a)
	case a.Used == fs.Usage{}:
		a.Exists, a.Dirty = false, true
		l.Walking = 0
	default:
		more, err := c.enqueueRemovals(a, from, left)
		if err != nil || more || c.n.Level >= record.LevelBoundedSearches && a.Used == (fs.Usage{}) {
			return err
		}
		l.Sweep = fs.RootIno
	}
	return nil
}

func (c *quotaTrees) endCount(a *record.Account) {
	a.Phase, a.Dirty = record.TreeCounted, true
	c.quotas.Walking = 0
	if a.RemovePending {
		c.quotas.Waiting++
	}
}

// sweepInodes does the final pass. It moves inodes from a dissolved tree to the enclosing one, and
// updates the extra charges.
func (c *quotaTrees) sweepInodes(left *int) error {
	l := c.quotas
	l.dirty = true
	a, err := c.quotas.account(record.TreeKey(l.Walking))
	if err != nil || !a.Exists {
		l.Sweep, l.Walking = 0, 0
		*left--
		return err
	}
	if a.Phase == record.TreeCounting {
		l.Sweep, err = c.eachInode(record.KeyExtraCharge, l.Sweep, left, c.quotas.updateExtra)
		if l.Sweep == 0 {
			c.endCount(a)
		}
		return err
	}
	l.Sweep, err = c.eachInode(record.KeyInode, l.Sweep, left, func(i *record.Inode) error { return c.leaveTree(i, a) })
	if err == nil && l.Sweep == 0 && a.Used != (fs.Usage{}) {
		err = record.Corrupt("tree %d is dissolved, but still has the usage %+v", l.Walking, a.Used)
	}
	return err
}

// leaveTree takes an inode out of the account of the tree that is being dissolved.
func (c *quotaTrees) leaveTree(i *record.Inode, dissolved *record.Account) error {
	enclosing, err := c.enclosingTree(i)
	if err == nil && enclosing == c.quotas.Walking {
		err = c.moveToTree(i, dissolved.Outer)
	}
	if err != nil {
		return err
	}
	return c.quotas.updateExtra(i)
}
