package machine

import (
	"math"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// reap deletes orphans, and at most m.Extents extents. An orphan stays for a later command if it
// still has extents, or if it is the last parent directory of other orphans.
func (c *change) reap(m *command.Reap) error {
	left := min(m.Extents, fs.ExtentsMax)
	for _, ino := range m.Inos {
		lost, err := record.Has(c.KV, record.OrphanKey(ino))
		if err != nil {
			return err
		}
		if !lost {
			continue
		}
		i, err := c.MustInode(ino)
		if err != nil {
			return err
		}
		if i.OrphanCount > 0 { // access to those orphans is decided by where this directory lies
			continue
		}
		if err := c.reapExtents(i, &left); err != nil {
			return err
		}
		if i.Used > 0 {
			continue
		}
		if err := c.deleteOrphan(i); err != nil {
			return err
		}
	}
	return nil
}

// reapExtents deletes extents of an orphan until the command's limit is reached.
func (c *change) reapExtents(i *record.Inode, left *int) error {
	if i.Used == 0 || *left <= 0 {
		return nil
	}
	var freed []fs.Extent
	err := record.ScanExtents(c.KV, i.Ino, 0, math.MaxUint64, func(e fs.Extent) (bool, error) {
		freed = append(freed, e)
		*left--
		return *left > 0, nil
	})
	if err != nil {
		return err
	}
	for k := range freed {
		if err := c.UnmapExtent(i, &freed[k]); err != nil {
			return err
		}
	}
	c.Touch(i)
	return nil
}

// deleteOrphan deletes an orphan that has no extents.
func (c *change) deleteOrphan(i *record.Inode) error {
	if i.XattrBytes > 0 { // a scan takes as long as the rest
		prefix := record.Key1(record.KeyXattr, uint64(i.Ino))
		if err := c.deleteRange(prefix, record.PrefixEnd(prefix)); err != nil {
			return err
		}
	}
	i.Gone = true
	c.n.Stats.Inodes--
	if err := c.RemoveOrphan(i); err != nil {
		return err
	}
	if !c.quotas.on {
		return nil
	}
	if err := c.quotas.updateCharge(i, chargeMode{}); err != nil {
		return err
	}
	return c.trees.deleteTreeAccount(i)
}
