package usage

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// countTrash adds the files in the trash to the directories that they were deleted from. It goes down
// the deleted directories too. level has the directories of the tree that the user may read.
func (c *counter) countTrash(level []oldName) error {
	trash := source{c.Now, []byte{record.KeyTrash}, c.skipMax}
	for len(level) > 0 {
		var inos []fs.Ino
		err := c.sweep(trash, record.TrashEntry, oldNumbers(level), nil, func(_ int, _, value []byte) error {
			var d record.Deleted
			err := record.Decode(value, &d)
			inos = append(inos, d.Ino)
			return err
		})
		if err != nil {
			return err
		}
		wanted := sortedNumbers(inos)
		var next []oldName
		add := func(_ int, i *record.Inode) (err error) {
			n, found := slices.BinarySearchFunc(level, oldName{ino: i.ParentDir}, byOldNumber)
			if !found || i.Nlink > 0 { // it counts at its last name, or at a present one
				return nil
			}
			level[n].in.size.TrashBytes += usedBytes(i)
			enter := i.IsDir()
			if enter && c.Guard != nil {
				enter, _, err = c.Guard(0, i, 0, "")
			}
			if enter {
				next = append(next, oldName{ino: i.Ino, in: level[n].in})
			}
			return err
		}
		err = c.sweep(trash, record.TrashInode, wanted, nil, func(n int, _, value []byte) error {
			var k record.Kept
			if err := record.Decode(value, &k); err != nil {
				return err
			}
			return add(n, &k.Inode)
		})
		if err == nil {
			err = c.sweepInodesIn(c.tree, wanted, add) // orphans that have not been reaped yet
		}
		if err != nil {
			return err
		}
		level = next
		slices.SortFunc(level, byOldNumber)
	}
	return nil
}
