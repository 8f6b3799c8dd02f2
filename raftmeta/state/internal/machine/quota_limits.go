package machine

import (
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// setQuota sets or removes the limits of a user, a group or a tree.
func (c *quotaTrees) setQuota(m *command.SetQuota) error {
	if !c.quotas.on {
		return record.Refuse(fs.ErrNotSupported)
	}
	switch {
	case m.Of.User:
		return c.setOwnerQuota(record.UserKey(m.Of.UID), m)
	case m.Of.Group:
		return c.setGroupQuota(m)
	}
	return c.changeTree(m.Of.Path, m.Remove, func(a *record.Account) (keep bool, err error) {
		if !m.Remove {
			m.Change.Apply(&a.Limits)
			a.NoQuota = false
			return true, nil
		}
		if a.NoQuota {
			return true, record.Refuse(fs.ErrNotExist)
		}
		a.Limits, a.NoQuota = fs.Limits{}, !a.Policy.IsZero()
		return a.NoQuota, nil
	})
}

// changeTree changes the limits or the policy of a tree, and makes a new tree if necessary. apply
// returns whether the tree is still needed.
func (c *quotaTrees) changeTree(path string, remove bool, apply func(*record.Account) (keep bool, err error)) error {
	root, err := c.ResolvePath(path)
	if err != nil {
		return err
	}
	a, err := c.quotas.account(record.TreeKey(root))
	if err != nil {
		return err
	}
	d, err := c.MustInode(root)
	if err != nil {
		return err
	}
	a.Dirty = true
	switch {
	case remove && !a.Exists:
		return record.Refuse(fs.ErrNotExist)
	case !remove && a.Exists && a.Phase == record.TreeRemoving:
		return record.Refuse(fs.ErrBusy)
	}
	keep, err := apply(a)
	switch {
	case err != nil:
		return err
	case !keep:
		return c.removeTree(a, d)
	case remove:
		return nil
	case !a.Exists:
		a.Exists = true
		return c.newTree(a, d)
	case a.RemovePending && a.Phase == record.TreeCounted:
		c.quotas.addWaiting(-1)
	}
	a.RemovePending = false
	return nil
}

// newTree starts a new tree. An empty one is complete at once; otherwise the quota scan counts it,
// now or after the trees that already wait.
func (c *quotaTrees) newTree(a *record.Account, d *record.Inode) error {
	switch {
	case d.Entries == 0:
		a.Phase = record.TreeCounted
		return c.makeTreeRoot(a, d)
	case c.quotas.Walking == 0:
		return c.startWalk(a, d)
	}
	c.quotas.addWaiting(1)
	return nil
}

// removeTree has the quota scan dissolve a tree without limits and policy.
func (c *quotaTrees) removeTree(a *record.Account, d *record.Inode) error {
	switch {
	case a.Phase == record.TreeRemoving || a.RemovePending:
		return nil
	case a.Phase == record.TreeWaiting:
		a.Exists = false
		c.quotas.addWaiting(-1)
		return nil
	case a.Phase == record.TreeCounted && c.quotas.Walking == 0:
		return c.startWalk(a, d)
	case a.Phase == record.TreeCounted:
		c.quotas.addWaiting(1)
	}
	a.RemovePending = true
	return nil
}

// setGroupQuota is setQuota for a group. The first one starts the accounts of all groups, so that other
// clusters do not pay for them.
func (c *quotaTrees) setGroupQuota(m *command.SetQuota) error {
	if c.n.Level < record.LevelGroupQuotas {
		return record.Refuse(fs.ErrNotSupported)
	}
	if l := c.quotas; !l.Groups {
		l.Groups, l.NextUngrouped, l.dirty = true, fs.RootIno, true
	}
	return c.setOwnerQuota(record.GroupKey(m.Of.GID), m)
}

// setOwnerQuota sets or removes the limits in the account of a user or a group.
func (c *quotaTrees) setOwnerQuota(key []byte, m *command.SetQuota) error {
	a, err := c.quotas.account(key)
	if err != nil {
		return err
	}
	if m.Remove && a.Limits == (fs.Limits{}) {
		return record.Refuse(fs.ErrNotExist)
	}
	a.Exists, a.Dirty = true, true
	if m.Remove {
		a.Limits = fs.Limits{}
		return nil
	}
	m.Change.Apply(&a.Limits)
	return nil
}

// deleteTreeAccount deletes the account of a directory that is being reaped. No inode can belong
// to its tree any more.
func (c *quotaTrees) deleteTreeAccount(d *record.Inode) error {
	if !d.IsDir() {
		return nil
	}
	a, err := c.quotas.account(record.TreeKey(d.Ino))
	if err != nil || !a.Exists {
		return err
	}
	if a.Own() != (fs.Usage{}) {
		return record.Corrupt("directory %d is being reaped, but its quota tree still has the usage %+v", d.Ino, a.Used)
	}
	if a.Phase == record.TreeWaiting || a.Phase == record.TreeCounted && a.RemovePending {
		c.quotas.addWaiting(-1)
	}
	if !a.Policy.IsZero() {
		c.policies.Trees--
		c.policiesChanged = true
	}
	a.Exists, a.Dirty = false, true
	return nil
}
