package usage

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// span is a range of a blob that a file maps, or that it mapped in a snapshot.
type span struct {
	ino      fs.Ino
	blob     fs.BlobID
	off, end uint64
	present  bool
}

// keptBytes returns, for those of the files that have any, the bytes that only their older versions
// have. The lengths of the extents in the history would be too much: a small write replaces a whole
// extent, whose other bytes the file goes on using.
func (c *counter) keptBytes(files numbers) (map[fs.Ino]uint64, error) {
	kept := map[fs.Ino]uint64{}
	var spans []span
	collect := func(s source, files numbers, present bool) error {
		return c.sweep(s, record.KeyExtent, files, nil, func(n int, key, value []byte) error {
			e, err := record.DecodeExtent(key, value)
			switch {
			case err != nil:
			case !e.Inline():
				spans = append(spans, span{files.at(n), e.Blob, e.BlobOff, e.BlobOff + e.Len, present})
			case !present: // the history has its own copy of inline data
				kept[files.at(n)] += e.Len
			}
			return err
		})
	}
	for _, s := range c.snapshots {
		if err := collect(c.history(s.ID), files, false); err != nil {
			return nil, err
		}
	}
	changed := make([]fs.Ino, len(spans))
	for n := range spans {
		changed[n] = spans[n].ino
	}
	if err := collect(c.tree, sortedNumbers(changed), true); err != nil {
		return nil, err
	}
	addOnlyOld(kept, spans)
	return kept, nil
}

// addOnlyOld adds the bytes that are in some span of a file, but in none of its present ones.
func addOnlyOld(kept map[fs.Ino]uint64, spans []span) {
	slices.SortFunc(spans, func(a, b span) int {
		return cmp.Or(cmp.Compare(a.ino, b.ino), cmp.Compare(a.blob.Session, b.blob.Session),
			cmp.Compare(a.blob.Counter, b.blob.Counter), cmp.Compare(a.off, b.off))
	})
	var all, present union
	for n, s := range spans {
		all.add(s)
		if s.present {
			present.add(s)
		}
		if n+1 == len(spans) || spans[n+1].ino != s.ino || spans[n+1].blob != s.blob {
			kept[s.ino] += all.bytes - present.bytes
			all, present = union{}, union{}
		}
	}
}

// union measures spans that may overlap. They must be added by rising offset.
type union struct{ bytes, end uint64 }

func (u *union) add(s span) {
	if s.end > u.end {
		u.bytes += s.end - max(s.off, u.end)
		u.end = s.end
	}
}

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
