package state

import (
	"cmp"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// ParentDirs returns the directories that hold a name of an inode, by number, but at most limit of
// them. For an orphan it returns the directory that held its last name. The root has none, and an
// O_TMPFILE inode may have none.
func (v View) ParentDirs(ino fs.Ino, limit int) ([]fs.Ino, error) {
	i, err := v.inode(ino)
	if err != nil {
		return nil, err
	}
	return v.ancestry().Parents(i, limit)
}

// Within reports whether an inode is top or lies below it by any of its names. An orphan lies where
// its last name was. It is false for an inode that does not exist.
func (v View) Within(ino, top fs.Ino) (bool, error) { return v.ancestry().Within(ino, top) }

// Ancestors returns the directories above an inode by one of its names, from its parent up to the
// root. The root itself has none. An inode without a name is ErrNotExist, unless it has entries.
func (v View) Ancestors(ino fs.Ino) ([]fs.Ino, error) {
	i, err := v.inode(ino)
	if err != nil {
		return nil, err
	}
	if i.Nlink == 0 && i.Entries == 0 {
		return nil, fmt.Errorf("inode %d has no name: %w", ino, fs.ErrNotExist)
	}
	var list []fs.Ino
	for i.Ino != fs.RootIno {
		parents, err := v.ancestry().Parents(i, 1)
		if err != nil {
			return nil, err
		}
		if len(parents) == 0 || len(list) >= record.AncestorsMax {
			return nil, record.Corrupt("the path from inode %d to the root ends at inode %d after %d steps",
				ino, i.Ino, len(list))
		}
		list = append(list, parents[0])
		if i, err = v.dir(parents[0]); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// Move says what a rename changes for the files below the directories that it moves.
type Move struct {
	Leaves      []fs.Ino  // the directories that are no longer above them
	StartsTrash bool      // the trash was off at the old place, and is on at the new one
	Closings    []Closing // one for each directory
}

// MoveBy returns the effect of a rename. It leaves errors to the rename itself.
func (v View) MoveBy(op *fs.Rename) (m Move) {
	v.addMove(&m, op.Parent, op.Name, op.NewParent)
	if op.Flags&fs.RenameExchange != 0 {
		v.addMove(&m, op.NewParent, op.NewName, op.Parent)
	}
	return m
}

func (v View) addMove(m *Move, from fs.Ino, name string, to fs.Ino) {
	parent, err1 := v.Getattr(from)
	a, err2 := v.Lookup(from, name)
	if cmp.Or(err1, err2) != nil || !a.IsDir() || parent.Nlink == 0 { // no other mount works in a staged tree
		return
	}
	before, _ := v.Ancestors(a.Ino)
	after, _ := v.Ancestors(to)
	stays := func(dir fs.Ino) bool { return dir == to || slices.Contains(after, dir) }
	m.Leaves = append(m.Leaves, slices.DeleteFunc(before, stays)...)
	m.Closings = append(m.Closings, Closing{dir: from, into: to})
	old, _ := v.trashTimes(from)
	now, _ := v.trashTimes(to)
	m.StartsTrash = m.StartsTrash || old.DropsSome() && now.Longest() > 0 && !slices.Equal(old, now)
}

// Path returns a path of an inode from the root, "/" for the root itself. It may read whole
// directories, so it is only for operators.
func (v View) Path(ino fs.Ino) (string, error) {
	parents, err := v.Ancestors(ino)
	if err != nil {
		return "", err
	}
	path := ""
	for _, parent := range parents {
		name, err := v.nameIn(parent, ino)
		if err != nil {
			return "", err
		}
		path, ino = "/"+name+path, parent
	}
	return cmp.Or(path, "/"), nil
}

// HintedName returns a name of an inode in a directory, or "" if only a scan can find it.
func (v View) HintedName(dir, ino fs.Ino) (string, error) {
	i, err := v.namedInode(ino)
	if err != nil {
		return "", err
	}
	if i.Nlink == 0 {
		return "", fmt.Errorf("directory %d has been removed: %w", ino, fs.ErrNotExist)
	}
	return i.HintedName(v.r, dir)
}

func (v View) nameIn(dir, ino fs.Ino) (string, error) {
	name, err := v.HintedName(dir, ino)
	if err != nil || name != "" {
		return name, err
	}
	prefix := record.Key1(record.KeyCookie, uint64(dir))
	err = record.Scan(v.r, prefix, record.PrefixEnd(prefix), func(_, value []byte) (bool, error) {
		var e record.Entry
		err := record.Decode(value, &e)
		if e.Ino == ino {
			name = e.Name
		}
		return name == "", err
	})
	if err != nil || name != "" {
		return name, err
	}
	return "", record.Corrupt("inode %d has no name in directory %d", ino, dir)
}

func (v View) ancestry() record.Ancestry {
	return record.Ancestry{R: v.r, Gaps: v.snapshot == fs.Trash,
		Inode: func(ino fs.Ino) (*record.Inode, error) { return record.ReadInode(v.r, ino) }}
}
