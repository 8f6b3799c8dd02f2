// Package usage adds up the space that a directory tree uses, without any stored counters.
//
// A look-up for each file would be too slow, and a scan of all inodes would make a small directory as
// expensive as the whole filesystem. So Count goes down the tree one level at a time. It sorts the
// inode numbers that it needs next, and reads their records in the order of the keys (see sweep).
//
// Caveat: it keeps a record in memory for each directory and each file with hard links, and 16 bytes
// for each other file of a batch.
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

// limits affect only time and memory. Tests use smaller ones.
type limits struct {
	// batchMax is how many entries are collected before their inodes are read. A larger batch takes
	// more memory, but needs fewer seeks if the files of many directories were created in turns.
	batchMax int
	// scanMax is how many records one scan reads at most, so that Step is called often.
	scanMax int
	// skipMax is how many unwanted records in a row take about as long as a new scan. skipPastMax is
	// the same in a snapshot, where a new scan first reads the history ahead.
	skipMax, skipPastMax int
	// gapMax is the largest gap between two wanted numbers that one scan crosses. The store steps over
	// deleted keys without showing them, so skipMax alone would not bound the work.
	gapMax fs.Ino
}

// sector is the unit of st_blocks.
const sector = 512

// dir is a directory of the tree.
type dir struct {
	ino, place fs.Ino
	parent     *dir
	name       string
	depth      int
	index      uint32 // in counter.dirs
	denied     bool
	size       fs.TreeSize
	list       *listing // nil if no entry is to be listed
}

// entry is a name in a directory, or the directory itself if it has that inode. There are millions
// of entries, so they are small and have no pointers.
type entry struct {
	ino  fs.Ino
	in   uint32 // index in counter.dirs
	name uint32 // index in counter.names; 0 unless the reply may list the file
}

// nameCost is about how many entries take as much memory as a name.
const nameCost = 2

type counter struct {
	Tree
	limits
	request *fs.DiskUsageRequest
	tree    source
	records int

	dirs   []*dir   // each after its parent
	batch  []entry  // their inodes have not been read yet
	names  []string // of the batch; the first one is empty
	linked map[fs.Ino]struct{}
	users  map[uint32]*fs.TreeSize

	snapshots []record.NumberedSnapshot // whose history is counted
	deleted   map[fs.Ino]struct{}       // the inodes without a name that were found in the history
}

// Count counts a tree. It ignores the fields of r that say which tree, and for whom.
func Count(t Tree, r *fs.DiskUsageRequest) (*fs.DiskUsage, error) {
	return count(t, r, limits{batchMax: 8 << 20, scanMax: 8192, skipMax: 16, skipPastMax: 2048, gapMax: 4096})
}

func count(t Tree, r *fs.DiskUsageRequest, l limits) (*fs.DiskUsage, error) {
	c := &counter{Tree: t, request: r, tree: source{t.Now, nil, l.skipMax}, limits: l,
		linked: map[fs.Ino]struct{}{}, users: map[uint32]*fs.TreeSize{}, deleted: map[fs.Ino]struct{}{}}
	var err error
	if t.Snapshot != 0 {
		c.tree.skipMax = l.skipPastMax
		c.tree.Reader, err = record.OpenSnapshot(t.Now, t.Snapshot)
	} else if r.Retained {
		c.snapshots, err = record.Snapshots(t.Now, 0)
	}
	if err != nil {
		return nil, err
	}
	top := &dir{ino: t.Top.Ino, place: t.Place}
	c.dirs, c.batch, c.names = []*dir{top}, []entry{{ino: top.ino}}, []string{""}
	for level := []*dir{top}; len(level) > 0 && t.Top.IsDir(); {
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
		if len(c.batch)+nameCost*len(c.names) < c.batchMax {
			return nil
		}
		return c.readBatch()
	}
	err = c.sweep(c.tree, record.KeyName, dirNumbers(level), readFullBatch, func(n int, key, value []byte) error {
		var d record.Dentry
		if err := record.Decode(value, &d); err != nil {
			return err
		}
		in, name := level[n], key[9:]
		e := entry{ino: d.Ino, in: in.index}
		if d.Type == fs.TypeDir {
			e.in = uint32(len(c.dirs))
			sub := &dir{ino: d.Ino, parent: in, name: string(name), depth: in.depth + 1, index: e.in}
			c.dirs, next = append(c.dirs, sub), append(next, sub)
		} else if in.depth < c.request.Depth {
			e.name, c.names = uint32(len(c.names)), append(c.names, string(name))
		}
		c.batch = append(c.batch, e)
		return nil
	})
	if err != nil {
		return nil, err
	}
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
	batch := c.firstNames(c.batch)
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
	c.batch, c.names = c.batch[:0], c.names[:1]
	return err
}

// firstNames sorts entries by number. Of several names of a file it keeps the one that readLevel finds
// first, so the result does not depend on where a batch ends.
func (c *counter) firstNames(list []entry) []entry {
	slices.SortFunc(list, func(a, b entry) int {
		if a.ino != b.ino {
			return cmp.Compare(a.ino, b.ino)
		}
		x, y := c.dirs[a.in], c.dirs[b.in]
		return cmp.Or(cmp.Compare(x.depth, y.depth), byNumber(x, y), cmp.Compare(a.name, b.name))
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
	in := c.dirs[e.in]
	in.size.Add(size)
	if e.ino != in.ino {
		c.list(in, item{name: c.names[e.name], size: size})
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
