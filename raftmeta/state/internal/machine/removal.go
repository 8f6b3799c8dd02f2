package machine

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// The removal of whole trees; see DESIGN.md, "Removed trees".

func (c *trash) removeTree(o *fs.RemoveTree) (posix.OpResult, error) {
	if c.n.Level < record.LevelTrash {
		return posix.OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	removal, err := c.newRemoval(o.Time)
	if err != nil {
		return posix.OpResult{}, err
	}
	c.removal = removal.From
	r, err := c.Detach(o)
	if c.removal = 0; err != nil || r.Inode.Entries == 0 {
		return r, err
	}
	return r, c.Put(record.RemovalKey(r.Inode.Ino), removal)
}

func (c *trash) newRemoval(t fs.Time) (*record.Removal, error) {
	r := &record.Removal{Time: t, From: fs.FirstCookie, By: c.deleter}
	on, err := c.isOn()
	if on {
		r.From = c.state.NextCookie
	}
	return r, err
}

func (c *trash) pruneTree(m *command.PruneTree) error {
	if len(m.Names) > fs.TxOpsMax {
		return record.Refuse(fs.ErrTooLarge)
	}
	var removal record.Removal
	if ok, err := record.Get(c.KV, record.RemovalKey(m.Top), &removal); !ok {
		return err
	}
	c.removal, c.deleter = removal.From, removal.By
	removal.Whole = cmp.Or(removal.Whole, m.Top) // for the parts that pruneName detaches
	depths := map[fs.Ino]int{m.Top: 1, 0: 0}
	for _, n := range m.Names {
		depth, err := c.depthInside(n.Dir, depths)
		if depth > 0 {
			err = c.pruneName(n, depth, &removal)
		}
		if err != nil {
			return err
		}
	}
	if c.dropped {
		if err := cmp.Or(c.markLacking(m.Top), c.markLacking(removal.Whole)); err != nil {
			return err
		}
	}
	top, err := c.MustInode(m.Top)
	if err != nil || top.Entries > 0 {
		return err
	}
	return c.KV.Delete(record.RemovalKey(m.Top))
}

// pruneName removes a name from a directory at some depth in a removed tree.
func (c *trash) pruneName(n fs.Name, depth int, removal *record.Removal) error {
	dir, err := c.MustInode(n.Dir)
	if err != nil {
		return err
	}
	detached, err := c.Prune(dir, n.Name, removal.Time, depth, c.n.Level)
	if err != nil || detached == 0 {
		return err
	}
	return c.Put(record.RemovalKey(detached), removal)
}

// depthInside returns the depth of a directory in a removed tree, whose top has 1. It returns 0 if it
// does not find the top: a program that has its working directory there may have moved the directory
// out. known has the answers so far.
func (c *trash) depthInside(dir fs.Ino, known map[fs.Ino]int) (int, error) {
	var passed []fs.Ino
	for range record.PruneDepth(c.n.Level) {
		if depth, ok := known[dir]; ok && depth == 0 {
			break
		} else if ok {
			for _, below := range slices.Backward(passed) {
				depth++
				known[below] = depth
			}
			return depth, nil
		}
		d, err := c.Inode(dir)
		if d == nil || !d.IsDir() {
			return 0, err
		}
		known[dir] = 0 // also ends the search in a broken tree
		passed, dir = append(passed, dir), d.Above()
	}
	return 0, nil
}
