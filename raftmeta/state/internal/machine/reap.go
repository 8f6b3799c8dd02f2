package machine

import (
	"math"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// reap deletes orphans, and at most m.Extents extents. An orphan stays for a later command if it
// still has extents or entries, or if it is the last parent directory of other orphans. One whose
// last name is in the trash moves there, with its extents and extended attributes.
func (c *change) reap(m *command.Reap) error {
	left := min(m.Extents, fs.ExtentsMax)
	for _, ino := range m.Inos {
		if err := c.reapOne(ino, &left); err != nil {
			return err
		}
	}
	return nil
}

func (c *change) reapOne(ino fs.Ino, left *int) error {
	var o record.Orphan
	if lost, err := record.Get(c.KV, record.OrphanKey(ino), &o); !lost {
		return err
	}
	i, err := c.MustInode(ino)
	if err == nil && posix.IsStage(i) {
		err = c.endStage(i)
	}
	if err != nil || i.OrphanCount > 0 || i.Entries > 0 { // access to those is decided by where this directory lies
		return err
	}
	if err := c.freeTail(i, left); err != nil || i.Tail.Exists {
		return err
	}
	kept, err := c.trash.keepInode(i, o)
	if err != nil {
		return err
	}
	if kept {
		return c.deleteOrphan(i)
	}
	if i.Used > 0 && *left > 0 {
		c.Touch(i)
	}
	if err := c.freeExtents(i, left); err != nil || i.Used > 0 {
		return err
	}
	if err := c.deleteXattrs(i); err != nil {
		return err
	}
	return c.deleteOrphan(i)
}

func (c *change) freeFirstTail(m *command.FreeTail) error {
	ino, err := record.FirstTail(c.KV)
	if err != nil || ino == 0 {
		return err
	}
	return c.freeTailOf(ino, min(m.Extents, fs.ExtentsMax))
}

// freeBlockingTail runs in place of a transaction that must wait for the tail of a file. So the
// number of attempts does not depend on the other work of the leader.
func freeBlockingTail(kv record.KV, index uint64, ino fs.Ino) error {
	c, err := newChange(kv, index)
	if err != nil {
		return err
	}
	return c.commit(kv, c.freeTailOf(ino, fs.ExtentsMax))
}

func (c *change) freeTailOf(ino fs.Ino, left int) error {
	i, err := c.MustInode(ino)
	if err != nil {
		return err
	}
	return c.freeTail(i, &left)
}

// freeTail deletes extents of a tail until the command's limit is reached, and refunds them.
func (c *change) freeTail(i *record.Inode, left *int) error {
	before := i.Used
	if err := c.FreeTail(i, left); err != nil || i.Used == before {
		return err
	}
	return c.refund(i)
}

// refund updates the charges of an inode that has shrunk or gone without a new Version.
func (c *change) refund(i *record.Inode) error {
	if !c.quotas.on {
		return nil
	}
	if err := c.quotas.updateCharge(i, chargeMode{}); err != nil {
		return err
	}
	return c.quotas.updateExtra(i)
}

// freeExtents deletes extents of an inode until the command's limit is reached.
func (c *env) freeExtents(i *record.Inode, left *int) error {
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
	return nil
}

func (c *env) deleteXattrs(i *record.Inode) error {
	if i.XattrBytes == 0 { // a scan takes as long as all else that deletes an inode
		return nil
	}
	prefix := record.Key1(record.KeyXattr, uint64(i.Ino))
	return c.deleteRange(prefix, record.PrefixEnd(prefix))
}

// deleteOrphan deletes the inode record of an orphan, and refunds its charge.
func (c *change) deleteOrphan(i *record.Inode) error {
	i.Gone = true
	c.n.Stats.Inodes--
	if err := c.RemoveOrphan(i); err != nil {
		return err
	}
	if err := c.refund(i); err != nil || !c.quotas.on {
		return err
	}
	return c.trees.deleteTreeAccount(i)
}
