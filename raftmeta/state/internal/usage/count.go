// Package usage adds up the space that a directory tree uses, without any stored counters.
//
// A look-up for each file would be too slow, and a scan of all inodes would make a small directory as
// expensive as the whole filesystem. So Count goes down the tree one level at a time. It sorts the
// inode numbers that it needs next, and reads their records in the order of the keys (see sweep).
//
// Caveat: it keeps a record in memory for each directory, and for each file with hard links.
package usage

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Tree is a tree to count.
type Tree struct {
	Now      record.Reader // the present state
	Snapshot fs.SnapshotID // in which the tree is; 0: the present
	Top      fs.Attr       // with its number in the present; the caller has checked its permissions
	Place    fs.Ino        // of Top; see Guard
	Guard    Guard         // nil: every directory may be read
	// Step is called between scans, with the number of records read so far. It may block. An error
	// ends the count.
	Step func(records int) error
}

// Guard decides whether a user may read a directory of a snapshot, or of the present if that is 0.
// In a snapshot, the permissions of today apply too. For that, each directory has a place: the
// present directory with the same path, or 0. above is the place of the parent directory.
type Guard func(s fs.SnapshotID, dir *record.Inode, above fs.Ino, name string) (ok bool, place fs.Ino, err error)

// batchMax is how many entries Count collects before it reads their inodes. A larger batch takes more
// memory, but needs fewer seeks if the files of many directories were created in turns.
const batchMax = 1 << 20

// sector is the unit of st_blocks.
const sector = 512

// dir is a directory of the tree.
type dir struct {
	ino, place fs.Ino
	parent     *dir
	name       string
	depth      int
	denied     bool
	size       fs.TreeSize
	list       *listing // nil if no entry is to be listed
}

// entry is a name in a directory. It is the directory itself if its inode is that of in.
type entry struct {
	ino  fs.Ino
	in   *dir
	name string // only if the reply may list it
}

type counter struct {
	Tree
	request  *fs.DiskUsageRequest
	tree     source
	records  int
	batchMax int

	dirs   []*dir  // each after its parent
	batch  []entry // their inodes have not been read yet
	linked map[fs.Ino]struct{}
	users  map[uint32]*fs.TreeSize

	snapshots []record.NumberedSnapshot // whose history is counted
	deleted   map[fs.Ino]struct{}       // the inodes without a name that were found in the history
}

// Count counts a tree. It ignores the fields of r that say which tree, and for whom.
func Count(t Tree, r *fs.DiskUsageRequest) (*fs.DiskUsage, error) { return count(t, r, batchMax) }

func count(t Tree, r *fs.DiskUsageRequest, batchMax int) (*fs.DiskUsage, error) {
	c := &counter{Tree: t, request: r, tree: source{t.Now, nil, skipMax}, batchMax: batchMax,
		linked: map[fs.Ino]struct{}{}, users: map[uint32]*fs.TreeSize{}, deleted: map[fs.Ino]struct{}{}}
	var err error
	if t.Snapshot != 0 {
		c.tree.skipMax = skipMaxPast
		c.tree.Reader, err = record.OpenSnapshot(t.Now, t.Snapshot)
	} else if r.Retained {
		c.snapshots, err = record.Snapshots(t.Now, 0)
	}
	if err != nil {
		return nil, err
	}
	top := &dir{ino: t.Top.Ino, place: t.Place}
	c.dirs, c.batch = []*dir{top}, []entry{{ino: top.ino, in: top}}
	for level := c.dirs; len(level) > 0 && t.Top.IsDir(); {
		if level, err = c.readLevel(level); err != nil {
			return nil, err
		}
	}
	if err := c.readBatch(); err != nil {
		return nil, err
	}
	if err := c.countDeleted(); err != nil {
		return nil, err
	}
	return c.report(), nil
}

