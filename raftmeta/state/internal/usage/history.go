package usage

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// oldName is a name in the history or in the trash, or a directory in which to look for such names.
type oldName struct {
	ino      fs.Ino
	isDir    bool
	in       *dir          // the nearest directory above it that still exists
	snapshot fs.SnapshotID // the newest one that has the name
}

// countDeleted adds what the trash and snapshots keep of deleted files.
func (c *counter) countDeleted() error {
	if !c.request.Retained || c.Snapshot != 0 {
		return nil
	}
	var level []oldName
	for _, d := range c.dirs {
		if !d.denied {
			level = append(level, oldName{ino: d.ino, in: d})
		}
	}
	slices.SortFunc(level, byOldNumber)
	if err := c.countTrash(level); err != nil {
		return err
	}
	return c.countHistory(level)
}

// countHistory adds what snapshots keep of deleted files to the directories that they were deleted
// from. It goes down the deleted directories too, whose names are all in the history.
func (c *counter) countHistory(level []oldName) error {
	for len(level) > 0 {
		names, err := c.deletedFrom(level)
		if err != nil {
			return err
		}
		kept, err := c.keptBytes(oldNumbers(names))
		if err != nil {
			return err
		}
		level = nil
		for _, name := range names {
			name.in.size.SnapshotBytes += kept[name.ino]
			if !name.isDir {
				continue
			}
			if ok, err := c.wasReadable(name); err != nil {
				return err
			} else if ok {
				level = append(level, name)
			}
		}
	}
	return nil
}

// deletedFrom returns the inodes that had a name in one of the directories, and have none at all
// today. They are sorted by number. It returns each inode once in a count.
func (c *counter) deletedFrom(dirs []oldName) (names []oldName, err error) {
	for _, s := range c.snapshots {
		err := c.sweep(c.history(s.ID), record.KeyName, oldNumbers(dirs), nil, func(n int, _, value []byte) error {
			var d record.Dentry
			err := record.Decode(value, &d)
			if _, counted := c.deleted[d.Ino]; !counted {
				names = append(names, oldName{d.Ino, d.Type == fs.TypeDir, dirs[n].in, s.ID})
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(names, func(a, b oldName) int {
		return cmp.Or(cmp.Compare(a.ino, b.ino), cmp.Compare(b.snapshot, a.snapshot), byNumber(a.in, b.in))
	})
	names = slices.CompactFunc(names, func(a, b oldName) bool { return a.ino == b.ino })
	named := make([]bool, len(names)) // renamed files count where they are now
	err = c.sweepInodesIn(c.tree, oldNumbers(names), func(n int, i *record.Inode) error {
		named[n] = i.Nlink > 0
		return nil
	})
	deleted := names[:0]
	for n, name := range names {
		if !named[n] {
			c.deleted[name.ino] = struct{}{}
			deleted = append(deleted, name)
		}
	}
	return deleted, err
}

// wasReadable reports whether the user could read a deleted directory in its last snapshot.
func (c *counter) wasReadable(name oldName) (bool, error) {
	if c.Guard == nil {
		return true, nil
	}
	n := slices.IndexFunc(c.snapshots, func(s record.NumberedSnapshot) bool { return s.ID == name.snapshot })
	if c.snapshots[n].Removed { // it cannot be read any more
		return false, nil
	}
	i, err := record.FindInode(record.PastOf(c.Now, c.snapshots[n:]), name.ino)
	if err != nil {
		return false, err
	}
	ok, _, err := c.Guard(name.snapshot, i, 0, "")
	return ok, err
}

func byOldNumber(a, b oldName) int { return cmp.Compare(a.ino, b.ino) }

func oldNumbers(list []oldName) numbers {
	return numbers{len(list), func(n int) fs.Ino { return list[n].ino }}
}