// readLevel reads the entries of directories, which are sorted by number. It returns the
// subdirectories that the user may read, in the same order.
func (c *counter) readLevel(level []*dir) (next []*dir, err error) {
	readFullBatch := func() error {
		if len(c.batch) < c.batchMax {
			return nil
		}
		return c.readBatch()
	}
	err = c.sweep(c.tree, record.KeyName, dirNumbers(level), readFullBatch, func(n int, key, value []byte) error {
		var d record.Dentry
		if err := record.Decode(value, &d); err != nil {
			return err
		}
		e := entry{ino: d.Ino, in: level[n]}
		if e.in.depth < c.request.Depth || d.Type == fs.TypeDir && c.Guard != nil {
			e.name = string(key[9:])
		}
		if d.Type == fs.TypeDir {
			e.in = &dir{ino: d.Ino, parent: e.in, name: e.name, depth: e.in.depth + 1}
			next = append(next, e.in)
		}
		c.batch = append(c.batch, e)
		return nil
	})
	if err != nil {
		return nil, err
	}
	c.dirs = append(c.dirs, next...)
	slices.SortFunc(next, byNumber)
	return c.readable(next)
}

// readable removes the directories that the user may not read from a sorted list.
func (c *counter) readable(dirs []*dir) ([]*dir, error) {
	if c.Guard == nil {
		return dirs, nil
	}
	err := c.sweepInodes(dirNumbers(dirs), func(n int, i *record.Inode) error {
		d := dirs[n]
		ok, place, err := c.Guard(c.Snapshot, i, d.parent.place, d.name)
		if d.place, d.denied = place, !ok; d.denied {
			d.size.Unreadable++
		}
		return err
	})
	return slices.DeleteFunc(dirs, func(d *dir) bool { return d.denied }), err
}

// readBatch reads the inodes of the batch, and adds them to their directories.
func (c *counter) readBatch() error {
	batch := firstNames(c.batch)
	kept, err := c.keptBytes(entryNumbers(batch))
	if err != nil {
		return err
	}
	err = c.sweepInodes(entryNumbers(batch), func(n int, i *record.Inode) error {
		if i.Nlink > 1 && !i.IsDir() {
			if _, counted := c.linked[i.Ino]; counted {
				return nil
			}
			c.linked[i.Ino] = struct{}{}
		}
		c.add(&batch[n], i, kept[i.Ino])
		return nil
	})
	c.batch = c.batch[:0]
	return err
}

// firstNames sorts entries by number. Of several names of a file it keeps the one that readLevel finds
// first, so the result does not depend on where a batch ends.
func firstNames(list []entry) []entry {
	slices.SortFunc(list, func(a, b entry) int {
		if a.ino != b.ino {
			return cmp.Compare(a.ino, b.ino)
		}
		return cmp.Or(cmp.Compare(a.in.depth, b.in.depth), byNumber(a.in, b.in), cmp.Compare(a.name, b.name))
	})
	return slices.CompactFunc(list, func(a, b entry) bool { return a.ino == b.ino })
}

func (c *counter) add(e *entry, i *record.Inode, snapshotBytes uint64) {
	size := fs.TreeSize{Bytes: usedBytes(i), ApparentBytes: i.Size, Files: 1}
	if i.IsDir() {
		size.Files, size.Dirs = 0, 1
	}
	if c.request.ByUser {
		if c.users[i.UID] == nil {
			c.users[i.UID] = &fs.TreeSize{}
		}
		c.users[i.UID].Add(size)
	}
	size.SnapshotBytes = snapshotBytes
	e.in.size.Add(size)
	if e.ino != e.in.ino {
		c.list(e.in, item{name: e.name, size: size})
	}
}

// usedBytes rounds up as a mount does for stat(2).
func usedBytes(i *record.Inode) uint64 { return (i.Used + sector - 1) / sector * sector }

func byNumber(a, b *dir) int { return cmp.Compare(a.ino, b.ino) }

func dirNumbers(dirs []*dir) numbers {
	return numbers{len(dirs), func(n int) fs.Ino { return dirs[n].ino }}
}

func entryNumbers(list []entry) numbers {
	return numbers{len(list), func(n int) fs.Ino { return list[n].ino }}
}
